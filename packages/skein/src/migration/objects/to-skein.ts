/** The steps from dockerd to Skein. */
import { rm } from 'node:fs/promises';
import { SkeinError } from '../../common/index.ts';
import { createContainer, findNamed, startSuccessors } from './arrival.ts';
import { inOrder } from './container-request.ts';
import { depart } from './departure.ts';
import { copiedSuffix, isPresent } from './directories.ts';
import { refusal } from './engine.ts';
import { nameImages, returnTag, streamChanges, streamImages } from './images.ts';
import { type Inventory, readInventory, readNetworks } from './inventory.ts';
import { type Move, type Passage, reach, there } from './move.ts';
import { createNetwork, subnetsOf, userNetworks } from './networks.ts';
import { dockerVolumes, moveVolume, placesOf, requireNoNamesake } from './volumes.ts';

/** Copies all images while their containers run. @throws SkeinError Conflict if Skein has objects of the same names. */
export async function copyImages(move: Move): Promise<void> {
  const passage = there(move);
  const inventory = await readInventory(move.dockerd, { sizes: false });
  await requireFreeNames(passage, inventory);
  await streamImages(passage, inventory.images, !inventory.usesContainerdStore);
  await nameImages(passage, inventory.images);
}

async function requireFreeNames(passage: Passage, { volumes, containers, networks }: Inventory): Promise<void> {
  const conflict = (what: string) =>
    new SkeinError('Conflict', `both engines have a ${what}: remove it from one of them`);
  for (const volume of volumes) requireNoNamesake(passage.move, volume);
  for (const { Name } of containers) if (await findNamed(passage, Name)) throw conflict(`container named ${Name}`);
  const present = await readNetworks(passage.to);
  for (const network of userNetworks(networks))
    if (present.some((each) => each.Name === network.Name && subnetsOf(each) !== subnetsOf(network)))
      throw conflict(`network named ${network.Name}, with different subnets`);
}

/** Stops the standalone containers for good, and copies their changed files and any image that is new. */
export async function stopContainers(move: Move): Promise<void> {
  const passage = there(move);
  const inventory = await depart(passage);
  await streamChanges(passage, inventory);
  await nameImages(passage, inventory.images);
}

function departed({ leg, move }: Passage): Inventory {
  if (leg.inventory) return leg.inventory;
  throw new SkeinError('FailedPrecondition', `the list of dockerd's objects is missing in ${move.directory}`);
}

export async function moveVolumes(move: Move): Promise<void> {
  const passage = there(move);
  if (passage.record.reached.includes('volumes moved')) return;
  const volumes = dockerVolumes(move, departed(passage).volumes);
  if (volumes.length > 0) move.progress(`moving ${volumes.length} volumes`);
  for (const volume of volumes) await moveVolume(move, volume);
  reach(passage.record, 'volumes moved');
}

/** Creates the local networks and the standalone containers. dockerd's bridges must be gone. */
export async function createObjects(move: Move): Promise<void> {
  const passage = there(move);
  const { leg, record, to } = passage;
  const { networks, containers } = departed(passage);
  reach(record, 'creating');
  await returnTag(passage);
  const present = await readNetworks(to);
  for (const network of userNetworks(networks).filter(({ Name }) => leg.networks[Name] === undefined)) {
    move.progress(`creating network ${network.Name}`);
    try {
      const known = present.find(({ Name }) => Name === network.Name);
      leg.networks[network.Name] = known?.Id ?? (await createNetwork(to, network));
      record.save();
    } catch (error) {
      move.warn(`skeind could not create network ${network.Name}: ${refusal(error)}`);
    }
  }
  for (const container of inOrder(containers)) {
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
