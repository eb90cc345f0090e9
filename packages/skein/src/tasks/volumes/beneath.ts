/** Reaches files in a volume without following links, which a container may point anywhere. */
import { constants, type Stats } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';

/** asm-generic/fcntl.h: O_PATH. It opens no device, and waits for no pipe. */
const pathOnly = 0o10000000;

/** A file's name may be any bytes, so a string has one character for each byte. */
export const nameEncoding = 'latin1';

/** A name in a directory that is held open. */
export interface Entry extends AsyncDisposable {
  readonly path: Buffer;
}

const pathOf = ({ fd }: FileHandle, name: string): Buffer => Buffer.from(`/proc/self/fd/${fd}/${name}`, nameEncoding);

/** @returns undefined if nothing has that name, or its directory is none. */
async function hold(path: Buffer): Promise<FileHandle | undefined> {
  try {
    return await open(path, pathOnly | constants.O_NOFOLLOW);
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw error;
  }
}

/** @returns undefined unless each part before the last is a directory. */
export async function entryBeneath(root: string, name: string): Promise<Entry | undefined> {
  const parts = name.split('/');
  if (parts.includes('..')) throw new Error(`the name ${JSON.stringify(name)} leads out of the volume`);
  const last = parts.pop() ?? '';
  let directory = await open(root, pathOnly | constants.O_DIRECTORY);
  for (const part of parts) {
    await using parent = directory;
    const child = await hold(pathOf(parent, part));
    if (!child) return undefined;
    directory = child;
  }
  if ((await directory.stat()).isDirectory())
    return { path: pathOf(directory, last), [Symbol.asyncDispose]: () => directory.close() };
  await directory.close();
  return undefined;
}

/** @returns undefined unless the name is a regular file. */
export async function openBeneath(root: string, name: string, flags: 'r' | 'r+'): Promise<FileHandle | undefined> {
  await using entry = await entryBeneath(root, name);
  await using held = entry && (await hold(entry.path));
  return held && (await held.stat()).isFile() ? await open(`/proc/self/fd/${held.fd}`, flags) : undefined;
}

/** @returns undefined if nothing has that name. */
export async function statsOf({ path }: Entry): Promise<Stats | undefined> {
  await using held = await hold(path);
  return await held?.stat();
}
