/** The room on a file system, and when it counts as low or full. */
import type { StatsFs } from 'node:fs';
import { statfs } from 'node:fs/promises';

/** Bytes and inodes. A total of 0 means that the file system has no such limit. */
export type DiskSpace = {
  readonly size: number;
  /** For users other than root, as in `df`. */
  readonly free: number;
  readonly inodes: number;
  readonly freeInodes: number;
};

/** `low`: time to clean up. `full`: new containers cannot be expected to work. */
export type DiskLevel = 'low' | 'full';

/** A level begins below a share of the total. On large disks, it begins later: below the amounts. */
const levels = {
  low: { share: 0.15, bytes: 10e9, inodes: 100_000 },
  full: { share: 0.02, bytes: 100e6, inodes: 1_000 },
} as const;

export const spaceOf = ({ bsize, blocks, bavail, files, ffree }: StatsFs): DiskSpace => ({
  size: blocks * bsize,
  free: bavail * bsize,
  inodes: files,
  freeInodes: ffree,
});

export const diskSpace = async (path: string): Promise<DiskSpace> => spaceOf(await statfs(path));

/** @returns the bytes that have to be freed to end a level. */
export const shortfallOf = ({ size, free }: DiskSpace, level: DiskLevel): number =>
  Math.max(0, Math.min(levels[level].share * size, levels[level].bytes) - free);

/** @returns what the file system lacks at this level, if anything. */
export function lackOf(space: DiskSpace, level: DiskLevel): 'space' | 'inodes' | undefined {
  const { share, bytes, inodes } = levels[level];
  if (space.free < Math.min(share * space.size, bytes)) return 'space';
  return space.freeInodes < Math.min(share * space.inodes, inodes) ? 'inodes' : undefined;
}
