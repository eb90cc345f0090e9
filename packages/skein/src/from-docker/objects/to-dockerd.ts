/** The steps from Skein back to dockerd, with the objects as Skein has them by then. */

import { createWriteStream } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { isDeepStrictEqual } from 'node:util';
import { SkeinError } from '../../base/index.ts';
import { makeDirectoryDurably, renameDurably, unfinishedSuffix } from '../../base/state/index.ts';
import { inOrder } from './container-request.ts';
import { depart, removeHolders } from './departure.ts';
import { isPresent } from './directories.ts';
import { refusal } from './engine.ts';
import { imageName, loadFromFile, nameImages, returnTag, saveForDockerd, unnamedImage } from './images.ts';
import { type Image, type Network, readInventory, readNetworks, type Volume, volumeShape } from './inventory.ts';
import { ObjectJournal } from './journal.ts';
import { type Move, noteRefusal, noteSuccess, type Transfer, toDockerd, toSkein } from './move.ts';
import { createNetwork, gatewayName, userNetworks } from './networks.ts';
import { movePlugins } from './plugins.ts';
import { restoreContainers, returningContainers } from './returning-containers.ts';
import { dockerVolumes, dropLink, isEmpty, isOfPlugin, placesOf, returnVolume, skeinVolumes } from './volumes.ts';

/** @returns whether Skein may have networks or containers of this move. */
export function needsSkeinToLeave(move: Move): boolean {
  const journal = ObjectJournal.open(move.directory);
  return journal.hasReached('creating') && !journal.hasReached('left');
}

/** Saves the images that dockerd lacks to files. Then stops, saves and removes standalone containers and local networks. */
export async function leaveSkein(move: Move): Promise<void> {
  const transfer = toDockerd(move);
  const { from, moved, journal } = transfer;
  if (!journal.hasReached('saved')) {
    await returnTag(toSkein(move, journal));
    // This takes longest and may fill the disk, so it is done while the containers run.
    await saveToFiles(transfer, (await readInventory(from, { sizes: false })).images);
    await depart(transfer);
    await saveToFiles(transfer, imagesOf(transfer));
    journal.reach('saved');
  }
  for (const { Id } of inOrder(moved.inventory?.containers ?? []).reverse())
    await from.remove(`/containers/${Id}`, { force: true });
  // Tasks may still use the others.
  const networks = userNetworks(moved.inventory?.networks ?? []).filter(
    (each) => !each.ConfigOnly && each.Name !== gatewayName,
  );
  for (const { Id } of networks) await from.remove(`/networks/${Id}`);
  journal.reach('left');
}

function imagesOf({ moved }: Transfer): Image[] {
  return [...(moved.inventory?.images ?? []), ...moved.commits.ids().map(unnamedImage)];
}

const archiveOf = ({ directory }: Move, id: string): string => join(directory, 'images', `${id.replace(':', '-')}.tar`);

async function saveToFiles(transfer: Transfer, images: readonly Image[]): Promise<void> {
  const { moved, journal } = transfer;
  const original = new Map(Object.entries(journal.record.toSkein.images).map(([old, id]) => [id, old]));
  makeDirectoryDurably(join(transfer.directory, 'images'));
  for (const image of images) {
    const known = original.get(image.Id);
    const path = archiveOf(transfer, image.Id);
    if (known !== undefined) moved.images[image.Id] = known;
    if (known !== undefined || isPresent(path)) continue;
    transfer.progress(`saving image ${imageName(image)}`);
    try {
      const archive = await saveForDockerd(transfer, image);
      await pipeline(archive, createWriteStream(path + unfinishedSuffix, { mode: 0o600, flush: true }));
      renameDurably(path + unfinishedSuffix, path);
    } finally {
      await rm(path + unfinishedSuffix, { force: true });
    }
  }
  journal.save();
}

/** Returns the volumes that dockerd knows. It takes labels only when it creates a volume, so new ones wait for `restoreObjects`. */
export async function returnVolumes(move: Move): Promise<void> {
  const journal = ObjectJournal.open(move.directory);
  const { inventory } = journal.record.toSkein;
  if (inventory === undefined) return;
  const old = dockerVolumes(move, inventory.volumes);
  const root = join(move.skeinRoot, 'volumes');
  if (!isPresent(root) && old.some(({ Name }) => placesOf(move, Name).isLinked))
    throw new SkeinError(
      'FailedPrecondition',
      `${root} is missing, and the volumes were moved there: mount or restore it`,
    );
  const earlier = journal.record.returnedVolumes ?? [];
  const added = skeinVolumes(move).filter(({ Name }) => !earlier.some((each) => each.Name === Name));
  const returnedVolumes = [...earlier, ...added];
  journal.save({ returnedVolumes });
  if (returnedVolumes.length > 0) move.progress(`moving ${returnedVolumes.length} volumes back`);
  for (const volume of returnedVolumes)
    if (isPresent(placesOf(move, volume.Name).docker)) await returnVolume(move, volume);
  for (const { Name } of old) await dropLink(move, Name);
  await movePlugins(move.skeinRoot, move.dockerRoot, move.progress);
}

