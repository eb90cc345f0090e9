/** The file tree of a container that does not run: its file system with everything that is mounted there when it runs. */
import { closeSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Context } from '../context.ts';
import { cloneTree, detachMount, makePrivate, makeReadOnly } from '../libc.ts';
import { wantedMounts } from '../lifecycle/prepare.ts';
import { treePlace, unmount } from '../mounts/mounts.ts';
import { MountSources } from '../mounts/sources.ts';
import { addedMounts } from '../oci/mounts.ts';
import type { ContainerRecord } from '../state.ts';
import { type Storage, storageOf } from '../user-paths/index.ts';
import { mountRoot } from './container-root.ts';
import { RootDirectory } from './root-directory.ts';
import { attachMountsCall } from './tree-mounts.ts';

/** Runs an action in the tree of a container, which must not start meanwhile. */
export async function inStoppedTree<T>(
  context: Context,
  record: ContainerRecord,
  action: (root: RootDirectory, storage: Storage) => Promise<T>,
): Promise<T> {
  const place = join(context.runDirectory, record.id, treePlace);
  await unmount(place); // Left by a daemon that was killed.
  try {
    await using sources = await MountSources.open(context, record);
    const mounts = addedMounts(await wantedMounts(context, record, sources)).filter(({ type }) => type === 'bind');
    const each = await Promise.all(mounts.map(({ source }) => storageOf(source, 'below')));
    const storage = {
      needed: each.flatMap(({ needed }) => needed),
      possible: each.flatMap(({ possible }) => possible),
    };
    const tree = await buildTree(context, record, place, () => attachMountsCall.run(storage, [place, mounts]));
    try {
      await using root = await RootDirectory.open(`/proc/self/fd/${tree}`);
      return await action(root, storage);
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
  attachMounts: () => Promise<void>,
): Promise<number> {
  await mkdir(place, { recursive: true });
  await mountRoot(context, record.id, place);
  try {
    makePrivate(place);
    await attachMounts();
    if (record.hostConfig.ReadonlyRootfs) makeReadOnly(place);
    return cloneTree(place, true);
  } finally {
    // The directory stays: while another container that binds `/` is assembled, a copy of this mount keeps it busy.
    detachMount(place);
  }
}
