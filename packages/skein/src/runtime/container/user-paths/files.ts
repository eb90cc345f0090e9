/** The usual file calls, for paths that users choose. Each may throw `DeadMount`. */
import { mkdir, opendir, readdir, readFile, realpath, stat } from 'node:fs/promises';
import { ifCode } from '../../../base/errors.ts';
import { PathCall } from './call.ts';
import { reach } from './probe.ts';
import { storageOf } from './storage.ts';

export interface FoundFile {
  /** Without links. */
  readonly path: string;
  readonly isDirectory: boolean;
  readonly isBlockDevice: boolean;
  readonly dev: bigint;
  readonly ino: bigint;
  readonly rdev: bigint;
}

const ifAbsent = ifCode('ENOENT', 'ENOTDIR', 'ELOOP', 'ENAMETOOLONG');

/** Files of these names only make a directory exist. */
export const placeholder = /^(lost\+found|\.gitkeep|\.keep|\.gitignore)$/;

export const fileCalls = {
  find: new PathCall('find', async (path: string): Promise<FoundFile | undefined> => {
    const found = await stat(path, { bigint: true }).catch(ifAbsent);
    if (found === undefined) return undefined;
    const { dev, ino, rdev } = found;
    const kind = { isDirectory: found.isDirectory(), isBlockDevice: found.isBlockDevice() };
    return { path: await realpath(path), ...kind, dev, ino, rdev };
  }),
  isEmpty: new PathCall('isEmpty', async (path: string) => {
    await using directory = await opendir(path).catch(ifCode('ENOENT'));
    return !(await directory?.read());
  }),
  isUnused: new PathCall('isUnused', async (path: string) => {
    const directory = await opendir(path).catch(ifCode('ENOENT', 'ENOTDIR', 'ELOOP', 'EACCES'));
    for await (const { name } of directory ?? []) if (!placeholder.test(name)) return false;
    return directory !== undefined;
  }),
  list: new PathCall('list', async (path: string) => (await readdir(path).catch(ifAbsent)) ?? []),
  makeDirectory: new PathCall('makeDirectory', (path: string) => mkdir(path, { recursive: true })),
  read: new PathCall('read', (path: string) => readFile(path)),
};

const onPath =
  <Result>(call: PathCall<[string], Result>) =>
  async (path: string, patienceMs?: number): Promise<Result> =>
    await call.run(await storageOf(path), [path], { patienceMs });

export const userFiles = {
  /** Follows links. @returns undefined if nothing is there. */
  find: onPath(fileCalls.find),
  /** @returns whether a directory has no entries, or is missing. */
  isEmpty: onPath(fileCalls.isEmpty),
  /** @returns whether a path is a directory with placeholders at most. */
  isUnused: onPath(fileCalls.isUnused),
  /** @returns the names in a directory, if it exists. */
  list: onPath(fileCalls.list),
  makeDirectory: onPath(fileCalls.makeDirectory),
  read: onPath(fileCalls.read),
  /** Like `find`, but only for the path. It usually needs no helper, which each start of a container would wait for. */
  async resolve(path: string, patienceMs?: number): Promise<string | undefined> {
    const storage = await storageOf(path);
    return (
      (await reach(storage.needed, patienceMs)) ?? (await fileCalls.find.run(storage, [path], { patienceMs }))?.path
    );
  },
};
