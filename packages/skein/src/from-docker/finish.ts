/** Deletes dockerd's remaining files. This makes the migration final. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { SkeinError } from '../base/index.ts';
import { namesIn } from '../base/state/index.ts';
import { isMountPoint, mountsBelow } from '../runtime/container/index.ts';
import { type Migration, retiredName, type Step } from './migration.ts';
import { finishObjects, pluginsIn } from './objects/index.ts';

/**
 * The user may have other files in the data root. `volumes` has the links to the moved ones. The layers of btrfs and zfs need the
 * tools of these file systems.
 */
const dockerdNames = [
  ...[retiredName, 'builder', 'buildkit', 'containerd', 'containers', 'engine-id', 'fuse-overlayfs', 'image'],
  ...['network', 'overlay2', 'plugins', 'rootfs', 'runtimes', 'tmp', 'trust', 'vfs'],
];

export function pathsToDelete({ journal, move }: Migration): string[] {
  const { dataRoot } = journal.record.dockerd;
  // Some plugins bind that directory, and keep their state in it.
  const kept = pluginsIn(move.skeinRoot).length > 0 ? 'plugins' : undefined;
  return namesIn(dataRoot)
    .filter((name) => dockerdNames.includes(name) && name !== kept)
    .map((name) => join(dataRoot, name));
}

/** @throws SkeinError FailedPrecondition if the deletion would reach files that are in use, or another file system. */
export async function checkFinish(migration: Migration): Promise<void> {
  const refuse = (why: string): SkeinError => new SkeinError('FailedPrecondition', why);
  if (migration.dockerd.isRunning) throw refuse('dockerd runs again: stop it first');
  for (const path of pathsToDelete(migration)) {
    const [mounted] = (await isMountPoint(path)) ? [path] : await mountsBelow(path);
    if (mounted !== undefined) throw refuse(`${mounted} is a mount point: unmount it first`);
  }
}

export const finishStep: Step = {
  name: 'finish',
  title: "Deleting dockerd's images, containers and swarm",
  async run(migration) {
    await finishObjects(migration.move);
    for (const path of pathsToDelete(migration)) await rm(path, { recursive: true, force: true });
  },
};
