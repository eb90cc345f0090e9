/** Errors of a full disk name the file system and the remedy, whichever part of the daemon reports them. */
import { existsSync, statfsSync, statSync } from 'node:fs';
import { dirname } from 'node:path';

const remedy = 'remove files there, or run "docker system prune"';

/**
 * Where the daemon writes. Shared state, because many errors do not say their path, such as those of write(2) and of
 * SQLite, and because they reach users in many ways: as answers, as a task's status, and in the log.
 */
let directories: readonly string[] = [];

/** @param paths directories that the daemon writes to. Each may be on a file system of its own. */
export function explainFullDisks(paths: readonly string[]): void {
  directories = paths;
}

/** @returns whether an error with this text was caused by a full disk: of a system call, of SQLite, or of Go. */
export const isDiskFull = (text: string): boolean => /\bENOSPC\b|no space left on device|\bdisk is full\b/i.test(text);

/** @returns the text of an error, with the fullest of the daemon's file systems if the disk was full. */
export function withFullDisk(text: string): string {
  if (!isDiskFull(text) || text.includes(remedy)) return text;
  const [fullest] = directories.flatMap(roomAt).sort((a, b) => a.free - b.free);
  if (fullest === undefined) return text;
  const { place, free, what } = fullest;
  return `${text}. The file system at ${place} has ${(free * 100).toFixed(free < 0.1 ? 1 : 0)}% of its ${what} left: ${remedy}`;
}

/** @returns the mount point of a directory, with the free parts of its space and inodes. Some file systems have no limit. */
function roomAt(directory: string): { place: string; free: number; what: string }[] {
  if (!existsSync(directory)) return [];
  const { bavail, blocks, ffree, files } = statfsSync(directory);
  const place = mountPoint(directory);
  return [
    { place, free: blocks > 0 ? bavail / blocks : 1, what: 'space' },
    { place, free: files > 0 ? ffree / files : 1, what: 'inodes' },
  ];
}

function mountPoint(directory: string): string {
  const parent = dirname(directory);
  return parent === directory || statSync(parent).dev !== statSync(directory).dev ? directory : mountPoint(parent);
}
