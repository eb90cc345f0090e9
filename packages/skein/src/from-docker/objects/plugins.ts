/** Moves the managed volume plugins between the data roots, without either engine. Both keep them in the same layout. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import * as z from 'zod';
import { signalProcess } from '../../base/host/processes.ts';
import { SkeinError, waitUntil } from '../../base/index.ts';
import { json, makeDirectoryDurably, namesIn, readStored, writeDurablySync } from '../../base/state/index.ts';
import { kindRefusal, mountsBelow, unmount } from '../../runtime/container/index.ts';
import { processesOf } from '../host/processes.ts';
import { copiedSuffix, isPresent, moveDirectory } from './directories.ts';
import { pluginShape } from './inventory.ts';

const remedy = 'remove its directory';
const stopMs = 30_000;

/** @returns the IDs of the volume plugins, also of one whose copy to another file system is done. */
export function pluginsIn(root: string): string[] {
  const directory = join(root, 'plugins');
  return namesIn(directory).flatMap((name) => {
    const id = name.replace(copiedSuffix, '');
    if (!/^[0-9a-f]{64}$/.test(id)) return [];
    const record = readStored(join(directory, name, 'config.json'), json(z.object({ plugin: pluginShape })), remedy);
    return record && !kindRefusal(record.plugin.Config.Interface.Types) ? id : [];
  });
}

/** Safe to repeat. */
export async function movePlugins(fromRoot: string, toRoot: string, progress: (text: string) => void): Promise<void> {
  const ids = pluginsIn(fromRoot);
  if (ids.length === 0) return;
  progress('moving the volume plugins');
  // They outlive a daemon that was killed, and one with live-restore.
  for (const pid of processesOf(ids)) signalProcess(pid, 'SIGTERM');
  if (!(await waitUntil(() => processesOf(ids).length === 0, stopMs)))
    throw new SkeinError('FailedPrecondition', `plugins still run: end processes ${processesOf(ids).join(', ')}`);
  for (const place of await mountsBelow(join(fromRoot, 'plugins'))) await unmount(place);
  makeDirectoryDurably(join(toRoot, 'plugins'));
  for (const id of ids) {
    const [from, to] = [join(fromRoot, 'plugins', id), join(toRoot, 'plugins', id)];
    if (isPresent(from)) nameRoot(join(from, 'config.json'), join(to, 'rootfs'));
    await moveDirectory(from, to, () => progress('copying a plugin to another file system'));
    if (isPresent(to)) await rm(from + copiedSuffix, { recursive: true, force: true });
  }
}

/** Without this member, dockerd takes the host's root for the plugin's, and renames a directory such as /mnt. */
function nameRoot(path: string, Rootfs: string): void {
  writeDurablySync(path, JSON.stringify({ ...readStored(path, json(z.looseObject({})), remedy), Rootfs }));
}
