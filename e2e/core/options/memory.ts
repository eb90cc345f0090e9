/** Finds out whether this machine's kernel applies memory reservations. */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const hierarchy = '/sys/fs/cgroup/memory';
const file = 'memory.soft_limit_in_bytes';
const unlimited = '9223372036854771712';

/** @returns what the cgroup says after `bytes` were reserved. Linux 7 ignores reservations in cgroups of version 1. */
export function reservation(bytes: string): string {
  if (!existsSync(hierarchy)) return bytes;
  const directory = join(hierarchy, `skein-reservation-${process.pid}`);
  mkdirSync(directory, { recursive: true });
  try {
    writeFileSync(join(directory, file), bytes);
    return readFileSync(join(directory, file), 'utf8').trim() === unlimited ? unlimited : bytes;
  } finally {
    rmdirSync(directory);
  }
}