/**
 * Gives dockerd the new volumes, images, networks and containers that Skein had.
 * @param options.images false once they have arrived, because the user may remove or rename them from then on.
 */
export async function restoreObjects(move: Move, { images = true } = {}): Promise<void> {
  const transfer = toDockerd(move);
  const { to, journal } = transfer;
  await returnTag(transfer);
  for (const volume of journal.record.returnedVolumes ?? []) await restoreVolume(move, volume);
  if (journal.hasReached('saved')) {
    if (images) await loadFromFiles(transfer);
    await restoreNetworks(transfer);
  }
  await restoreContainers(transfer);
  await removeHolders(to);
  await removeVolumes(transfer);
}

async function restoreVolume(move: Move, volume: Volume): Promise<void> {
  const { Name, Driver, Labels, Options } = volume;
  const body = { Name, Driver, Labels, DriverOpts: Options };
  if (isOfPlugin(volume))
    return await move.dockerd.post('/volumes/create', { body }).then(
      () => returnVolume(move, volume),
      (error: unknown) => move.warn(`dockerd refuses volume ${Name}: ${refusal(error)}`),
    );
  await move.dockerd.post('/volumes/create', { body });
  // For a volume that exists, the answer to that request lacks labels and options.
  const shown = await move.dockerd.get(`/volumes/${Name}`, volumeShape);
  if (!isDeepStrictEqual([shown.Labels, shown.Options], [Labels, Options]))
    move.warn(
      `dockerd shows the labels and options of its earlier volume named ${Name}, not those that it had in Skein`,
    );
  await returnVolume(move, volume);
}

async function loadFromFiles(transfer: Transfer): Promise<void> {
  const images = imagesOf(transfer);
  for (const image of images) {
    const path = archiveOf(transfer, image.Id);
    await loadFromFile(transfer, image, path);
    await rm(path, { force: true });
  }
  await nameImages(transfer, images);
}

async function restoreNetworks(transfer: Transfer): Promise<void> {
  const { to, moved, journal } = transfer;
  const wanted = userNetworks(moved.inventory?.networks ?? []).filter(({ Name }) => Name !== gatewayName);
  const { inventory, networks: successors } = journal.record.toSkein;
  const isOriginal = (id: string): boolean => inventory?.networks.some(({ Id }) => Id === id) ?? false;
  const isNew = ({ Name, Id }: Network): boolean => successors.idOf(Name) !== Id;
  const isOutdated = (name: string): boolean => {
    const current = wanted.find(({ Name }) => Name === name);
    return current ? isNew(current) : name !== gatewayName && successors.has(name);
  };
  for (const { Name, Id } of userNetworks(await readNetworks(to)).reverse()) {
    if (!isOriginal(Id) || !isOutdated(Name)) continue;
    await to
      .remove(`/networks/${Id}`)
      .catch((error: unknown) => transfer.warn(`dockerd could not remove network ${Name}: ${refusal(error)}`));
  }
  const present = await readNetworks(to);
  for (const network of wanted.filter(({ Name }) => !moved.networks.idOf(Name))) {
    const known = present.find(({ Name }) => Name === network.Name);
    if (known && !isNew(network)) continue;
    transfer.progress(`creating network ${network.Name}`);
    try {
      // An interrupted attempt or the user may have created it.
      const id = known && !isOriginal(known.Id) ? known.Id : await createNetwork(to, network);
      moved.networks.set(network.Name, { state: 'done', id });
      noteSuccess(transfer, 'network', network.Name);
    } catch (error) {
      moved.networks.set(network.Name, { state: 'refused' });
      noteRefusal(transfer, 'network', network.Name, refusal(error));
    }
  }
}

/** Removes dockerd's records of the volumes that were removed under Skein. It never removes data. */
async function removeVolumes(transfer: Transfer): Promise<void> {
  const { to, journal } = transfer;
  if (!journal.hasReached('volumes moved') || journal.record.returnedVolumes === undefined) return;
  const returned = new Set(journal.record.returnedVolumes.map(({ Name }) => Name));
  for (const { Name } of journal.record.toSkein.inventory?.volumes ?? []) {
    if (returned.has(Name) || !isEmpty(placesOf(transfer, Name).dockerData)) continue;
    await to
      .remove(`/volumes/${Name}`)
      .catch((error: unknown) => transfer.warn(`dockerd keeps the empty volume ${Name}: ${refusal(error)}`));
  }
}

/** Removes the directory of the move. If a container is missing in dockerd, it is renamed instead, to keep its settings and log. */
export async function closeRecord(move: Move): Promise<void> {
  if (!isPresent(move.directory)) return;
  const transfer = toDockerd(move);
  const missing = returningContainers(transfer).filter(({ Id }) => !transfer.moved.containers.idOf(Id));
  const kept = `${move.directory}-${Date.now()}`;
  renameDurably(move.directory, kept);
  if (missing.length === 0) await rm(kept, { recursive: true });
  else move.progress(`the settings and logs of ${missing.map(({ Name }) => Name).join(', ')} are in ${kept}`);
}
