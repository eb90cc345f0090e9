/** Carries images and their names from one engine to the other. */

import { createReadStream, existsSync } from 'node:fs';
import type { Readable } from 'node:stream';
import * as z from 'zod';
import { errorText, SkeinError } from '../../base/index.ts';
import { parseImageConfig } from '../../runtime/container/index.ts';
import type { Engine } from './engine.ts';
import { archiveOfTop, loadImages, saveImages } from './image-archives.ts';
import { readTopLayer } from './image-files.ts';
import { digestsOf, mergedStep, recoverImage } from './incomplete-images.ts';
import { type Image, type Inventory, imageShape, infoShape } from './inventory.ts';
import type { Transfer } from './move.ts';

/** Images in one archive share their layers, but an interrupted archive begins again. */
const imagesPerArchive = 20;

export const shortId = (id: string): string => id.replace('sha256:', '').slice(0, 12);
export const imageName = ({ Id, RepoTags, RepoDigests }: Image): string => RepoTags[0] ?? RepoDigests[0] ?? shortId(Id);
export const unnamedImage = (Id: string): Image => ({ Id, RepoTags: [], RepoDigests: [], Size: 0 });
export const findImage = (engine: Engine, name: string): Promise<Image | undefined> =>
  engine.find(`/images/${name}/json`, imageShape);

/** Streams the images that have not arrived yet. @param keepIds whether `save` keeps their IDs. */
export async function streamImages(transfer: Transfer, images: readonly Image[], keepIds: boolean): Promise<void> {
  const { journal } = transfer;
  const missing: Image[] = [];
  for (const image of images) if (!(await hasArrived(transfer, image.Id))) missing.push(image);
  const size = keepIds ? imagesPerArchive : 1;
  // Images of one repository are the most likely to share layers.
  missing.sort((a, b) => imageName(a).localeCompare(imageName(b)));
  for (let done = 0; done < missing.length; done += size) {
    const batch = missing.slice(done, done + size);
    transfer.progress(`copying images (${done} of ${missing.length} done): ${batch.map(imageName).join(', ')}`);
    await streamArchive(transfer, batch, keepIds);
    journal.save();
  }
  journal.save();
}

/** Asks the engine, and corrects the journal. */
async function hasArrived({ to, moved }: Transfer, id: string): Promise<boolean> {
  const present = await findImage(to, moved.images[id] ?? id);
  if (present) moved.images[id] = present.Id;
  else delete moved.images[id];
  return present !== undefined;
}

async function streamArchive(transfer: Transfer, images: readonly Image[], keepIds: boolean): Promise<void> {
  const { from, to, moved } = transfer;
  const [first] = images;
  if (first === undefined) return;
  const copy = async () =>
    await loadImages(
      to,
      await saveImages(
        from,
        images.map(({ Id }) => Id),
      ),
    );
  // containerd's image store leaves out what it lacks, or names it.
  const recover = (error: unknown): Promise<string> =>
    !keepIds && /is missing|not found/.test(errorText(error))
      ? recoverImage(transfer, first, imageName(first))
      : Promise.reject(error);
  try {
    const id = await copy().catch(recover);
    for (const { Id } of images) moved.images[Id] = images.length === 1 ? id : Id;
  } catch (error) {
    if (error instanceof SkeinError && error.code === 'Unavailable' && images.length === 1) throw error;
    // One by one, the error names the image that causes it.
    if (images.length > 1) for (const image of images) await streamArchive(transfer, [image], keepIds);
    else if (await findImage(from, first.Id)) {
      const remedy = `If the image is damaged, remove its containers, and then run "docker rmi -f ${shortId(first.Id)}"`;
      throw new SkeinError('Unknown', `cannot copy image ${imageName(first)}: ${errorText(error)}. ${remedy}`, {
        cause: error,
      });
    }
  }
}

/** @returns the images with the changed files of the containers that have left, and the images below them. */
function commitsOf({ moved }: Transfer): { id: string; base: string; container: string }[] {
  return (moved.inventory?.containers ?? []).flatMap(({ Id, Image: base, Name: container }) => {
    const id = moved.commits.idOf(Id);
    return id ? [{ id, base, container }] : [];
  });
}

/** Copies what has changed since `streamImages`. The containers are stopped now, so only their changed files travel. */
export async function streamChanges(transfer: Transfer, { images, usesContainerdStore }: Inventory): Promise<void> {
  const { to, moved, journal } = transfer;
  const commits = commitsOf(transfer);
  const others = images.filter(({ Id }) => !commits.some(({ id }) => id === Id));
  await streamImages(transfer, others, !usesContainerdStore);
  for (const { id, base, container } of commits) {
    if (await hasArrived(transfer, id)) continue;
    const archive = await archiveOfChanges(transfer, id, base);
    if (archive) {
      transfer.progress(`copying the changed files of container ${container}`);
      moved.images[id] = await loadImages(to, archive);
      journal.save();
    } else await streamImages(transfer, [unnamedImage(id)], !usesContainerdStore);
    if (moved.images[id] === undefined)
      throw new SkeinError(
        'NotFound',
        `image ${shortId(id)} with the changed files of container ${container} was removed: start the container, and repeat the command`,
      );
  }
}

