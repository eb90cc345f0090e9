/** Finds out what takes the room on the data root's file system. That reads every inode, so it runs only when room is low. */
import { execFile } from 'node:child_process';
import { readdir, stat, statfs } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { lackOf } from '../../base/host/disk-space.ts';
import { errorText, ifCode, loadExisting, unlessAborted, withTimeout } from '../../base/index.ts';
import { isOwnName, layoutOf } from '../../base/state/index.ts';
import { type ContainerRuntime, storageOf } from '../../runtime/container/index.ts';
import type { DiskConsumer, DiskContents } from '../model/disk-contents.ts';
import type { DiskUsage } from '../model/host.ts';

type Measurement = Pick<DiskContents, 'consumers' | 'problem'>;

/** The doctor waits this long. The measurement goes on, for its next look. */
const patienceMs = 1_500;
const timeoutMs = 120_000;
/** The pause after a measurement, in multiples of its duration: while the free space stays the same, and after it has changed. */
const pauses = { same: 100, changed: 4 } as const;
/** Of the disk's size. */
const changeShare = 0.02;
const maximumConsumers = 8;

export interface DiskContentsSources {
  readonly dataRoot: string;
  readonly runtime: Pick<ContainerRuntime, 'list' | 'inspect' | 'logUsage' | 'images' | 'volumes'>;
  readonly cleansUp: () => boolean;
}

export class DiskSurvey implements Disposable {
  readonly #sources: DiskContentsSources;
  readonly #closed = new AbortController();
  /** `endedAt` is by `performance.now`. */
  #last:
    | { readonly free: number; readonly endedAt: number; readonly tookMs: number; readonly result: Measurement }
    | undefined;
  #measuring: Promise<void> | undefined;

  constructor(sources: DiskContentsSources) {
    this.#sources = sources;
  }

