/** The file tree of a container that does not run: its file system with everything that is mounted there when it runs. */
import { closeSync } from 'node:fs';
import { constants, type FileHandle, lstat, mkdir, open, readlink, stat } from 'node:fs/promises';
import { join, posix } from 'node:path';
import { invalid, SkeinError } from '../../../base/index.ts';
import type { Context } from '../context.ts';
import { attachTree, cloneTree, detachMount, makePrivate, makeReadOnly } from '../libc.ts';
import { wantedMounts } from '../lifecycle/prepare.ts';
import { treePlace, unmount } from '../mounts/mounts.ts';
import { MountSources } from '../mounts/sources.ts';
import { addedMounts } from '../oci/mounts.ts';
import type { OciMount } from '../oci/types.ts';
import type { ContainerRecord } from '../state.ts';
import { mountRoot } from './container-root.ts';
import { at, maximumSymlinks, openPath, RootDirectory } from './root-directory.ts';

/** Runs an action in the tree of a container, which must not start meanwhile. */
export async function inStoppedTree<T>(
  context: Context,
  record: ContainerRecord,
  action: (root: RootDirectory) => Promise<T>,
): Promise<T> {
  const place = join(context.runDirectory, record.id, treePlace);
  await unmount(place); // Left by a daemon that was killed.
  try {
    await using sources = await MountSources.open(context, record);
    const mounts = addedMounts(await wantedMounts(context, record, sources)).filter(({ type }) => type === 'bind');
    const tree = await buildTree(context, record, place, mounts);
    try {
      await using root = await RootDirectory.open(`/proc/self/fd/${tree}`);
      return await action(root);
    } finally {
      closeSync(tree);
    }
  } finally {
    await context.volumes.release(record.id);
  }
}

/** @returns an open copy of the tree, which ends when it is closed, also by a crash. */
async function buildTree(
  context: Context,
  record: ContainerRecord,
  place: string,
  mounts: readonly OciMount[],
): Promise<number> {
  await mkdir(place, { recursive: true });
  await mountRoot(context, record.id, place);
  try {
    makePrivate(place);
    {
      await using root = await RootDirectory.open(place);
      for (const mount of mounts) await attach(root, mount);
    }
    if (record.hostConfig.ReadonlyRootfs) makeReadOnly(place);
    return cloneTree(place, true);
  } finally {
    // The directory stays: while another container that binds `/` is assembled, a copy of this mount keeps it busy.
    detachMount(place);
  }
}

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
