/** Adds up the files of a volume. */
import { type FileHandle, lstat, open } from 'node:fs/promises';
import { ifCode, SkeinError } from '../../../base/errors.ts';
import { at, entriesOf, openDirectoryAt } from '../files/root-directory.ts';
import { longQuietMs, PathCall } from '../user-paths/index.ts';

/** Directories below this depth do not count towards a volume's size, because each level costs an open file. */
const maximumDepth = 500;

const ifAbsent = ifCode('ENOENT', 'ENOTDIR');

/** Returns the size in bytes. Throws SkeinError NotFound if the volume has been removed. */
export const sizeCall = new PathCall(
  'size',
  async (name: string, path: string) => {
    await using directory = await open(path).catch(ifAbsent);
    if (!directory) throw new SkeinError('NotFound', `get ${name}: no such volume`);
    return await sizeBelow(directory);
  },
  longQuietMs,
);

/** Containers may change the directory meanwhile. */
async function sizeBelow(directory: FileHandle, depth = 0): Promise<number> {
  let size = 0;
  for await (const { name } of entriesOf(directory)) {
    const stat = await lstat(at(directory, name)).catch(ifAbsent);
    if (stat?.isFile()) size += stat.size;
    if (!stat?.isDirectory() || depth >= maximumDepth) continue;
    await using child = await openDirectoryAt(directory, name);
    if (child) size += await sizeBelow(child, depth + 1);
  }
  return size;
}
