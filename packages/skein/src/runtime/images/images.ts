/** The images of this host: lists, inspects, tags and removes them by Docker's rules. */
import type { Readable } from 'node:stream';
import { type EventBus, invalid, loadExisting, SkeinError, shortId } from '../../base/index.ts';
import { nowText } from '../../base/time/timestamps.ts';
import { type Containerd, unlessNotFound } from '../containerd/client.ts';
import type { Image } from '../containerd/gen/images_pb.js';
import { RepositoryClient } from '../registry/client.ts';
import { checkLogin } from '../registry/login.ts';
import { chainIds, type Descriptor, type ImageConfig, parseImageConfig } from '../registry/manifest.ts';
import {
  defaultTag,
  familiarName,
  familiarReference,
  fullReference,
  parseReference,
  type Reference,
  repositoryName,
  withDefaultTag,
} from '../registry/references.ts';
import { resolveReference } from '../registry/resolve.ts';
import type { RegistrySettings } from '../registry/settings.ts';
import type { RegistryAuth } from '../registry/types.ts';
import { BuildStores } from './build-store.ts';
import { readDocument } from './content.ts';
import { historyOf, inspectOf, summaryOf, usageOf } from './documents.ts';
import { ContainerdImageExchange } from './exchange.ts';
import { matchesFilters, withReferences } from './filters.ts';
import { importImage } from './import.ts';
import { LayerTurns } from './layer-turns.ts';
import { loadImages } from './load.ts';
import { openMirror } from './mirror.ts';
import { isIdAsName, requireUnambiguous } from './names.ts';
import { isPlatform, type Platform, parsePlatform, platformText, suitsPlatform } from './platform.ts';
import { type PortableImage, portableImage } from './portable.ts';
import { type PullHost, pullImage } from './pull.ts';
import { pushImage } from './push.ts';
import { lastTagLabel, migratedLabel, parentLabel, putRecord, recordImageId } from './record.ts';
import { saveImages } from './save.ts';
import { SharedPulls } from './shared-pulls.ts';
import { chainSizes } from './sizes.ts';
import { SpareImageStore } from './spare.ts';
import type { StoredImage } from './stored-image.ts';
import type { BuildStore, Filters, ImageInspect, ImageMirror, ImageSummary, Images, PullProgress } from './types.ts';

/** @returns the containers that use an image, and whether they are running. */
export type ImageUsers = (imageId: string) => { id: string; running: boolean }[];

const idPrefix = /^(?:sha256:)?([0-9a-f]{1,64})$/;

export class ImageStore implements Images {
  readonly exchange: ContainerdImageExchange;
  readonly spare: SpareImageStore;
  readonly #buildStores: BuildStores;
  readonly #containerd: Containerd;
  readonly #pulls: PullHost;
  readonly #events: EventBus;
  readonly #usersOf: ImageUsers;
  readonly #registries: () => RegistrySettings;
  /** The image that was read last: the tasks of a service share it. */
  #recent: { readonly id: string; readonly config: ImageConfig; readonly topLayer: string } | undefined;

