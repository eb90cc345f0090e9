/** Finds the subpath of a mount. Containers write the links on its way, so none may lead out of the volume. */
import { constants, type FileHandle, open, readlink, realpath } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { errorText, invalid, SkeinError } from '../../../base/index.ts';
import { openPath } from '../files/root-directory.ts';

/**
 * @returns the held file or directory, which the caller closes, and its path in `root` without links.
 * @throws SkeinError NotFound or InvalidArgument in Docker's words.
 */
export async function openSubpath(root: string, subpath: string): Promise<{ file: FileHandle; path: string }> {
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
