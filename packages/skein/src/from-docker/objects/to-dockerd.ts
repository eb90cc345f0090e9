/** The steps from Skein back to dockerd, with the objects as Skein has them by then. */
import { createWriteStream } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { isDeepStrictEqual } from 'node:util';
import { SkeinError } from '../../base/index.ts';
import { makeDirectoryDurably, renameDurably, unfinishedSuffix } from '../../base/state/index.ts';
import { createContainer, findNamed, startSuccessors } from './arrival.ts';
import { dependenciesOf, fingerprint, inOrder } from './container-request.ts';
import { depart, findContainer, removeHolders, restartsItself, setRestartPolicy } from './departure.ts';
import { isPresent } from './directories.ts';
import { refusal, unlessMissing } from './engine.ts';
import { imageName, loadFromFile, nameImages, returnTag, saveForDockerd, shortId, unnamedImage } from './images.ts';
import {
  type Container,
  type Image,
  type Network,
  readInventory,
  readNetworks,
  type Volume,
  volumeShape,
} from './inventory.ts';
import { deliverLog } from './logs.ts';
import { back, type Move, noteRefusal, openRecord, type Passage, reach } from './move.ts';
import { createNetwork, gatewayName, predefinedNetworks, userNetworks } from './networks.ts';
import { dockerVolumes, dropLink, isEmpty, placesOf, returnVolume, skeinVolumes } from './volumes.ts';

/** @returns whether Skein may have networks or containers of this move. */
export function needsSkeinToLeave(move: Move): boolean {
  const { reached } = openRecord(move);
  return reached.includes('creating') && !reached.includes('left');
}

/** Saves the images that dockerd lacks to files. Then stops, saves and removes standalone containers and local networks. */
export async function leaveSkein(move: Move): Promise<void> {
  const passage = back(move);
  const { from, leg, record } = passage;
  if (!record.reached.includes('saved')) {
    await returnTag({ ...passage, to: from, leg: record.there });
    // This takes longest and may fill the disk, so it is done while the containers run.
    await saveToFiles(passage, (await readInventory(from, { sizes: false })).images);
    await depart(passage);
    await saveToFiles(passage, imagesOf(passage));
    reach(record, 'saved');
  }
  for (const { Id } of inOrder(leg.inventory?.containers ?? []).reverse())
    await from.remove(`/containers/${Id}`, { force: true });
  // Tasks may still use the others.
  const networks = userNetworks(leg.inventory?.networks ?? []).filter(
    (each) => !each.ConfigOnly && each.Name !== gatewayName,
  );
  for (const { Id } of networks) await from.remove(`/networks/${Id}`);
  reach(record, 'left');
}

function imagesOf({ leg }: Passage): Image[] {
  const commits = Object.values(leg.commits).filter((id) => id !== '');
  return [...(leg.inventory?.images ?? []), ...commits.map(unnamedImage)];
}

const archiveOf = ({ directory }: Move, id: string): string => join(directory, 'images', `${id.replace(':', '-')}.tar`);

async function saveToFiles(passage: Passage, images: readonly Image[]): Promise<void> {
  const { move, leg, record } = passage;
  const original = new Map(Object.entries(record.there.images).map(([old, id]) => [id, old]));
  makeDirectoryDurably(join(move.directory, 'images'));
  for (const image of images) {
    const known = original.get(image.Id);
    const path = archiveOf(move, image.Id);
    if (known !== undefined) leg.images[image.Id] = known;
    if (known !== undefined || isPresent(path)) continue;
    move.progress(`saving image ${imageName(image)}`);
    try {
      const archive = await saveForDockerd(passage, image);
      await pipeline(archive, createWriteStream(path + unfinishedSuffix, { mode: 0o600, flush: true }));
      renameDurably(path + unfinishedSuffix, path);
    } finally {
      await rm(path + unfinishedSuffix, { force: true });
    }
  }
  record.save();
}

/** Returns the volumes that dockerd knows. It takes labels only when it creates a volume, so new ones wait for `restoreObjects`. */
export async function returnVolumes(move: Move): Promise<void> {
  const record = openRecord(move);
  if (record.there.inventory === undefined) return;
  const old = dockerVolumes(move, record.there.inventory.volumes);
  const root = join(move.skeinRoot, 'volumes');
  if (!isPresent(root) && old.some(({ Name }) => placesOf(move, Name).isLinked))
    throw new SkeinError(
      'FailedPrecondition',
      `${root} is missing, and the volumes were moved there: mount or restore it`,
    );
  const known = new Set(record.returnedVolumes?.map(({ Name }) => Name));
  const added = skeinVolumes(move).filter(({ Name }) => !known.has(Name));
  record.returnedVolumes = [...(record.returnedVolumes ?? []), ...added];
  record.save();
  if (record.returnedVolumes.length > 0) move.progress(`moving ${record.returnedVolumes.length} volumes back`);
  for (const volume of record.returnedVolumes)
    if (isPresent(placesOf(move, volume.Name).docker)) await returnVolume(move, volume);
  for (const { Name } of old) await dropLink(move, Name);
}

