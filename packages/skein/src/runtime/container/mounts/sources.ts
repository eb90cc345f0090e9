/** Finds what a container's mounts show: its volumes are mounted, and subpaths of volumes while runc creates the container. */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Context } from '../context.ts';
import { mountImage } from '../files/container-root.ts';
import { RootDirectory } from '../files/root-directory.ts';
import { volumePath } from '../oci/mounts.ts';
import type { ContainerRecord } from '../state.ts';
import { storageOf } from '../user-paths/index.ts';
import { imagePlace, subpathPlace, unmount } from './mounts.ts';
import type { ContainerMount } from './requested.ts';
import { mountSubpathCall } from './subpath.ts';

export class MountSources implements AsyncDisposable {
  readonly #context: Context;
  readonly #containerId: string;
  /** Target of an image, or of a volume with a subpath → where that is mounted for runc. */
  readonly #places = new Map<string, string>();
  /** In the order of mounting. */
  readonly #mounted: string[] = [];

  private constructor(context: Context, containerId: string) {
    this.#context = context;
    this.#containerId = containerId;
  }

  /** Mounts the container's volumes; `VolumeStore.release` unmounts them. @throws SkeinError if a subpath does not exist. */
  static async open(context: Context, record: ContainerRecord): Promise<MountSources> {
    const sources = new MountSources(context, record.id);
    try {
      for (const [position, mount] of record.mounts.entries()) await sources.#add(mount, String(position));
      return sources;
    } catch (error) {
      await sources[Symbol.asyncDispose]();
      throw error;
    }
  }

  async #add(mount: ContainerMount, position: string): Promise<void> {
    const { Type, Source = '', Target, VolumeOptions, ImageOptions, image } = mount;
    if (Type === 'volume') await this.#context.volumes.hold(Source, this.#containerId);
    let root = volumePath(this.#context.volumeDirectory, Source);
    if (image) {
      root = await this.#placeOf(imagePlace, position);
      await mkdir(root, { recursive: true });
      await mountImage(this.#context, image.topLayer, root);
      this.#places.set(Target, root);
    }
    const path = VolumeOptions?.Subpath ?? ImageOptions?.Subpath;
    if (!path) return;
    const subpath = image ? await resolveInImage(root, path) : path;
    const place = await this.#placeOf(subpathPlace, position);
    // An image is on the data root, although it has a mount of its own.
    const storage = image ? { needed: [], possible: [] } : await storageOf(root, 'below');
    await mountSubpathCall.run(storage, [root, subpath, place]);
    this.#places.set(Target, place);
  }

  /** @returns a path for a mount, free of what a killed daemon left there. */
  async #placeOf(kind: string, position: string): Promise<string> {
    const place = join(this.#context.runDirectory, this.#containerId, kind, position);
    await unmount(place);
    this.#mounted.push(place);
    return place;
  }

  /** @returns the path of a mount's source on this host, valid until this object is disposed of. */
  pathOf({ Type, Source = '', Target }: ContainerMount): string {
    const path = Type === 'volume' ? volumePath(this.#context.volumeDirectory, Source) : Source;
    return this.#places.get(Target) ?? path;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const place of this.#mounted.reverse()) await unmount(place);
  }
}

/** An image's absolute links lead to its own files. */
async function resolveInImage(image: string, path: string): Promise<string> {
  await using root = await RootDirectory.open(image);
  return await root.resolve(path);
}
