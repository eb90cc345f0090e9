/** Reads a file or directory of the project for its journey to the nodes. */
import { lstatSync, readdirSync, readFileSync, readlinkSync, type Stats, statSync } from 'node:fs';
import { join, posix, sep } from 'node:path';
import { isDirectory, isPrivate, packTree, type TreeEntry, treeLimits } from '../../base/archive/file-tree.ts';
import { errorText } from '../../base/errors.ts';
import { bytesSize } from '../../base/text/size.ts';

/** Other mounts inside a directory, by their relative paths. They hide its files there, and need a mount point. */
export type MountPoints = ReadonlyMap<string, 'file' | 'directory'>;

/** The Finder and the Explorer write these whenever somebody looks at a directory. */
const litter = ['.DS_Store', 'Thumbs.db'];
/** These only keep an empty directory in git. */
const placeholders = ['.gitkeep', '.keep', '.gitignore'];

class Obstacle extends Error {}

const isOfSystem = (error: unknown): boolean => error instanceof Error && 'syscall' in error;
const namesIn = (directory: string): string[] =>
  readdirSync(directory)
    .filter((name) => !litter.includes(name))
    .sort();

/** @returns the packed tree, or why the source cannot travel. */
export function pack(source: string, points: MountPoints): Buffer | string {
  const entries: TreeEntry[] = [];
  let bytes = 0;
  const add = (entry: TreeEntry): void => {
    if (entries.push(entry) > treeLimits.entries)
      throw new Obstacle(`it has more than ${treeLimits.entries} files and directories`);
  };
  const visit = (path: string, stat: Stats): void => {
    const place = join(source, path);
    if (stat.isSymbolicLink()) add({ path, mode: 0o777, link: readlinkSync(place).replaceAll(sep, '/') });
    else if (points.has(path)) add(mountPoint(path, stat.isDirectory()));
    else if (stat.isDirectory()) {
      add({ path, ...accessOf(stat) });
      for (const name of namesIn(place)) visit(posix.join(path, name), lstatSync(join(place, name)));
    } else if (stat.isFile()) {
      bytes += stat.size;
      if (bytes > treeLimits.bytes) throw new Obstacle(`it is larger than ${bytesSize(treeLimits.bytes)}`);
      add({ path, ...accessOf(stat), contents: readFileSync(place) });
    } else throw new Obstacle(`${place} is a socket, a pipe or a device`);
  };
  /** A link on the way may lead anywhere, so the runtime has to follow it. */
  const provide = (path: string, asDirectory: boolean): boolean => {
    const found = entries.find((entry) => entry.path === path);
    if (found) return isDirectory(found);
    if (!provide(posix.dirname(path), true)) return false;
    add(mountPoint(path, asDirectory));
    return true;
  };
  try {
    visit('.', statSync(source));
    for (const [path, kind] of points) provide(path, kind === 'directory');
  } catch (error) {
    if (error instanceof Obstacle) return error.message;
    if (!isOfSystem(error)) throw error;
    return errorText(error).includes('\uFFFD') ? 'the name of a file in it is not UTF-8' : errorText(error);
  }
  return packTree(entries);
}

const mountPoint = (path: string, asDirectory: boolean): TreeEntry =>
  asDirectory ? { path, mode: 0o755 } : { path, mode: 0o644, contents: Buffer.alloc(0) };

/** Only a private file keeps its owner, so another checkout of the same files gives the same tree. */
function accessOf({ mode, uid, gid }: Stats): Pick<TreeEntry, 'mode' | 'uid' | 'gid'> {
  // Windows has no modes, and Docker Desktop shows each file as executable.
  if (process.platform === 'win32') return { mode: 0o755 };
  const full = mode & 0o100 ? 0o755 : 0o644;
  if (!isPrivate(mode)) return { mode: full };
  // The IDs of a Mac's users mean nothing in a container.
  return { mode: full & (mode & 0o040 ? 0o770 : 0o700), ...(process.platform === 'linux' && { uid, gid }) };
}

/** A directory that cannot be read usually belongs to a database's user, so it counts as filled. */
export function hasFiles(directory: string): boolean {
  try {
    return readdirSync(directory, { withFileTypes: true }).some((entry) =>
      entry.isDirectory() ? hasFiles(join(directory, entry.name)) : ![...litter, ...placeholders].includes(entry.name),
    );
  } catch (error) {
    if (!isOfSystem(error)) throw error;
    return true;
  }
}
