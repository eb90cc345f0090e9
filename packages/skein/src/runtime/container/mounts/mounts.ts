/** Mounts that the daemon makes for itself. It also removes those of a killed daemon. */
import { execFile } from 'node:child_process';
import { mkdir, readFile, realpath, statfs } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { promisify } from 'node:util';
import { ifCode } from '../../../base/errors.ts';

const run = promisify(execFile);
/** Mount points in a container's run directory: for its secrets and configs, and for its root file system. */
export const filesPlace = 'files';
export const rootPlace = 'root';
/** For the root file system with the container's mounts. */
export const treePlace = 'tree';
/** For images that are mounted, and subpaths of volumes and images. */
export const imagePlace = 'images';
export const subpathPlace = 'subpaths';
/** /dev/shm of a container that shares it (`--ipc shareable`). */
export const sharedMemoryPlace = 'shm';
/** TMPFS_MAGIC and RAMFS_MAGIC, linux/magic.h. */
const memoryFileSystems: readonly number[] = [0x01021994, 0x858458f6];

/** Creates a directory whose files are never written to disk. If it is on a disk, a tmpfs is mounted over it. */
export async function makeMemoryDirectory(path: string, mode: number): Promise<void> {
  await mkdir(path, { recursive: true, mode });
  const { type } = await statfs(path);
  if (memoryFileSystems.includes(type)) return;
  const options = `mode=${mode.toString(8)},nosuid,nodev`;
  await run('mount', ['-t', 'tmpfs', '-o', options, 'tmpfs', path]);
}

/** Mounts a /dev/shm that several containers can use. Safe to repeat. @param size in bytes. */
export async function mountSharedMemory(path: string, size: number): Promise<void> {
  await mkdir(path, { recursive: true });
  if (await isMountPoint(path)) return;
  await run('mount', ['-t', 'tmpfs', '-o', `mode=1777,size=${size},nosuid,nodev,noexec`, 'shm', path]);
}

/** Unmounts everything at a directory. Safe if nothing is mounted, or the directory does not exist. */
export async function unmount(path: string): Promise<void> {
  while (await isMountPoint(path)) await run('umount', ['--lazy', '--no-canonicalize', path]);
}

/**
 * Column of the mount point in /proc/self/mountinfo (proc(5)), where a space is written as a backslash and its octal code.
 */
const mountPointColumn = 4;

export async function isMountPoint(path: string): Promise<boolean> {
  try {
    // Not the path itself: a server that does not answer would block.
    const place = octal(join(await realpath(dirname(path)), basename(path)));
    const mounts = (await readFile('/proc/self/mountinfo', 'utf8')).split('\n');
    return mounts.some((line) => line.split(' ')[mountPointColumn] === place);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
    throw error;
  }
}

/** @returns whether the mount at this directory shows the very directory that it covers, with the same options. */
export async function isMountedOnItself(path: string): Promise<boolean> {
  const place = octal(await realpath(path));
  const mounts = (await readFile('/proc/self/mountinfo', 'utf8')).split('\n').map((line) => {
    const [id, parentId, device, root = '', point = '', options] = line.split(' ');
    return { id, parentId, device, root, point, options };
  });
  const own = mounts.findLast(({ point }) => point === place);
  const parent = mounts.find(({ id }) => id === own?.parentId);
  if (!own || !parent || own.device !== parent.device || own.options !== parent.options) return false;
  return own.root === join(parent.root, relative(parent.point, place));
}

/** Writes a path as mountinfo and fstab do. */
export function octal(path: string): string {
  return path.replaceAll(/[\\ \t\n]/g, (character) => `\\${character.charCodeAt(0).toString(8).padStart(3, '0')}`);
}

/** @returns the paths of all mounts below a directory, inner ones first. */
export async function mountsBelow(path: string): Promise<string[]> {
  const found = await realpath(path).catch(ifCode('ENOENT'));
  if (found === undefined) return [];
  const lines = (await readFile('/proc/self/mountinfo', 'utf8')).split('\n');
  const places = lines.map((line) => line.split(' ')[mountPointColumn] ?? '');
  return places
    .filter((place) => place.startsWith(join(octal(found), '/')))
    .map((place) =>
      place.replaceAll(/\\([0-7]{3})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 8))),
    )
    .reverse();
}
