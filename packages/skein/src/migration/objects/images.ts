/** Carries images and their names from one engine to the other. */
import type { Readable } from 'node:stream';
import { text as readText } from 'node:stream/consumers';
import * as z from 'zod';
import { errorText, SkeinError } from '../../common/index.ts';
import type { Engine } from './engine.ts';
import { type Image, imageShape, infoShape } from './inventory.ts';
import type { Passage } from './move.ts';

/** Images in one archive share their layers, but an interrupted archive begins again. */
const imagesPerArchive = 20;

export const shortId = (id: string): string => id.replace('sha256:', '').slice(0, 12);
export const imageName = ({ Id, RepoTags, RepoDigests }: Image): string => RepoTags[0] ?? RepoDigests[0] ?? shortId(Id);
export const unnamedImage = (Id: string): Image => ({ Id, RepoTags: [], RepoDigests: [], Size: 0 });
export const findImage = (engine: Engine, name: string): Promise<Image | undefined> =>
  engine.find(`/images/${name}/json`, imageShape);

export async function saveImages(engine: Engine, images: readonly Image[]): Promise<Readable> {
  return (await engine.call('GET', '/images/get', { query: { names: images.map(({ Id }) => Id) } })).body;
}

const loadLine = z.object({ stream: z.string().default(''), error: z.string().optional() });

/** @param archive of images without names. @returns the ID of the first one. */
export async function loadImages(engine: Engine, archive: Readable): Promise<string> {
  try {
    const reply = await engine.call('POST', '/images/load', { query: { quiet: true }, stream: archive });
    const lines = (await readText(reply.body)).split('\n').filter((line) => line.trim() !== '');
    const messages = lines.map((line) => loadLine.parse(JSON.parse(line)));
    const failure = messages.find(({ error }) => error !== undefined)?.error;
    const id = /sha256:[0-9a-f]{64}/.exec(messages.map(({ stream }) => stream).join(''))?.[0];
    if (failure !== undefined || id === undefined)
      throw new SkeinError('Unknown', failure ?? `${engine.name} found no image in the archive`);
    return id;
  } finally {
    archive.destroy();
  }
}

/** Streams the images that have not arrived yet. @param keepIds whether `save` keeps their IDs. */
export async function streamImages(passage: Passage, images: readonly Image[], keepIds: boolean): Promise<void> {
  const { move, to, leg, record } = passage;
  const missing: Image[] = [];
  for (const image of images) {
    const present = await findImage(to, leg.images[image.Id] ?? image.Id);
    if (present) leg.images[image.Id] = present.Id;
    else missing.push(image);
  }
  const size = keepIds ? imagesPerArchive : 1;
  // Images of one repository are the most likely to share layers.
  missing.sort((a, b) => imageName(a).localeCompare(imageName(b)));
  for (let done = 0; done < missing.length; done += size) {
    const batch = missing.slice(done, done + size);
    move.progress(`copying images (${done} of ${missing.length} done): ${batch.map(imageName).join(', ')}`);
    await streamArchive(passage, batch);
    record.save();
  }
  record.save();
}

async function streamArchive(passage: Passage, images: readonly Image[]): Promise<void> {
  const { from, to, leg } = passage;
  const [first] = images;
  if (first === undefined) return;
  try {
    const id = await loadImages(to, await saveImages(from, images));
    for (const { Id } of images) leg.images[Id] = images.length === 1 ? id : Id;
  } catch (error) {
    if (error instanceof SkeinError && error.code === 'Unavailable' && images.length === 1) throw error;
    // One by one, the error names the image that causes it.
    if (images.length > 1) for (const image of images) await streamArchive(passage, [image]);
    else if (await findImage(from, first.Id)) {
      const remedy = `If the image is damaged, remove it with "docker rmi ${shortId(first.Id)}"`;
      throw new SkeinError('Unknown', `cannot copy image ${imageName(first)}: ${errorText(error)}. ${remedy}`, {
        cause: error,
      });
    }
  }
}

async function tagImage(engine: Engine, id: string, name: string): Promise<void> {
  const colon = name.lastIndexOf(':');
  await engine.send('POST', `/images/${id}/tag`, { query: { repo: name.slice(0, colon), tag: name.slice(colon + 1) } });
}

/** Gives the images that have arrived their tags, and in Skein their digests. dockerd takes digests only from registries. */
export async function nameImages({ to, leg }: Passage, images: readonly Image[]): Promise<void> {
  for (const { Id, RepoTags, RepoDigests } of images) {
    const id = leg.images[Id];
    const present = id === undefined ? undefined : await findImage(to, id);
    if (present === undefined) continue;
    // containerd's image store lists names with a digest among the tags.
    const tags = RepoTags.filter((tag) => !tag.includes('@') && !present.RepoTags.includes(tag));
    for (const tag of tags) await tagImage(to, present.Id, tag);
    const Digests = RepoDigests.filter((digest) => !present.RepoDigests.includes(digest));
    if (to.name === 'skeind' && Digests.length > 0)
      await to.send('POST', `/skein/images/${present.Id}/digests`, { body: { Digests } });
  }
}

/**
 * A container shows the name by which it was created, and tools pull updates by that name. If the name means another image by
 * now, it is lent to this one while `create` runs. That is not done in a swarm, where a task could start with it.
 * @param create gets `name` if possible, and otherwise `id`.
 */
export async function withImageName<T>(
  passage: Passage,
  { id, name }: { id: string; name: string },
  create: (image: string) => Promise<T>,
): Promise<T> {
  const { to, leg, record } = passage;
  const owner = await findImage(to, name);
  if (owner?.Id === id) return await create(name);
  const full = /:[^/]*$/.test(name) ? name : `${name}:latest`;
  const tag = owner?.RepoTags.find((each) => full === each || full.endsWith(`/${each}`));
  if (!owner || tag === undefined || (await to.get('/info', infoShape)).Swarm.LocalNodeState !== 'inactive')
    return await create(id);
  leg.borrowedTag = { tag, image: owner.Id };
  record.save();
  try {
    await tagImage(to, id, tag);
    return await create(name);
  } finally {
    await returnTag(passage);
  }
}

/** Ends what `withImageName` has begun, also after a crash. */
export async function returnTag({ to, leg, record }: Passage): Promise<void> {
  if (leg.borrowedTag === undefined) return;
  await tagImage(to, leg.borrowedTag.image, leg.borrowedTag.tag);
  leg.borrowedTag = undefined;
  record.save();
}
