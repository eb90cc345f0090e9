/** The steps from dockerd to Skein. */

import { rm } from 'node:fs/promises';
import { SkeinError } from '../../base/index.ts';
import { keyOf } from '../gaps.ts';
import { createContainer, startSuccessors } from './arrival.ts';
import { checkNames } from './check-names.ts';
import { inOrder } from './container-request.ts';
import { depart } from './departure.ts';
import { copiedSuffix, isPresent } from './directories.ts';
import { refusal } from './engine.ts';
import { nameImages, returnTag, streamChanges, streamImages } from './images.ts';
import { type Inventory, readInventory, readNetworks } from './inventory.ts';
import { type Move, noteRefusal, noteSuccess, type Transfer, toSkein } from './move.ts';
import { createNetwork, userNetworks } from './networks.ts';
import { movePlugins } from './plugins.ts';
import { dockerVolumes, isOfPlugin, moveVolume, placesOf, recordPluginVolume } from './volumes.ts';

/** Copies all images while their containers run. @throws SkeinError Conflict if Skein has objects of the same names. */
export async function copyImages(move: Move): Promise<void> {
  const transfer = toSkein(move);
  const inventory = await readInventory(move.dockerd, { sizes: false });
  const [conflict] = checkNames(move, inventory, await readInventory(move.skeind, { sizes: false }));
  if (conflict) throw new SkeinError('Conflict', conflict.text);
  await streamImages(transfer, inventory.images, !inventory.usesContainerdStore);
  await nameImages(transfer, inventory.images);
}

/** Stops the standalone containers for good, and copies their changed files and any image that is new. */
export async function stopContainers(move: Move): Promise<void> {
  const transfer = toSkein(move);
  const inventory = await depart(transfer);
  await streamChanges(transfer, inventory);
  await nameImages(transfer, inventory.images);
}

export function departed({ moved, directory }: Transfer): Inventory {
  if (moved.inventory) return moved.inventory;
  throw new SkeinError(
    'FailedPrecondition',
    `the list of dockerd's objects is missing in ${directory}: restore it from a backup`,
  );
}

/** @throws SkeinError FailedPrecondition if the list of dockerd's objects is lost. */
export function requireRecord(move: Move): void {
  departed(toSkein(move));
}

/** Forgets interrupted creations once the move to Skein has ended. From then on, a container of such a name may be the user's. */
export function settleRecord(move: Move): void {
  const { moved, journal } = toSkein(move);
  for (const [id, { state }] of moved.containers) if (state === 'creating') moved.containers.delete(id);
  journal.save();
}

export async function moveVolumes(move: Move): Promise<void> {
  const transfer = toSkein(move);
  if (transfer.journal.hasReached('volumes moved')) return;
  const volumes = dockerVolumes(move, departed(transfer).volumes);
  if (volumes.length > 0) move.progress(`moving ${volumes.length} volumes`);
  for (const volume of volumes) await moveVolume(move, volume);
  await movePlugins(move.dockerRoot, move.skeinRoot, move.progress);
  for (const volume of departed(transfer).volumes.filter(isOfPlugin)) recordPluginVolume(move, volume);
  transfer.journal.reach('volumes moved');
}

/**
 * Creates the local networks and the standalone containers. dockerd's bridges must be gone.
 * @param abandoned the keys of those that the user does without.
 */
export async function createObjects(move: Move, abandoned: readonly string[] = []): Promise<void> {
  const transfer = toSkein(move);
  const { moved, journal, to } = transfer;
  const { networks, containers } = departed(transfer);
  journal.reach('creating');
  await returnTag(transfer);
  const present = await readNetworks(to);
  for (const network of userNetworks(networks).filter(({ Name }) => !moved.networks.has(Name))) {
    if (abandoned.includes(keyOf('network', network.Name))) continue;
    move.progress(`creating network ${network.Name}`);
    try {
      const known = present.find(({ Name }) => Name === network.Name);
      moved.networks.set(network.Name, { state: 'done', id: known?.Id ?? (await createNetwork(to, network)) });
      noteSuccess(transfer, 'network', network.Name);
    } catch (error) {
      noteRefusal(transfer, 'network', network.Name, refusal(error));
    }
  }
  for (const container of inOrder(containers)) {
    if (abandoned.includes(keyOf('container', container.Name))) continue;
    const image = moved.commits.idOf(container.Id) ?? container.Image;
    await createContainer(transfer, container, moved.images[image] ?? image, containers);
  }
}

/** Starts the standalone containers that were running. Those on overlay networks need a manager. */
export async function startContainers(move: Move): Promise<void> {
  const transfer = toSkein(move);
  await startSuccessors(transfer, departed(transfer).containers);
}

/** Deletes dockerd's copies of volumes, and the record. The links stay, so that old paths keep working. */
export async function finishObjects(move: Move): Promise<void> {
  for (const { Name } of dockerVolumes(move, [])) {
    const { dockerData, skeinData, isLinked } = placesOf(move, Name);
    if (isLinked && isPresent(skeinData)) await rm(dockerData + copiedSuffix, { recursive: true, force: true });
  }
  await rm(move.directory, { recursive: true, force: true });
}
