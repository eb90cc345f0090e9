/** Stops a log shortly before the disk is full. The rest is for the managers, containerd and volumes. */
import { statfsSync } from 'node:fs';
import { lackOf, spaceOf } from '../../base/host/disk-space.ts';

/** The bytes that a log may write between two looks at the disk. */
const uncheckedBytes = 256 * 1024;

export class LogRoom {
  readonly #directory: string;
  #written = 0;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** @throws Error ENOSPC if the log may not grow. */
  take(bytes: number): void {
    this.#written += bytes;
    if (this.#written < uncheckedBytes) return;
    const stats = statfsSync(this.#directory);
    // Half of what a full disk has left, so the node reports it. Root may use more than `df` shows.
    if (lackOf({ ...spaceOf(stats), free: 2 * stats.bfree * stats.bsize }, 'full') === 'space')
      throw Object.assign(new Error('ENOSPC: the rest of the disk is reserved'), { code: 'ENOSPC' });
    this.#written = 0;
  }
}
