/** The volumes of a container: created with it, filled from its image, and removed with it if they have no name. */
import { execFile } from 'node:child_process';
import { opendir } from 'node:fs/promises';
import { promisify } from 'node:util';
import { ifCode } from '../../../base/index.ts';
import type { Context } from '../context.ts';
import { openStoppedRoot } from '../files/container-root.ts';
import type { RootDirectory } from '../files/root-directory.ts';
import type { ContainerRecord } from '../state.ts';
import type { ContainerMount } from './requested.ts';
import { anonymousLabel } from './volume-store.ts';

const run = promisify(execFile);

/**
 * Copies the directory $2 into the volume $1. Another container may have mounted the volume and create links in it, so links
 * in the volume are not followed (mount(8) nosymfollow, Linux 5.10). The script runs in its own mount namespace, so its
 * mount ends with it.
 */
const copyScript = 'mount --bind "$1" "$1" && mount -o remount,bind,nosymfollow "$1" && cp -a "$2/." "$1"';

/** Creates the container's volumes, after its root file system. Safe to repeat. */
export async function prepareVolumes(context: Context, record: ContainerRecord): Promise<void> {
  const mounts = record.mounts.filter(({ Type }) => Type === 'volume');
  if (mounts.length === 0) return;
  await using root = await openStoppedRoot(context, record.id, { writable: false });
  try {
    for (const mount of mounts) await prepareVolume(context, record.id, mount, root);
  } finally {
    await context.volumes.release(record.id);
  }
}

async function prepareVolume(
  { volumes }: Context,
  containerId: string,
  { Source: name = '', Target, VolumeOptions = {}, anonymous }: ContainerMount,
  root: RootDirectory,
): Promise<void> {
  const { Labels = {}, DriverConfig, NoCopy, Subpath } = VolumeOptions;
  const { Mountpoint } = await volumes.create({
    name,
    driver: DriverConfig?.Name ?? '',
    labels: anonymous ? { ...Labels, [anonymousLabel]: '' } : Labels,
    options: DriverConfig?.Options ?? {},
  });
  if (NoCopy || Subpath) return;
  await volumes.hold(name, containerId);
  if (await isEmpty(Mountpoint)) await copyFrom(root, Target, Mountpoint);
}

async function isEmpty(path: string): Promise<boolean> {
  await using directory = await opendir(path);
  return (await directory.read()) === null;
}

async function copyFrom(root: RootDirectory, target: string, path: string): Promise<void> {
  const found = await root.directory(target).catch(ifCode('NotFound'));
  if (found === undefined) return;
  await using source = found;
  const script = ['sh', '-c', copyScript, 'sh', path, `/proc/${process.pid}/fd/${source.fd}`];
  await run('unshare', ['--mount', '--propagation', 'private', ...script]);
}

/** Removes the container's anonymous volumes that no other container uses (`--volumes-from`). Safe to repeat. */
export async function removeAnonymousVolumes({ volumes, logger }: Context, record: ContainerRecord): Promise<void> {
  for (const name of record.anonymousVolumes) {
    await volumes.discard(name, record.id).catch((error: unknown) => {
      logger.warn({ err: error, volume: name }, 'could not remove an anonymous volume');
    });
  }
}