/** @returns undefined if the whole image has to be copied. */
async function archiveOfChanges(
  { dockerRoot, to, moved }: Transfer,
  id: string,
  base: string,
): Promise<Readable | undefined> {
  const arrived = moved.images[base];
  const top = arrived === undefined ? undefined : await readTopLayer(dockerRoot, id);
  if (arrived === undefined || top === undefined) return undefined;
  const config = parseImageConfig(top.config);
  const layers = config.rootfs.diff_ids;
  if (!(await isMerged(to, arrived))) return archiveOfTop(top.config, layers.length, top.archive);
  const step = config.history?.at(-1) ?? {};
  if (step.empty_layer) return undefined;
  const below = await to.get(
    `/images/${arrived}/json`,
    z.object({ RootFS: z.object({ Layers: z.array(z.string()) }) }),
  );
  const diff_ids = [...below.RootFS.Layers, ...layers.slice(-1)];
  const rebased = { ...config, rootfs: { ...config.rootfs, diff_ids }, history: [mergedStep, step] };
  return archiveOfTop(Buffer.from(JSON.stringify(rebased)), diff_ids.length, top.archive);
}

async function isMerged(engine: Engine, id: string): Promise<boolean> {
  const steps = await engine.get(`/images/${id}/history`, z.array(z.object({ Comment: z.string().nullish() })));
  return steps.some(({ Comment }) => Comment === mergedStep.comment);
}

/** @returns Skein's archive of an image. That of a container's changed files lacks the layers that dockerd has by then. */
export async function saveForDockerd(transfer: Transfer, { Id }: Image): Promise<Readable> {
  const { from, moved } = transfer;
  const base = commitsOf(transfer).find(({ id }) => id === Id)?.base;
  const travels = moved.inventory?.images.some((image) => image.Id === base);
  const isShared = base !== undefined && travels && !(await isMerged(from, base));
  return await saveImages(from, [Id], isShared ? base : undefined);
}

/** Loads an image from the file that it was saved to, unless dockerd has it. */
export async function loadFromFile(transfer: Transfer, image: Image, path: string): Promise<void> {
  const { to, moved, journal } = transfer;
  if (await hasArrived(transfer, image.Id)) return journal.save();
  if (!existsSync(path))
    throw new SkeinError(
      'NotFound',
      `dockerd no longer has image ${imageName(image)}: start skeind, run "skein -H ${transfer.from.client.host.text} save -o ${path} ${image.Id}", stop skeind, and repeat the command`,
    );
  transfer.progress(`loading image ${imageName(image)}`);
  moved.images[image.Id] = await loadImages(to, createReadStream(path));
  journal.save();
}

async function tagImage(engine: Engine, id: string, name: string): Promise<void> {
  const colon = name.lastIndexOf(':');
  const query = { repo: name.slice(0, colon), tag: name.slice(colon + 1), migrated: engine.name === 'skeind' };
  await engine.post(`/images/${id}/tag`, { query });
}

/**
 * Gives the images their tags, and in Skein their digests. dockerd takes digests only from registries.
 * @throws SkeinError NotFound if one has not arrived.
 */
export async function nameImages({ from, to, moved }: Transfer, images: readonly Image[]): Promise<void> {
  for (const image of images) {
    const { Id, RepoTags } = image;
    const id = moved.images[Id];
    // Its user has removed it since it was listed.
    if (id === undefined) continue;
    const present = await findImage(to, id);
    if (present === undefined)
      throw new SkeinError('NotFound', `image ${imageName(image)} has not arrived in ${to.name}: repeat the command`);
    // containerd's image store lists names with a digest among the tags. No engine takes an ID as a tag.
    const tags = RepoTags.filter((tag) => !/@|^sha256:/.test(tag) && !present.RepoTags.includes(tag));
    for (const tag of tags) await tagImage(to, present.Id, tag);
    if (to.name !== 'skeind') continue;
    const Digests = (await digestsOf(from, image)).filter((digest) => !present.RepoDigests.includes(digest));
    if (Digests.length > 0) await to.post(`/skein/images/${present.Id}/digests`, { body: { Digests } });
  }
}

/**
 * A container shows the name by which it was created, and tools pull updates by that name. If the name means another image by
 * now, it is lent to this one while `create` runs. That is not done in a swarm, where a task could start with it.
 * @param create gets `name` if possible, and otherwise `id`.
 */
export async function withImageName<T>(
  transfer: Transfer,
  { id, name }: { id: string; name: string },
  create: (image: string) => Promise<T>,
): Promise<T> {
  const { to, moved, journal } = transfer;
  const owner = await findImage(to, name);
  if (owner?.Id === id) return await create(name);
  const full = /:[^/]*$/.test(name) ? name : `${name}:latest`;
  const tag = owner?.RepoTags.find((each) => full === each || full.endsWith(`/${each}`));
  if (!owner || tag === undefined || (await to.get('/info', infoShape)).Swarm.LocalNodeState !== 'inactive')
    return await create(id);
  moved.borrowedTag = { tag, image: owner.Id };
  journal.save();
  try {
    await tagImage(to, id, tag);
    return await create(name);
  } finally {
    await returnTag(transfer);
  }
}

/** Ends what `withImageName` has begun, also after a crash. */
export async function returnTag({ to, moved, journal }: Transfer): Promise<void> {
  if (moved.borrowedTag === undefined) return;
  await tagImage(to, moved.borrowedTag.image, moved.borrowedTag.tag);
  moved.borrowedTag = undefined;
  journal.save();
}
