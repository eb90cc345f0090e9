/** Puts a stopped container's mounts into its file tree. */
import { closeSync } from 'node:fs';
import { constants, type FileHandle, lstat, open, readlink, stat } from 'node:fs/promises';
import { posix } from 'node:path';
import { invalid, SkeinError } from '../../../base/index.ts';
import { attachTree, cloneTree } from '../libc.ts';
import type { OciMount } from '../oci/types.ts';
import { PathCall } from '../user-paths/index.ts';
import { at, maximumSymlinks, openPath, RootDirectory } from './root-directory.ts';

export const attachMountsCall = new PathCall('attachMounts', async (place: string, mounts: readonly OciMount[]) => {
  await using root = await RootDirectory.open(place);
  for (const mount of mounts) await attach(root, mount);
});

async function attach(root: RootDirectory, { source, destination, options }: OciMount): Promise<void> {
  const found = await stat(source).catch(() => undefined);
  if (found === undefined) throw new SkeinError('NotFound', `bind source path does not exist: ${source}`);
  await using target = await openTarget(root, destination, found.isDirectory());
  const access = options.includes('rro') ? 'recursive' : options.includes('ro') ? 'top' : 'none';
  const tree = cloneTree(source, options.includes('rbind'));
  try {
    attachTree(tree, target.fd, access);
  } finally {
    closeSync(tree);
  }
}

/** Opens a mount point inside the root, and creates it if it is missing, as runc does. */
async function openTarget(root: RootDirectory, path: string, isDirectory: boolean): Promise<FileHandle> {
  if (isDirectory) return await root.directory(path, { make: true });
  let place = path;
  for (let links = 0; links <= maximumSymlinks; links += 1) {
    await using parent = await root.directory(posix.dirname(place), { make: true });
    const file = at(parent, posix.basename(place));
    const present = await lstat(file).catch(() => undefined);
    if (present?.isSymbolicLink()) {
      const link = await readlink(file);
      // Not normalised: after a link, `..` means the parent of the directory that the link points to.
      place = link.startsWith('/') ? link : `${posix.dirname(place)}/${link}`;
      continue;
    }
    if (!present) await (await open(file, constants.O_CREAT | constants.O_EXCL, 0o755)).close();
    return await open(file, openPath | constants.O_NOFOLLOW);
  }
  throw invalid(`${path}: too many levels of symbolic links`);
}