/**
 * Gives dockerd the new volumes, images, networks and containers that Skein had.
 * @param options.images false once they have arrived, because the user may remove or rename them from then on.
 */
export async function restoreObjects(move: Move, { images = true } = {}): Promise<void> {
  const passage = back(move);
  const { to, record } = passage;
  await returnTag(passage);
  for (const volume of record.returnedVolumes ?? []) await restoreVolume(move, volume);
  if (record.reached.includes('saved')) {
    if (images) await loadFromFiles(passage);
    await restoreNetworks(passage);
  }
  await restoreContainers(passage);
  await removeHolders(to);
  await removeVolumes(passage);
}

async function restoreVolume(move: Move, volume: Volume): Promise<void> {
  const { Name, Labels, Options } = volume;
  const body = { Name, Labels, DriverOpts: Options };
  await move.dockerd.send('POST', '/volumes/create', { body });
  // For a volume that exists, the answer to that request lacks labels and options.
  const shown = await move.dockerd.get(`/volumes/${Name}`, volumeShape);
  if (!isDeepStrictEqual([shown.Labels, shown.Options], [Labels, Options]))
    move.warn(
      `dockerd shows the labels and options of its earlier volume named ${Name}, not those that it had in Skein`,
    );
  await returnVolume(move, volume);
}

async function loadFromFiles(passage: Passage): Promise<void> {
  const images = imagesOf(passage);
  for (const image of images) {
    const path = archiveOf(passage.move, image.Id);
    await loadFromFile(passage, image, path);
    await rm(path, { force: true });
  }
  await nameImages(passage, images);
}

async function restoreNetworks(passage: Passage): Promise<void> {
  const { move, to, leg, record } = passage;
  const wanted = userNetworks(leg.inventory?.networks ?? []).filter(({ Name }) => Name !== gatewayName);
  const isOriginal = (id: string): boolean => record.there.inventory?.networks.some(({ Id }) => Id === id) ?? false;
  const isNew = ({ Name, Id }: Network): boolean => record.there.networks[Name] !== Id;
  const isOutdated = (name: string): boolean => {
    const successor = wanted.find(({ Name }) => Name === name);
    return successor ? isNew(successor) : name !== gatewayName && Object.hasOwn(record.there.networks, name);
  };
  for (const { Name, Id } of userNetworks(await readNetworks(to)).reverse()) {
    if (!isOriginal(Id) || !isOutdated(Name)) continue;
    await to
      .remove(`/networks/${Id}`)
      .catch((error: unknown) => move.warn(`dockerd could not remove network ${Name}: ${refusal(error)}`));
  }
  const present = await readNetworks(to);
  for (const network of wanted.filter(({ Name }) => !leg.networks[Name])) {
    const known = present.find(({ Name }) => Name === network.Name);
    if (known && !isNew(network)) continue;
    move.progress(`creating network ${network.Name}`);
    try {
      // An interrupted attempt or the user may have created it.
      leg.networks[network.Name] = known && !isOriginal(known.Id) ? known.Id : await createNetwork(to, network);
      noteRefusal(passage, 'network', network.Name);
    } catch (error) {
      leg.networks[network.Name] = '';
      noteRefusal(passage, 'network', network.Name, refusal(error));
    }
  }
}

/** @returns the containers that dockerd must have: Skein's, and its own that never got there. */
export function returningContainers({ leg, record }: Passage): Container[] {
  const { inventory, containers: successors } = record.there;
  const old = inventory?.containers ?? [];
  if (!record.reached.includes('saved')) return old;
  // A successor that was never complete is dropped. One that has never started still has to start.
  const ofSkein = (leg.inventory?.containers ?? []).flatMap((container) => {
    if (!container.State.Running && old.some(({ Id, Name }) => successors[Id] === '' && Name === container.Name))
      return [];
    const before = old.find(({ Id }) => successors[Id] === container.Id && !record.there.started.includes(Id));
    return [before?.State.Running ? { ...container, State: before.State } : container];
  });
  return [...old.filter(({ Id, Name }) => !successors[Id] && !ofSkein.some((each) => each.Name === Name)), ...ofSkein];
}

const formerName = (name: string, id: string): string => `${name}-before-skein-${shortId(id)}`;