  constructor(containerd: Containerd, events: EventBus, usersOf: ImageUsers, registries: () => RegistrySettings) {
    this.#pulls = { containerd, turns: new LayerTurns(), shared: new SharedPulls(containerd) };
    this.exchange = new ContainerdImageExchange(containerd, this.#pulls.shared);
    this.spare = new SpareImageStore({
      containerd,
      registries,
      records: () => this.#records(),
      isUsed: (id) => usersOf(id).length > 0,
      remove: (id) => this.remove(id, { force: true, noPrune: false, unlessUsed: true }),
    });
    this.#buildStores = new BuildStores(containerd, () => this.#records());
    this.#registries = registries;
    this.#containerd = containerd;
    this.#events = events;
    this.#usersOf = usersOf;
  }

  /** @param id or a reference. @param labels by default the image's. */
  async #publish(action: string, id: string, name: string, labels?: Readonly<Record<string, string>>): Promise<void> {
    const attributes = { ...(labels ?? (await this.#labelsOf(id))), name };
    this.#events.publish({ type: 'image', action, actor: { id, attributes }, scope: 'local' });
  }

  /** An image that is gone or damaged has none, and still has events. */
  async #labelsOf(image: string): Promise<Readonly<Record<string, string>>> {
    const found = await this.#lookUp(image)
      .then((id) => this.get(id))
      .catch(() => undefined);
    return found?.config.config?.Labels ?? {};
  }

  async #records(): Promise<Image[]> {
    const { images } = await this.#containerd.images.list({});
    return images.filter((image) => recordImageId(image) !== '' && !isIdAsName(image.name));
  }

  /** @returns the image ID for a tag, digest, ID or ID prefix. @throws SkeinError NotFound `No such image: X:latest`. */
  async find(text: string): Promise<string> {
    const id = await this.#lookUp(text);
    return (await this.spare.claim(id)) ? id : await this.find(text);
  }

  /** Unlike `find`, it does not count as a use of the image. */
  async #lookUp(text: string): Promise<string> {
    const records = await this.#records();
    const prefix = idPrefix.exec(text)?.[1];
    const reference = tryParse(text);
    const matches = new Set(
      records.map(recordImageId).filter((id) => prefix !== undefined && id.startsWith(`sha256:${prefix}`)),
    );
    const isId = text.startsWith('sha256:') && matches.size > 0;
    if (reference && !isId) {
      const full = fullReference(withDefaultTag(reference));
      const byDigest = reference.digest && `${repositoryName(reference)}@${reference.digest}`;
      const named = records.find(({ name }) => name === full || name === byDigest);
      if (named) return recordImageId(named);
    }
    const [match] = matches;
    if (match !== undefined && matches.size === 1) return match;
    const shown = reference ? familiarReference(withDefaultTag(reference)) : text;
    throw new SkeinError('NotFound', `No such image: ${shown}`);
  }

