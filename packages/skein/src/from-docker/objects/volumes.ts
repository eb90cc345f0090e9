/**
 * Moves volumes between the data roots, without either engine. Only `volumes/NAME/_data` moves: dockerd keeps its records, and
 * gets a link in that place. Skein's directory has a hidden name while it is incomplete.
 */

import { mkdirSync, statSync, symlinkSync } from 'node:fs';
import { rm, rmdir } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { z } from 'zod';
import { identityShape, type VolumeIdentity } from '../../base/containers/volume-identity.ts';
import { SkeinError } from '../../base/index.ts';
import {
  json,
  makeDirectoryDurably,
  namesIn,
  readStored,
  removeDirectory,
  removeDurably,
  renameDurably,
  writeDurablySync,
} from '../../base/state/index.ts';
import { ownerShape, recordOfPlugin } from '../../runtime/container/index.ts';
import {
  completeCopy,
  copiedSuffix,
  isPresent,
  linkTarget,
  moveDirectory,
  partialSuffix,
  requireUnmounted,
} from './directories.ts';
import { type Volume, volumeShape } from './inventory.ts';
import type { Move } from './move.ts';

type Roots = Pick<Move, 'dockerRoot' | 'skeinRoot'>;

const hiddenPrefix = '.moving-';
const recordFile = 'volume.json';
/** Beside the data while dockerd has it, because the managers expect this identity when the node returns. dockerd removes both. */
const identityFile = 'skein-identity.json';

const recordShape = volumeShape.omit({ Name: true }).extend({ Plugin: ownerShape.optional() });

function identityIn(path: string): VolumeIdentity | undefined {
  const remedy = 'remove it, and choose the copy with "skein volume assign" if its tasks wait';
  return readStored(path, json(z.object({ Identity: identityShape.optional() })), remedy)?.Identity;
}

export function placesOf({ dockerRoot, skeinRoot }: Roots, name: string) {
  const docker = resolve(dockerRoot, 'volumes', name);
  const skein = resolve(skeinRoot, 'volumes', name);
  const hidden = resolve(skeinRoot, 'volumes', hiddenPrefix + name);
  const data = (directory: string): string => join(directory, '_data');
  const isLinked = linkTarget(data(docker)) === data(skein);
  /** Whether dockerd has the volume's data, and not just the link to it. */
  const isAtDockerd = isPresent(data(docker)) && !isLinked;
  return {
    docker,
    skein,
    hidden,
    dockerData: data(docker),
    skeinData: data(skein),
    hiddenData: data(hidden),
    isLinked,
    isAtDockerd,
  };
}

/** The data of such a volume is elsewhere, and is mounted while containers use it. */
export const isElsewhere = (volume: Volume): boolean => isOfPlugin(volume) || Object.keys(volume.Options).length > 0;
export const isOfPlugin = ({ Driver }: Volume): boolean => Driver !== 'local';

/** @param known from dockerd's API. @returns the local ones, with those that tasks have created since, and without removed ones. */
export function dockerVolumes(roots: Roots, known: readonly Volume[]): Volume[] {
  const byName = new Map(known.filter((volume) => !isOfPlugin(volume)).map((volume) => [volume.Name, volume]));
  return namesIn(join(roots.dockerRoot, 'volumes')).flatMap((Name) => {
    const volume = byName.get(Name);
    if (volume) return [volume];
    if (!isDirectory(join(roots.dockerRoot, 'volumes', Name))) return [];
    const { docker, hidden, skein, dockerData } = placesOf(roots, Name);
    // A volume with options that a task has created is created again by the task.
    if (isPresent(join(docker, 'opts.json'))) return [];
    return [dockerData, hidden, skein].some(isPresent) ? [volumeShape.parse({ Name })] : [];
  });
}

export function requireNoNamesake(roots: Roots, volume: Volume): void {
  const { skein, isAtDockerd } = placesOf(roots, volume.Name);
  if (isAtDockerd && isPresent(skein) && !isElsewhere(volume))
    throw new SkeinError(
      'Conflict',
      `both engines have a volume named ${volume.Name}: remove one, or move ${skein} away`,
    );
}

export async function moveVolume(move: Move, volume: Volume): Promise<void> {
  const { Name, CreatedAt, Labels, Options } = volume;
  const { docker, skein, hidden, dockerData, skeinData, hiddenData, isLinked } = placesOf(move, Name);
  if (isLinked) return;
  requireNoNamesake(move, volume);
  if (!isPresent(skein)) {
    makeDirectoryDurably(join(move.skeinRoot, 'volumes'));
    makeDirectoryDurably(hidden, 0o755);
    const Identity = identityIn(join(docker, identityFile));
    const record = { CreatedAt, Labels, Options: isElsewhere(volume) ? Options : null, Identity };
    writeDurablySync(join(hidden, recordFile), JSON.stringify(record));
    const copying = () => move.progress(`copying volume ${Name} to another file system`);
    if (!isElsewhere(volume)) await moveDirectory(dockerData, hiddenData, copying);
    if (!isPresent(hiddenData)) mkdirSync(hiddenData, { mode: 0o755 });
    renameDurably(hidden, skein);
  }
  removeDurably(join(docker, identityFile));
  if (!isElsewhere(volume)) symlinkSync(skeinData, dockerData);
}