/** dockerd's own container is used again if nothing about it has changed. Otherwise a new one replaces it. */
async function restoreContainers(passage: Passage): Promise<void> {
  const { move, to, leg, record } = passage;
  const old = record.there.inventory?.containers ?? [];
  const containers = inOrder(returningContainers(passage));
  const isOld = (id: string | undefined): boolean => old.some(({ Id }) => Id === id);
  for (const container of containers.filter(({ Id }) => leg.containers[Id] === undefined)) {
    const id = isOld(container.Id) ? container.Id : unchangedOriginal(passage, container);
    const keepsOthers = dependenciesOf(container, containers).every(({ Id }) => isOld(leg.containers[Id]));
    if (id === undefined || !keepsOthers || !(await findContainer(to, id))) continue;
    if (id !== container.Id) await deliverLog(passage, container.Id, id);
    leg.containers[container.Id] = id;
    record.save();
  }
  const replaced = old.filter(({ Id }) => !Object.values(leg.containers).includes(Id));
  for (const { Id, Name } of replaced) {
    if ((await findNamed(passage, Name))?.Id !== Id) continue;
    await to.send('POST', `/containers/${Id}/rename`, { query: { name: formerName(Name, Id) } });
  }
  for (const container of containers) await createInDockerd(passage, container, containers);
  // The old containers stay if one of the new ones is missing.
  if (!containers.every(({ Id }) => leg.containers[Id])) return;
  for (const { Id, Name } of inOrder(replaced).reverse()) {
    if (record.there.containers[Id]) await to.remove(`/containers/${Id}`);
    else if (await findContainer(to, Id))
      move.warn(`container ${Name} never moved, and another has its name now: it stays as ${formerName(Name, Id)}`);
  }
}

async function createInDockerd(passage: Passage, container: Container, all: readonly Container[]): Promise<void> {
  const { leg, record } = passage;
  const image = leg.commits[container.Id] || record.there.commits[container.Id] || container.Image;
  await createContainer(passage, container, leg.images[image] ?? image, all);
}

/** @returns the ID in dockerd of a container that has kept its files, settings and networks under Skein. */
function unchangedOriginal({ leg, record }: Passage, container: Container): string | undefined {
  const { inventory, containers, fingerprints } = record.there;
  const original = inventory?.containers.find(({ Id }) => containers[Id] === container.Id);
  if (!original || leg.commits[container.Id] || fingerprints[original.Id] !== fingerprint(container)) return undefined;
  // dockerd's container refers to its networks by ID. Those of the swarm have the same ID in both engines.
  const isRecreated = Object.entries(container.NetworkSettings.Networks).some(([name, { NetworkID }]) => {
    if (Object.hasOwn(leg.networks, name)) return true;
    const isLocal = predefinedNetworks.includes(name) || Object.hasOwn(record.there.networks, name);
    return !isLocal && NetworkID !== '' && NetworkID !== original.NetworkSettings.Networks[name]?.NetworkID;
  });
  return isRecreated ? undefined : original.Id;
}

/** Removes dockerd's records of the volumes that were removed under Skein. It never removes data. */
async function removeVolumes({ move, to, record }: Passage): Promise<void> {
  if (!record.reached.includes('volumes moved') || record.returnedVolumes === undefined) return;
  const returned = new Set(record.returnedVolumes.map(({ Name }) => Name));
  for (const { Name } of record.there.inventory?.volumes ?? []) {
    if (returned.has(Name) || !isEmpty(placesOf(move, Name).dockerData)) continue;
    await to
      .remove(`/volumes/${Name}`)
      .catch((error: unknown) => move.warn(`dockerd keeps the empty volume ${Name}: ${refusal(error)}`));
  }
}

/** Gives the containers their restart policies, and starts those that were running. */
export async function restartContainers(move: Move): Promise<void> {
  const passage = back(move);
  const { to, leg } = passage;
  const containers = inOrder(returningContainers(passage));
  // A dockerd that starts removes the containers with `--rm`, also those that have never run.
  for (const container of containers.filter(
    ({ Id, HostConfig }) => HostConfig.AutoRemove && !leg.started.includes(Id),
  )) {
    const id = leg.containers[container.Id];
    if (id && !(await findContainer(to, id))) leg.containers[container.Id] = '';
    await createInDockerd(passage, container, containers);
  }
  for (const { Id, HostConfig } of containers.filter(restartsItself)) {
    const id = leg.containers[Id];
    if (id) await setRestartPolicy(to, id, HostConfig.RestartPolicy).catch(unlessMissing);
  }
  await startSuccessors(passage, containers);
}

/** Removes the record. It gets another name instead if it has all that is left of a container. */
export async function closeRecord(move: Move): Promise<void> {
  if (!isPresent(move.directory)) return;
  const passage = back(move);
  const missing = returningContainers(passage).filter(({ Id }) => !passage.leg.containers[Id]);
  const kept = `${move.directory}-${Date.now()}`;
  renameDurably(move.directory, kept);
  if (missing.length === 0) await rm(kept, { recursive: true });
  else move.progress(`the settings and logs of ${missing.map(({ Name }) => Name).join(', ')} are in ${kept}`);
}
