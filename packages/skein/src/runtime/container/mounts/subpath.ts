/** Finds the subpath of a mount. Containers write the links on its way, so none may lead out of the volume. */
import { closeSync } from 'node:fs';
import { constants, type FileHandle, mkdir, open, opendir, readlink, realpath, rm } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { errorText, ifCode, invalid, SkeinError } from '../../../base/index.ts';
import { openPath } from '../files/root-directory.ts';
import { attachTree, cloneTree } from '../libc.ts';
import { PathCall } from '../user-paths/index.ts';

/** Mounts a subpath at a place of the daemon. Throws as `openSubpath` does. */
export const mountSubpathCall = new PathCall('mountSubpath', async (root: string, subpath: string, place: string) => {
  await using file = (await openSubpath(root, subpath)).file;
  await mountOpenFile(file, place);
});

/** Returns the subpath without links if it is an empty directory. */
export const emptySubpathCall = new PathCall('emptySubpath', async (root: string, subpath: string) => {
  // The start reports a bad subpath. Until then, another container may create it.
  const found = await openSubpath(root, subpath).catch(ifCode('NotFound', 'InvalidArgument'));
  await using file = found?.file;
  if (!file || !(await file.stat()).isDirectory()) return undefined;
  await using directory = await opendir(`/proc/self/fd/${file.fd}`);
  return (await directory.read()) === null ? found?.path : undefined;
});

/**
 * @returns the held file or directory, which the caller closes, and its path in `root` without links.
 * @throws SkeinError NotFound or InvalidArgument in Docker's words.
 */
async function openSubpath(root: string, subpath: string): Promise<{ file: FileHandle; path: string }> {
  const base = await realpath(root);
  const inaccessible = (cause: unknown): never => {
    throw new SkeinError('NotFound', `cannot access path ${join(base, subpath)}: ${errorText(cause)}`, { cause });
  };
  const escapes = () => invalid(`path concatenation escapes the base directory, base: ${base}, subpath: ${subpath}`);
  const found = await realpath(join(base, subpath)).catch(inaccessible);
  if (!join(found, '/').startsWith(join(base, '/'))) throw escapes();
  const file = await open(found, openPath | constants.O_NOFOLLOW).catch(inaccessible);
  try {
    // Another container may have replaced a part of the path by a link meanwhile.
    if ((await readlink(`/proc/self/fd/${file.fd}`)) !== found || (await file.stat()).isSymbolicLink()) throw escapes();
    return { file, path: relative(base, found) };
  } catch (error) {
    await file.close();
    throw error;
  }
}

/**
 * Mounts exactly the file or directory that was found. Another container with the volume could replace its path by a link
 * meanwhile.
 */
async function mountOpenFile(file: FileHandle, place: string): Promise<void> {
  await rm(place, { recursive: true, force: true });
  const isDirectory = (await file.stat()).isDirectory();
  await mkdir(isDirectory ? place : dirname(place), { recursive: true });
  await using target = await open(place, isDirectory ? 'r' : 'w');
  const tree = cloneTree(`/proc/self/fd/${file.fd}`, true);
  try {
    attachTree(tree, target.fd, 'none');
  } finally {
    closeSync(tree);
  }
}