/** Only the labels and options move. Skein may have listed the volume already, without them. */
export function recordPluginVolume(roots: Roots, { Name, Driver, Scope, CreatedAt, Labels, Options }: Volume): void {
  const { skein, hidden, hiddenData } = placesOf(roots, Name);
  const owner = { Name: Driver, Scope: Scope === 'global' ? Scope : 'local', Options } as const;
  const record = JSON.stringify({ CreatedAt, Labels, ...recordOfPlugin(owner) });
  const isListed = isPresent(skein);
  if (!isListed) makeDirectoryDurably(hiddenData, 0o755);
  writeDurablySync(join(isListed ? skein : hidden, recordFile), record);
  if (!isListed) renameDurably(hidden, skein);
}

/** @returns Skein's volumes, also those that are on their way. @throws DamagedState */
export function skeinVolumes(roots: Roots): Volume[] {
  const root = join(roots.skeinRoot, 'volumes');
  return namesIn(root).flatMap((entry) => {
    const Name = entry.startsWith(hiddenPrefix) ? entry.slice(hiddenPrefix.length) : entry;
    if (Name.startsWith('.') || !isDirectory(join(root, entry))) return [];
    const remedy = 'write {} to it, which keeps the data but not the labels and driver options';
    const record = readStored(join(root, entry, recordFile), json(recordShape), remedy);
    const owner = record?.Plugin && { Driver: record.Plugin.Name, Options: record.Plugin.Options };
    return [volumeShape.parse({ ...record, ...owner, Name })];
  });
}

/** Gives a volume of Skein to dockerd, where no container may run with it. */
export async function returnVolume(move: Move, volume: Volume): Promise<void> {
  const { docker, skein, hidden, dockerData, skeinData, hiddenData, isLinked, isAtDockerd } = placesOf(
    move,
    volume.Name,
  );
  if (isOfPlugin(volume)) {
    await requireUnmounted(skeinData);
    return await removeDirectory(skein, [recordFile]);
  }
  const optionsFile = join(docker, 'opts.json');
  if (isPresent(skein)) {
    // dockerd's directory for a volume with options is only a mount point.
    if (isAtDockerd && !isElsewhere(volume) && !isEmpty(dockerData))
      return move.warn(`dockerd has another volume named ${volume.Name}, so Skein's stays in ${skein}`);
    await requireUnmounted(skeinData);
    if (isAtDockerd && !isElsewhere(volume)) await rmdir(dockerData);
    renameDurably(skein, hidden);
  }
  if (!isPresent(hidden)) return;
  const Identity = identityIn(join(hidden, recordFile));
  // dockerd may write to a stale copy, so that it becomes another one.
  if (Identity && !Identity.successor) writeDurablySync(join(docker, identityFile), JSON.stringify({ Identity }));
  completeCopy(dockerData, hiddenData);
  if (isLinked) await rm(dockerData);
  if (isElsewhere(volume)) {
    const { type: MountType, o: MountOpts, device: MountDevice } = volume.Options;
    writeDurablySync(optionsFile, JSON.stringify({ MountType, MountOpts, MountDevice }));
    if (isPresent(dockerData) && isEmpty(hiddenData)) await rmdir(hiddenData);
  } else if (isPresent(hiddenData)) await rm(optionsFile, { force: true });
  const copying = () => move.progress(`copying volume ${volume.Name} to another file system`);
  // Files below a mount point are not the volume's data. If both engines have some, Skein's stay where they are.
  if (isElsewhere(volume) && isPresent(dockerData) && isPresent(hiddenData)) return renameDurably(hidden, skein);
  await moveDirectory(hiddenData, dockerData, copying);
  if (!isPresent(dockerData)) return;
  // The current data is back, so earlier copies are of no use.
  for (const path of [dockerData + copiedSuffix, dockerData + partialSuffix, hidden])
    await rm(path, { recursive: true, force: true });
}

/** Replaces the link of a volume that was removed under Skein: with dockerd's own copy if there is one. */
export async function dropLink(move: Move, name: string): Promise<void> {
  const { dockerData, skein, hidden, isLinked, isAtDockerd } = placesOf(move, name);
  if (isAtDockerd || isPresent(skein) || isPresent(hidden)) return;
  if (isLinked) await rm(dockerData);
  if (isPresent(dockerData + copiedSuffix)) renameDurably(dockerData + copiedSuffix, dockerData);
  else mkdirSync(dockerData, { mode: 0o755 });
}

const isDirectory = (path: string): boolean => statSync(path, { throwIfNoEntry: false })?.isDirectory() ?? false;
export const isEmpty = (path: string): boolean =>
  isPresent(path) && linkTarget(path) === undefined && namesIn(path).length === 0;
