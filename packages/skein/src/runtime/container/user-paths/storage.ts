/**
 * Finds the foreign mounts that a path leads to, without touching one. A mount is foreign unless it is in memory, or the
 * daemon depends on its file system anyway. Any other may have a server or a disk that hangs.
 */
import { readlink, realpath } from 'node:fs/promises';
import { posix } from 'node:path';
import { maximumSymlinks, partsOf } from '../files/root-directory.ts';
import { isWithin, type MountEntry, mountContaining, readMountTable } from '../mounts/table.ts';

/** Something that can stop answering. */
export interface StoragePlace {
  /** Places with the same key answer or hang together. */
  readonly key: string;
  /** Leads this process there. */
  readonly path: string;
  /** For users. */
  readonly name: string;
}

/** Without any place, a call is safe in the daemon itself. */
export interface Storage {
  /** On the way to the path, outermost first. On the host, the path itself is the last. */
  readonly needed: readonly StoragePlace[];
  /** Reached by some calls only, such as the mounts below a directory. */
  readonly possible: readonly StoragePlace[];
}

const memoryTypes =
  /^(tmpfs|ramfs|devtmpfs|devpts|mqueue|hugetlbfs|proc|sysfs|nsfs|bpf|cgroup2?|(debug|trace|security|config)fs)$/;

/** Devices that count as the daemon's own. They belong to the process, like the threads that they could block. */
const ownDevices = new Set<string>();

/** @param directories that the daemon cannot work without. */
export async function trustFileSystemsOf(directories: readonly string[]): Promise<void> {
  const table = await readMountTable();
  for (const directory of ['/', ...directories]) {
    const mount = mountContaining(table, await realpath(directory));
    if (mount) ownDevices.add(mount.device);
  }
}

/** The files of one mount namespace. */
interface Tree {
  /** Comes before each path. */
  readonly prefix: string;
  /** By mount point. */
  readonly foreign: ReadonlyMap<string, StoragePlace>;
}

function treeOf(table: readonly MountEntry[], prefix: string): Tree {
  const visible = new Map(table.map((mount) => [mount.point, mount]));
  const root = visible.get('/')?.device;
  const foreign = [...visible.values()]
    .filter(({ type, device }) => !memoryTypes.test(type) && device !== root && !ownDevices.has(device))
    .sort((left, right) => left.point.length - right.point.length)
    .map(({ device, point, type, source }): [string, StoragePlace] => [
      point,
      { key: device, path: prefix + point, name: `the mount ${point} (${type}, ${source})` },
    ]);
  return { prefix, foreign: new Map(foreign) };
}

/** @returns the path with its links resolved, up to the first foreign mount. */
async function resolvedIn({ prefix, foreign }: Tree, path: string): Promise<string> {
  const rest = partsOf(path);
  let [resolved, links] = ['/', 0];
  for (let name = rest.shift(); name !== undefined && foreign.size > 0; name = rest.shift()) {
    const next = posix.join(resolved, name);
    // `..` could lead out of the mount again, but the kernel goes through it.
    if (foreign.has(next)) return rest.includes('..') ? next : posix.join(next, ...rest);
    // Not a link, or missing. The call itself reports what is wrong with the path.
    const target = await readlink(prefix + next).catch(() => undefined);
    if (target === undefined) resolved = next;
    else if (++links > maximumSymlinks) break;
    else {
      if (target.startsWith('/')) resolved = '/';
      rest.unshift(...partsOf(target));
    }
  }
  return resolved;
}

const placesWhere = ({ foreign }: Tree, matches: (point: string) => boolean): StoragePlace[] =>
  [...foreign].flatMap(([point, place]) => (matches(point) ? place : []));

/** @param reach `below` for a call that also enters the directories at the path. */
export async function storageOf(path: string, reach: 'path' | 'below' = 'path'): Promise<Storage> {
  const tree = treeOf(await readMountTable(), '');
  const resolved = await resolvedIn(tree, posix.isAbsolute(path) ? path : `${process.cwd()}/${path}`);
  const needed = placesWhere(tree, (point) => isWithin(resolved, point));
  const last = needed.at(-1);
  // A link or an automount on the rest of the way may lead to another mount.
  if (last) needed.push({ key: path, path, name: `the path ${path} in ${last.name}` });
  return { needed, possible: reach === 'below' ? placesWhere(tree, (point) => isWithin(point, resolved)) : [] };
}

/** @returns the type of the file system that has a path, or would have it. */
export async function fileSystemOf(path: string): Promise<string> {
  const table = await readMountTable();
  return mountContaining(table, await resolvedIn(treeOf(table, ''), path))?.type ?? '';
}

/** @param paths in the container of a process. @param reach `anywhere` for a call that may follow further links. */
export async function storageInside(
  pid: number,
  paths: readonly string[],
  reach: 'path' | 'anywhere',
): Promise<Storage> {
  const tree = treeOf(await readMountTable(pid), `/proc/${pid}/root`);
  const resolved = await Promise.all(paths.map((path) => resolvedIn(tree, path)));
  return {
    needed: placesWhere(tree, (point) => resolved.some((path) => isWithin(path, point))),
    possible: reach === 'anywhere' ? [...tree.foreign.values()] : [],
  };
}
