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
import { type Move, noteRefusal, type Passage, reach, there } from './move.ts';
import { createNetwork, userNetworks } from './networks.ts';
import { dockerVolumes, moveVolume, placesOf } from './volumes.ts';

/** Copies all images while their containers run. @throws SkeinError Conflict if Skein has objects of the same names. */
export async function copyImages(move: Move): Promise<void> {
  const passage = there(move);
  const inventory = await readInventory(move.dockerd, { sizes: false });
  const [conflict] = checkNames(move, inventory, await readInventory(move.skeind, { sizes: false }));
  if (conflict) throw new SkeinError('Conflict', conflict.text);
  await streamImages(passage, inventory.images, !inventory.usesContainerdStore);
  await nameImages(passage, inventory.images);
}

/** Stops the standalone containers for good, and copies their changed files and any image that is new. */
export async function stopContainers(move: Move): Promise<void> {
  const passage = there(move);
  const inventory = await depart(passage);
  await streamChanges(passage, inventory);
  await nameImages(passage, inventory.images);
}

export function departed({ leg, move }: Passage): Inventory {
  if (leg.inventory) return leg.inventory;
  throw new SkeinError(
    'FailedPrecondition',
    `the list of dockerd's objects is missing in ${move.directory}: restore it from a backup`,
  );
}

/** @throws SkeinError FailedPrecondition if nothing says any more what dockerd had. */
export function requireRecord(move: Move): void {
  departed(there(move));
}

/** Once the way there has ended, no container in Skein is the leftover of an interrupted attempt. Its user may have created it. */
export function settleRecord(move: Move): void {
  const { leg, record } = there(move);
  for (const [id, successor] of Object.entries(leg.containers)) if (successor === '') delete leg.containers[id];
  record.save();
}

export async function moveVolumes(move: Move): Promise<void> {
  const passage = there(move);
  if (passage.record.reached.includes('volumes moved')) return;
  const volumes = dockerVolumes(move, departed(passage).volumes);
  if (volumes.length > 0) move.progress(`moving ${volumes.length} volumes`);
  for (const volume of volumes) await moveVolume(move, volume);
  reach(passage.record, 'volumes moved');
}

/**
 * Creates the local networks and the standalone containers. dockerd's bridges must be gone.
 * @param abandoned the keys of those that the user does without.
 */
export async function createObjects(move: Move, abandoned: readonly string[] = []): Promise<void> {
  const passage = there(move);
  const { leg, record, to } = passage;
  const { networks, containers } = departed(passage);
  reach(record, 'creating');
  await returnTag(passage);
  const present = await readNetworks(to);
  for (const network of userNetworks(networks).filter(({ Name }) => leg.networks[Name] === undefined)) {
    if (abandoned.includes(keyOf('network', network.Name))) continue;
    move.progress(`creating network ${network.Name}`);
    try {
      const known = present.find(({ Name }) => Name === network.Name);
      leg.networks[network.Name] = known?.Id ?? (await createNetwork(to, network));
      noteRefusal(passage, 'network', network.Name);
    } catch (error) {
      noteRefusal(passage, 'network', network.Name, refusal(error));
    }
  }
  for (const container of inOrder(containers)) {
    if (abandoned.includes(keyOf('container', container.Name))) continue;
    const image = leg.commits[container.Id] || container.Image;
    await createContainer(passage, container, leg.images[image] ?? image, containers);
  }
}

/** Starts the standalone containers that were running. Those on overlay networks need a manager. */
export async function startContainers(move: Move): Promise<void> {
  const passage = there(move);
  await startSuccessors(passage, departed(passage).containers);
}

/** Deletes dockerd's copies of volumes, and the record. The links stay, so that old paths keep working. */
export async function finishObjects(move: Move): Promise<void> {
  for (const { Name } of dockerVolumes(move, [])) {
    const { dockerData, skeinData, isLinked } = placesOf(move, Name);
    if (isLinked && isPresent(skeinData)) await rm(dockerData + copiedSuffix, { recursive: true, force: true });
  }
  await rm(move.directory, { recursive: true, force: true });
}