  /** @returns undefined if the data root has enough space, or does not answer. */
  async read(disks: readonly DiskUsage[]): Promise<DiskContents | undefined> {
    const space = disks.find(({ path }) => path === this.#sources.dataRoot);
    if (space === undefined || lackOf(space, 'low') !== 'space') {
      this.#last = undefined;
      return undefined;
    }
    const last = this.#last;
    const pause = last && Math.abs(space.free - last.free) < changeShare * space.size ? pauses.same : pauses.changed;
    if (!last || performance.now() - last.endedAt > pause * last.tookMs) this.#measuring ??= this.#measure(space.free);
    await Promise.race([this.#measuring, sleep(patienceMs, undefined, { ref: false })]);
    const result = this.#last?.result ?? { consumers: [], problem: 'it is still being measured' };
    return { ...result, path: space.path, cleansUp: this.#sources.cleansUp() };
  }

  [Symbol.dispose](): void {
    this.#closed.abort();
  }

  async #measure(free: number): Promise<void> {
    const begin = performance.now();
    const signal = withTimeout(this.#closed.signal, timeoutMs);
    const result = await unlessAborted(consumersOf(this.#sources, signal), signal).then(
      (all) => ({ consumers: all.sort((left, right) => right.bytes - left.bytes).slice(0, maximumConsumers) }),
      (error: unknown) => ({ consumers: [], problem: errorText(error) }),
    );
    const endedAt = performance.now();
    this.#last = { free, endedAt, tookMs: endedAt - begin, result };
    this.#measuring = undefined;
  }
}

const total = (items: readonly { readonly bytes: number }[]): number =>
  items.reduce((sum, { bytes }) => sum + bytes, 0);

async function consumersOf({ dataRoot, runtime }: DiskContentsSources, signal: AbortSignal): Promise<DiskConsumer[]> {
  const layout = layoutOf(dataRoot);
  // A volume with options is elsewhere, perhaps on a server that does not answer.
  const plain = (await runtime.volumes.list()).filter(({ Driver, Options }) => Driver === 'local' && !Options);
  const entries = (await readdir(dataRoot)).filter((name) => name !== 'volumes');
  const paths = [...plain.map(({ Mountpoint }) => dirname(Mountpoint)), ...entries.map((name) => join(dataRoot, name))];
  const sizes = await sizesOnDisk(dataRoot, paths, signal);
  const sizeOf = (path: string): number => sizes.get(path) ?? 0;
  const { bsize, blocks, bfree } = await statfs(dataRoot);
  const listed = await runtime.list();
  const logs = await loadExisting(sizes.has(layout.containers) ? listed : [], async ({ Id, Name }) => {
    return { kind: 'log', name: Name.slice(1), ...(await runtime.logUsage(Id)) } as const;
  });
  const containers = await loadExisting(sizes.has(layout.containerd) ? listed : [], async ({ Id, Name }) => {
    const { SizeRw = 0 } = await runtime.inspect(Id, { size: true });
    return { kind: 'container', name: Name.slice(1), bytes: SizeRw } as const;
  });
  // The layers' archives take room, too.
  const imageBytes = Math.max(0, sizeOf(layout.containerd) - total(containers));
  const unused = Math.round(imageBytes * (await unusedShare(runtime, new Set(listed.map(({ Image }) => Image)))));
  const others = entries.filter((name) => !isOwnName(name)).map((name) => join(dataRoot, name));
  const known: DiskConsumer[] = [
    ...logs,
    ...containers,
    ...plain.map(
      ({ Name, Mountpoint }) => ({ kind: 'volume', name: Name, bytes: sizeOf(dirname(Mountpoint)) }) as const,
    ),
    ...others.map((name) => ({ kind: 'other', name, bytes: sizeOf(name) }) as const),
    { kind: 'unused images', bytes: unused },
    { kind: 'used images', bytes: imageBytes - unused },
    { kind: 'build cache', bytes: sizeOf(layout.build) },
  ];
  const inDataRoot = [...sizes.values()].reduce((sum, bytes) => sum + bytes, 0);
  return [
    ...known,
    { kind: 'rest', bytes: inDataRoot - total(known) },
    { kind: 'outside', bytes: (blocks - bfree) * bsize - inDataRoot },
  ];
}

/** @returns the share of the layers that only images without a container have. */
async function unusedShare({ images }: DiskContentsSources['runtime'], used: ReadonlySet<string>): Promise<number> {
  const { images: all, layersSize } = await images.usage();
  const own = all.flatMap(({ Id, Size, SharedSize }) =>
    used.has(Id) ? [] : { bytes: Number(Size) - Number(SharedSize) },
  );
  const inUse = all.flatMap(({ Id, Size }) => (used.has(Id) ? { bytes: Number(Size) } : []));
  return layersSize > 0 ? Math.max(total(own), layersSize - total(inUse)) / layersSize : 0;
}

/** @returns the bytes below each path that is on the file system of `root`. */
async function sizesOnDisk(root: string, paths: readonly string[], signal: AbortSignal): Promise<Map<string, number>> {
  const { dev } = await stat(root);
  const here: string[] = [];
  for (const path of paths) {
    // Users mount or link other disks into the data root, and those may hang.
    const isForeign = (await storageOf(path)).needed.length > 0;
    if (!isForeign && (await stat(path).catch(ifCode('ENOENT')))?.dev === dev) here.push(path);
  }
  const output = await new Promise<string>((resolve, reject) => {
    const flags = ['--summarize', '--one-file-system', '--block-size=1', '--null', '--files0-from=-'];
    // du ends with 1 if files vanish meanwhile.
    const { stdin } = execFile('nice', ['du', ...flags], { signal, maxBuffer: 16e6 }, (error, stdout) =>
      error && error.code !== 1 ? reject(error) : resolve(stdout),
    );
    stdin?.on('error', reject).end(here.join('\0'));
  });
  const lines = output.matchAll(/(\d+)\t([^\0]*)\0/g);
  return new Map([...lines].map(([, bytes, path = '']) => [path, Number(bytes)]));
}
