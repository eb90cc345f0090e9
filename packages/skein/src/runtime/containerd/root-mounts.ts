/** The snapshots that hold containers' root file systems. */

import { type Containerd, fromContainerd, snapshotter, unlessNotFound } from './client.ts';
import type { Mount } from './gen/types_pb.js';

/** Asks containerd for the mounts of each snapshot once, because they never change. */
export class RootMounts {
  readonly #containerd: Pick<Containerd, 'snapshots'>;
  /** By container ID. BOUNDED by the containers of this host. */
  readonly #known = new Map<string, readonly Mount[]>();

  constructor(containerd: Pick<Containerd, 'snapshots'>) {
    this.#containerd = containerd;
  }

  /** Creates a container's snapshot on top of an image's layers. */
  async create(containerId: string, topLayer: string): Promise<void> {
    const request = { snapshotter, key: containerId, parent: topLayer };
    this.#known.set(containerId, (await this.#containerd.snapshots.prepare(request)).mounts);
  }

  /** @throws SkeinError NotFound for a removed container. */
  async of(containerId: string): Promise<readonly Mount[]> {
    const known = this.#known.get(containerId);
    if (known !== undefined) return known;
    const request = { snapshotter, key: containerId };
    const { mounts } = await this.#containerd.snapshots.mounts(request).catch((error: unknown) => {
      throw fromContainerd(error);
    });
    this.#known.set(containerId, mounts);
    return mounts;
  }

  /** Removes the snapshot. Safe to repeat. */
  async remove(containerId: string): Promise<void> {
    this.#known.delete(containerId);
    await unlessNotFound(this.#containerd.snapshots.remove({ snapshotter, key: containerId }));
  }
}
