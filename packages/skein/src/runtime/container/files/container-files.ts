/**
 * `docker cp` and `docker diff`. `cp` sees what the container's processes see, also while there are none. `diff` compares
 * the container's own layer with its image.
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import type { DataPlace } from '../../../base/containers/rescue-facts.ts';
import { ifCode, invalid, type SkeinError } from '../../../base/index.ts';
import { writeDurably } from '../../../base/state/index.ts';
import type { Context } from '../context.ts';
import type { Container } from '../lifecycle/container.ts';
import type { ContainerRecord } from '../state.ts';
import type { ContainerFiles, FileChange, PathStat, UnpackOptions } from '../types.ts';
import { type Storage, storageInside } from '../user-paths/index.ts';
import { notFound } from './archive.ts';
import { layerChanges } from './changes.ts';
import { inStoppedTree } from './container-files-tree.ts';
import { layersOf, openLayers, openRunningRoot } from './container-root.ts';
import { copyCalls } from './copy-calls.ts';
import { exportContainer } from './export.ts';
import { copyLayer } from './layer-copy.ts';
import { findData } from './layer-data.ts';
import { RootDirectory } from './root-directory.ts';

/** Mount points that the runtime creates. */
const runtimePaths = [
  ...['/dev', '/proc', '/sys', '/.dockerenv'],
  ...['/etc/hosts', '/etc/hostname', '/etc/resolv.conf', '/etc/mtab'],
];

/** An empty file beside the container's record. */
const dismissedName = 'data-dismissed';

export class RootFiles implements ContainerFiles {
  readonly #context: Context;
  readonly #find: (id: string) => Container;

  constructor(context: Context, find: (id: string) => Container) {
    this.#context = context;
    this.#find = find;
  }

  async stat(id: string, path: string): Promise<PathStat> {
    const { name } = this.#find(id).record;
    return await this.#inRoot(id, path, (root, storage) => copyCalls.stat.run(storage, [root.path, name, path]));
  }

  async read(
    id: string,
    path: string,
    target: (archive: Readable) => Promise<void>,
    signal: AbortSignal,
  ): Promise<void> {
    this.#find(id).publish('archive-path');
    await this.#inRoot(id, path, (root, storage) =>
      copyCalls.read.run(storage, [root.path, path], { output: target, signal }),
    );
  }

  async write(id: string, path: string, archive: Readable, { keepKinds, forUser }: UnpackOptions): Promise<void> {
    const container = this.#find(id);
    const options = { keepKinds, user: forUser ? container.record.config.User : '' };
    await this.#inRoot(id, path, (root, storage) =>
      copyCalls.write.run(storage, [root.path, path, options], { input: archive }),
    ).catch((error: unknown) => {
      if ((error as NodeJS.ErrnoException).code === 'EROFS') throw readOnly(container.record, path, error);
      throw notFound(container.record.name, path, error);
    });
    container.publish('extract-to-dir');
  }

  async export(id: string, target: (archive: Readable) => Promise<void>, signal: AbortSignal): Promise<void> {
    const container = this.#find(id);
    await exportContainer(this.#context, container, target, signal);
    container.publish('export');
  }

  async changes(id: string): Promise<FileChange[]> {
    const { record } = this.#find(id);
    const { upper, lower } = await layersOf(this.#context, id);
    await using own = await RootDirectory.open(upper);
    await using image = lower.length > 0 ? await openLayers(this.#context, id, lower) : undefined;
    return await layerChanges(own, image, new Set(mountPointsOf(record)));
  }

  async findData(id: string): Promise<DataPlace[]> {
    const { record } = this.#find(id);
    if (await stat(join(this.#context.store.directoryOf(id), dismissedName)).catch(ifCode('ENOENT'))) return [];
    const { upper, lower } = await layersOf(this.#context, id);
    return await findData({
      upper,
      since: Date.parse(record.created),
      mountPoints: mountPointsOf(record),
      openImage: async () => (lower.length > 0 ? await openLayers(this.#context, id, lower) : undefined),
    });
  }

  saveLayer(id: string, places: readonly DataPlace[], directory: string, signal: AbortSignal): Promise<void> {
    return this.#find(id).withState(async () => {
      const { upper, lower } = await layersOf(this.#context, id);
      await using root = await openLayers(this.#context, id, [upper, ...lower]);
      await copyLayer(upper, root, places, directory, signal);
    });
  }

  async dismissData(id: string): Promise<void> {
    await writeDurably(join(this.#context.store.directoryOf(id), dismissedName), '');
  }

  /** A stopped container cannot start until `action` has finished. */
  async #inRoot<T>(
    id: string,
    path: string,
    action: (root: RootDirectory, storage: Storage) => Promise<T>,
  ): Promise<T> {
    const container = this.#find(id);
    for (;;) {
      const running = await container.whileRunning<{ root: RootDirectory; storage: Storage } | undefined>(
        async () => {
          const { Pid } = container.state;
          return { storage: await storageInside(Pid, [path], 'anywhere'), root: await openRunningRoot(id, Pid) };
        },
        async () => undefined,
      );
      await using root = running?.root;
      if (running && root) return await action(root, running.storage);
      const done = await container.withState(
        async ({ Running }) => !Running && { result: await inStoppedTree(this.#context, container.record, action) },
      );
      if (done) return done.result;
    }
  }
}

const mountPointsOf = ({ mounts, files }: ContainerRecord): string[] => [
  ...runtimePaths,
  ...mounts.map(({ Target }) => Target),
  ...files.map(({ path }) => path),
];

/** Docker's words for a destination that cannot be written to. */
function readOnly({ mounts }: ContainerRecord, path: string, cause: unknown): SkeinError {
  const isMounted = mounts.some(({ Target }) => `${path}/`.startsWith(`${Target}/`));
  const what = isMounted ? 'mounted volume' : 'container rootfs';
  return invalid(`${what} is marked read-only`, cause);
}