  /** @returns the config and top layer of an image, for creating a container. */
  async get(id: string): Promise<{ config: ImageConfig; topLayer: string }> {
    const known = this.#recent;
    if (known?.id === id) return known;
    const config = parseImageConfig(await readDocument(this.#containerd, id));
    this.#recent = { id, config, topLayer: chainIds(config.rootfs.diff_ids).at(-1) ?? '' };
    return this.#recent;
  }

  async requirePlatform(reference: string, platform: string): Promise<void> {
    const wanted = parsePlatform(platform);
    const { config } = await this.get(await this.find(reference));
    if (suitsPlatform(config, wanted)) return;
    throw new SkeinError(
      'NotFound',
      `image with reference ${reference} was found but its platform (${platformText(config)}) does not match the specified platform (${platformText(wanted)})`,
    );
  }

  async #load(id: string, records: readonly Image[]): Promise<StoredImage> {
    const own = records.filter((record) => recordImageId(record) === id);
    const config = parseImageConfig(await readDocument(this.#containerd, id));
    const chain = chainIds(config.rootfs.diff_ids);
    const names = own.filter(({ name }) => name !== id).map(({ name }) => parseReference(name));
    const [first] = own;
    if (!first?.target) throw new SkeinError('NotFound', `No such image: ${id}`);
    return {
      id,
      config,
      tags: names
        .filter((name) => name.digest === undefined)
        .map(familiarReference)
        .sort(),
      digests: names
        .filter((name) => name.digest !== undefined)
        .map(familiarReference)
        .sort(),
      chain,
      layerSizes: await chainSizes(this.#containerd, chain),
      parent: records.find(({ name }) => own.some(({ labels }) => labels[parentLabel] === name))?.name,
      lastTagTime: own.find(({ name }) => name === id)?.labels[lastTagLabel] ?? '',
      target: first.target,
    };
  }

  async list({ reference = [], ...filters }: Filters): Promise<ImageSummary[]> {
    const chosen: StoredImage[] = [];
    for (const image of await withReferences(await this.#all(), reference))
      if (await matchesFilters(image, filters, (text) => this.#created(text))) chosen.push(image);
    chosen.sort((a, b) => (b.config.created ?? '').localeCompare(a.config.created ?? ''));
    return chosen.map(summaryOf);
  }

  async usage(): Promise<{ images: ImageSummary[]; layersSize: number }> {
    return usageOf(await this.#all());
  }

  async #all(): Promise<StoredImage[]> {
    const records = await this.#records();
    return await loadExisting(new Set(records.map(recordImageId)), (id) => this.#load(id, records));
  }

  async count(): Promise<number> {
    return new Set((await this.#records()).map(recordImageId)).size;
  }

  async #created(reference: string): Promise<string> {
    return (await this.get(await this.find(reference))).config.created ?? '';
  }

  async inspect(reference: string): Promise<ImageInspect> {
    const id = await this.#lookUp(reference);
    return inspectOf(await this.#load(id, await this.#records()));
  }

  async history(reference: string): Promise<Record<string, unknown>[]> {
    const id = await this.#lookUp(reference);
    return historyOf(await this.#load(id, await this.#records()));
  }

  async tag(source: string, target: string, { isMigrated = false } = {}): Promise<void> {
    const id = await this.find(source);
    const reference = parseReference(target);
    if (reference.digest !== undefined) {
      throw invalid('refusing to create a tag with a digest reference');
    }
    requireUnambiguous(reference);
    await this.#setTag(id, withDefaultTag(reference), isMigrated);
    await this.#publish('tag', id, familiarReference(withDefaultTag(reference)));
  }

  async addDigests(image: string, digests: readonly string[]): Promise<void> {
    const id = await this.find(image);
    const names = digests.map((text) => {
      const reference = parseReference(text);
      if (reference.digest !== undefined) return `${repositoryName(reference)}@${reference.digest}`;
      throw invalid(`${text} has no digest: use the form repository@sha256:…`);
    });
    for (const name of names) await this.#addName(id, name);
  }

  async #setTag(id: string, reference: Reference, isMigrated = false): Promise<void> {
    const target = await this.#addName(id, fullReference(reference), isMigrated ? { [migratedLabel]: 'true' } : {});
    await putRecord(this.#containerd, id, id, target, { [lastTagLabel]: nowText() });
  }

  /** @returns the image's manifest. */
  async #addName(id: string, name: string, labels: Record<string, string> = {}): Promise<Descriptor> {
    const record = (await this.#records()).find((each) => each.name === id);
    if (!record?.target) throw new SkeinError('NotFound', `No such image: ${id}`);
    const { mediaType, digest, size } = record.target;
    const target = { mediaType, digest, size: Number(size) };
    await putRecord(this.#containerd, name, id, target, labels);
    return target;
  }

  async *load(
    archive: Readable,
    { platform, signal }: { platform?: string; signal?: AbortSignal },
  ): AsyncGenerator<{ stream: string }> {
    const wanted = platform ? parsePlatform(platform) : undefined;
    yield* loadImages(this.#containerd, archive, (id, name) => this.#publish('load', id, name), {
      ...(wanted && { platform: wanted }),
      ...(signal && { signal }),
    });
  }

  async save(names: readonly string[], signal: AbortSignal, base?: string): Promise<AsyncIterable<Uint8Array>> {
    const chosen = new Map<string, Set<string>>();
    for (const name of names) {
      for (const [id, tag] of await this.#named(name)) {
        const tags = chosen.get(id) ?? new Set();
        chosen.set(id, tag === undefined ? tags : tags.add(tag));
      }
    }
    const images = await Promise.all(
      [...chosen].map(async ([id, tags]) => ({ image: await this.#portable(id), tags: [...tags] })),
    );
    const known = base === undefined ? [] : (await this.#portable(await this.find(base))).layers;
    for (const id of chosen.keys()) await this.#publish('save', id, id);
    return saveImages(this.#containerd, images, signal, known);
  }

  async *push(text: string, options: { auth?: RegistryAuth; signal: AbortSignal }): AsyncGenerator<PullProgress> {
    for (const [id, tag] of await this.#named(text)) {
      const reference = tag === undefined ? undefined : parseReference(tag);
      if (reference?.tag === undefined)
        throw invalid(`cannot push ${text}: give the image a name with docker tag first`);
      using _transfer = await this.spare.transfer(reference, options.auth);
      const image = await this.#portable(id);
      yield* pushImage(this.#containerd, { ...reference, tag: reference.tag }, image, {
        ...options,
        registries: this.#registries(),
      });
      // Services are pinned to this digest, and then need no pull on this host.
      if (image.id === id) await this.#addName(id, `${repositoryName(reference)}@${image.manifest.digest}`);
      await this.#publish('push', familiarReference(reference), familiarName(reference));
    }
  }

  /** @returns ID and tag of what a name means to `docker save`: a repository means all its tags. */
  async #named(name: string): Promise<[id: string, tag?: string][]> {
    const reference = tryParse(name);
    const isRepository = reference && reference.tag === undefined && reference.digest === undefined;
    const prefix = isRepository ? `${repositoryName(reference)}:` : undefined;
    const records = prefix ? (await this.#records()).filter((record) => record.name.startsWith(prefix)) : [];
    if (records.length > 0)
      return records.map((record) => [recordImageId(record), familiarReference(parseReference(record.name))]);
    const id = await this.find(name);
    // Beside a digest, a tag is only a comment, and may belong to another image.
    const isTag = reference?.tag !== undefined && reference.digest === undefined && !id.startsWith(name);
    return isTag ? [[id, familiarReference(reference)]] : [[id]];
  }

  async openMirror(): Promise<ImageMirror> {
    const names = (await this.#records()).flatMap((record) => tryParse(record.name)?.domain ?? []);
    return await openMirror({
      containerd: this.#containerd,
      domains: [...new Set(names)],
      find: async (reference) => await this.#portable(await this.find(reference)),
    });
  }

  openBuildStore(): Promise<BuildStore> {
    return this.#buildStores.open();
  }

  async #portable(id: string): Promise<PortableImage> {
    const target = (await this.#records()).find((record) => record.name === id)?.target;
    if (!target) throw new SkeinError('NotFound', `No such image: ${id}`);
    return await portableImage(this.#containerd, id, target);
  }

  async import(
    archive: Readable,
    options: { reference?: string; changes: string[]; message: string; platform?: string },
  ): Promise<string> {
    const reference = options.reference ? withDefaultTag(parseReference(options.reference)) : undefined;
    if (reference && 'digest' in reference) {
      throw invalid('cannot import digest reference');
    }
    if (reference) requireUnambiguous(reference);
    const { platform, ...rest } = options;
    const { id } = await importImage(this.#containerd, archive, {
      ...rest,
      ...(platform && { platform: parsePlatform(platform) }),
    });
    if (reference) await this.#setTag(id, reference);
    await this.#publish('import', id, reference ? familiarReference(reference) : id);
    return id;
  }

  async *pull(text: string, { platform, ...options }: Parameters<Images['pull']>[1]): AsyncGenerator<PullProgress> {
    const reference = parseReference(text);
    requireUnambiguous(reference);
    using _transfer = await this.spare.transfer(reference, options.auth);
    const wanted = platform ? { platform: parsePlatform(platform) } : {};
    const registries = this.#registries();
    const isWhole = reference.tag === undefined && reference.digest === undefined;
    const tags = isWhole ? await allTags(reference, { ...options, registries }) : [];
    for (const each of isWhole ? tags.map((tag) => ({ ...reference, tag })) : [reference]) {
      yield* pullImage(this.#pulls, each, { ...options, ...wanted, registries });
      await this.#publish('pull', familiarReference(each), familiarName(each));
    }
  }

  login(auth: RegistryAuth, signal: AbortSignal): Promise<void> {
    return checkLogin(auth, this.#registries(), signal);
  }

  async resolve(
    reference: string,
    auth?: RegistryAuth,
  ): Promise<{ descriptor: Record<string, unknown>; platforms: { architecture: string; os: string }[] }> {
    return await resolveReference(withDefaultTag(parseReference(reference)), this.#registries(), auth);
  }

  async remove(
    text: string,
    options: Parameters<Images['remove']>[1],
  ): Promise<({ Untagged: string } | { Deleted: string })[]> {
    const id = await this.#lookUp(text);
    const platforms = (options.platforms ?? []).map(parsePlatform);
    if (platforms.length > 0) await this.#checkRemovalOfPlatforms(id, text, platforms, options.force);
    const records = (await this.#records()).filter((record) => recordImageId(record) === id);
    const names = records.map(({ name }) => name).filter((name) => name !== id);
    const reference = idPrefix.test(text) && !names.includes(fullOf(text)) ? undefined : tryParse(text);
    const chosen = reference ? this.#chosenNames(reference, names) : names;
    const remaining = names.filter((name) => !chosen.includes(name));
    const keepsTag = remaining.some((name) => !name.includes('@'));
    if (!reference) this.#checkRemovalById(id, names, options.force);
    const isForced = options.force && !options.unlessUsed;
    if (!keepsTag) this.#checkUse(id, text, isForced && !this.#usersOf(id).some((user) => user.running));
    const result: ({ Untagged: string } | { Deleted: string })[] = [];
    const gone = keepsTag ? chosen : names;
    for (const name of gone) {
      await unlessNotFound(this.#containerd.images.delete({ name }));
      result.push({ Untagged: familiarReference(parseReference(name)) });
      await this.#publish('untag', id, id);
    }
    if (!keepsTag && this.#usersOf(id).length === 0) result.push(...(await this.#delete(id)));
    return result;
  }

  /** An image has one platform here, so the whole image goes or nothing does. */
  async #checkRemovalOfPlatforms(id: string, text: string, platforms: Platform[], force: boolean): Promise<void> {
    if (!force)
      throw invalid('Content will be removed from all images referencing this variant. Use --force to force delete.');
    const { config } = await this.get(id);
    const missing = platforms.find((platform) => !isPlatform(config, platform));
    if (missing === undefined) return;
    throw new SkeinError(
      'NotFound',
      `image with reference ${text} was found but does not provide the specified platform (${platformText(missing)})`,
    );
  }

  #chosenNames(reference: Reference, names: readonly string[]): string[] {
    const full = fullReference(withDefaultTag(reference));
    const repository = repositoryName(reference);
    const chosen = names.filter(
      (name) => name === full || (reference.digest && name === `${repository}@${reference.digest}`),
    );
    const othersOfRepository = names.filter((name) => name.startsWith(`${repository}:`) && !chosen.includes(name));
    // With the last tag of a repository its digests go as well.
    const digests = othersOfRepository.length === 0 ? names.filter((name) => name.startsWith(`${repository}@`)) : [];
    return [...new Set([...chosen, ...digests])];
  }

  #checkRemovalById(id: string, names: readonly string[], force: boolean): void {
    const repositories = new Set(names.map((name) => repositoryName(parseReference(name))));
    if (repositories.size > 1 && !force) {
      const short = shortId(id);
      throw new SkeinError(
        'Conflict',
        `conflict: unable to delete ${short} (must be forced) - image is referenced in multiple repositories`,
      );
    }
  }

  /** @param allowed whether stopped containers may keep using the layers of an untagged image. */
  #checkUse(id: string, text: string, allowed: boolean): void {
    const users = this.#usersOf(id);
    const running = users.find((user) => user.running);
    const [user] = running ? [running] : users;
    if (!user || allowed) return;
    const shown = idPrefix.test(text) ? shortId(id) : text;
    const container = user.id.slice(0, 12);
    if (idPrefix.test(text) || shown === shortId(id)) {
      const [how, what] = running ? ['cannot be forced', 'running'] : ['must be forced', 'stopped'];
      throw new SkeinError(
        'Conflict',
        `conflict: unable to delete ${shown} (${how}) - image is being used by ${what} container ${container}`,
      );
    }
    throw new SkeinError(
      'Conflict',
      `conflict: unable to remove repository reference "${shown}" (must force) - container ${container} is using its referenced image ${shortId(id)}`,
    );
  }

  async #delete(id: string): Promise<{ Deleted: string }[]> {
    const config = parseImageConfig(await readDocument(this.#containerd, id));
    const chain = chainIds(config.rootfs.diff_ids);
    for (const record of (await this.#containerd.images.list({})).images)
      if (isIdAsName(record.name) && recordImageId(record) === id)
        await unlessNotFound(this.#containerd.images.delete({ name: record.name }));
    await unlessNotFound(this.#containerd.images.delete({ name: id, sync: true }));
    this.spare.forget(id);
    await this.#publish('delete', id, id, {});
    const others = await loadExisting(new Set((await this.#records()).map(recordImageId)), (other) => this.get(other));
    const used = new Set(others.flatMap((other) => chainIds(other.config.rootfs.diff_ids)));
    const layers = chain.filter((chainId) => !used.has(chainId)).reverse();
    return [id, ...layers].map((Deleted) => ({ Deleted }));
  }
}

function tryParse(text: string): Reference | undefined {
  try {
    return parseReference(text);
  } catch {
    return undefined;
  }
}

/** @throws SkeinError NotFound if there are none. */
async function allTags(
  reference: Reference,
  options: ConstructorParameters<typeof RepositoryClient>[1],
): Promise<string[]> {
  await using client = new RepositoryClient(reference, options);
  const tags = await client.tags();
  if (tags.length > 0) return tags;
  throw new SkeinError('NotFound', `no tags found in repository ${familiarName(reference)}`);
}

const fullOf = (text: string): string => {
  const reference = tryParse(text);
  return reference ? fullReference({ ...reference, tag: reference.tag ?? defaultTag }) : '';
};
