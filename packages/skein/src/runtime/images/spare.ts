/** Images that no container uses, and that a pull would bring back. */
import { timestampMs } from '@bufbuild/protobuf/wkt';
import { hasCode, loadExisting, withTimeout } from '../../base/index.ts';
import { skeinLabels } from '../../base/labels/index.ts';
import { type Containerd, unlessNotFound } from '../containerd/client.ts';
import type { Image } from '../containerd/gen/images_pb.js';
import { RepositoryClient } from '../registry/client.ts';
import { digestOf } from '../registry/manifest.ts';
import { familiarName, familiarReference, parseReference, type Reference } from '../registry/references.ts';
import type { RegistrySettings } from '../registry/settings.ts';
import type { RegistryAuth } from '../registry/types.ts';
import { recordImageId } from './record.ts';
import type { SpareImage, SpareImages } from './types.ts';

/** When the image's last container was removed. It is on the config, because the time of a record says when it was tagged. */
const lastUseLabel = skeinLabels.lastUse.key;
/** A caller that has pulled or looked up an image gets this long to create its container. */
const graceMs = 30_000;
const registryTimeoutMs = 15_000;
const maximumLogins = 1_000;

export interface SpareImagesOptions {
  readonly containerd: Containerd;
  readonly registries: () => RegistrySettings;
  readonly records: () => Promise<Image[]>;
  readonly isUsed: (id: string) => boolean;
  readonly remove: (id: string) => Promise<unknown>;
}

export class SpareImageStore implements SpareImages {
  readonly #options: SpareImagesOptions;
  /** Image ID → its last lookup, in milliseconds since the epoch. BOUNDED by the images. */
  readonly #lookups = new Map<string, number>();
  /** The last credentials by repository. They are never stored. BOUNDED by `maximumLogins`. */
  readonly #logins = new Map<string, RegistryAuth>();
  /** BOUNDED by the pulls and pushes in progress. */
  readonly #transfers = new Set<{ readonly repository: string }>();
  #removal: { readonly id: string; readonly ended: Promise<unknown> } | undefined;

  constructor(options: SpareImagesOptions) {
    this.#options = options;
  }

  /** Protects an image that is about to be used. @returns false if a removal came first, and has ended now. */
  async claim(id: string): Promise<boolean> {
    if (this.#removal?.id !== id) {
      this.#lookups.set(id, Date.now());
      return true;
    }
    await this.#removal.ended;
    return false;
  }

  /** Protects the images of a repository during a pull or a push. */
  async transfer(reference: Reference, auth: RegistryAuth | undefined): Promise<Disposable> {
    const transfer = { repository: familiarName(reference) };
    if (auth?.password || auth?.identitytoken || auth?.registrytoken) this.#logins.set(transfer.repository, auth);
    const [oldest = ''] = this.#logins.keys();
    if (this.#logins.size > maximumLogins) this.#logins.delete(oldest);
    this.#transfers.add(transfer);
    await this.#removal?.ended;
    return { [Symbol.dispose]: () => void this.#transfers.delete(transfer) };
  }

  /** Call it after the removal of a container. */
  async released(id: string): Promise<void> {
    if (this.#options.isUsed(id)) return;
    const info = { digest: id, labels: { [lastUseLabel]: String(Date.now()) } };
    const updateMask = { paths: [`labels.${lastUseLabel}`] };
    await unlessNotFound(this.#options.containerd.content.update({ info, updateMask }));
  }

  forget(id: string): void {
    this.#lookups.delete(id);
  }

  async list(): Promise<SpareImage[]> {
    const byId = Map.groupBy(await this.#options.records(), recordImageId);
    const images = await loadExisting(byId, ([id, records]) => this.#describe(id, records));
    return images.filter((image) => this.#isIdle(image)).sort((left, right) => left.usedMs - right.usedMs);
  }

  async #describe(id: string, records: readonly Image[]): Promise<SpareImage> {
    const stored = await unlessNotFound(this.#options.containerd.content.info({ digest: id }));
    const times = records.map(({ updatedAt }) => (updatedAt ? timestampMs(updatedAt) : 0));
    const names = records.flatMap(({ name }) => (name === id ? [] : familiarReference(parseReference(name))));
    return { id, names: names.sort(), usedMs: Math.max(Number(stored?.info?.labels[lastUseLabel]) || 0, ...times) };
  }

  #isIdle({ id, names, usedMs }: SpareImage): boolean {
    const repositories = names.map((name) => familiarName(parseReference(name)));
    return (
      Math.abs(Date.now() - Math.max(usedMs, this.#lookups.get(id) ?? 0)) > graceMs &&
      !this.#options.isUsed(id) &&
      ![...this.#transfers].some(({ repository }) => repositories.includes(repository))
    );
  }

  async isInRegistry({ names }: SpareImage, signal: AbortSignal): Promise<boolean> {
    const references = names.map(parseReference);
    // Only a pull or a push records a digest. Other names are never sent to a registry.
    const digests = references.filter(({ digest }) => digest !== undefined);
    const isPublished = (tag: Reference): boolean => digests.some((each) => familiarName(each) === familiarName(tag));
    const tags = references.filter(({ digest }) => digest === undefined);
    if (digests.length === 0 || !tags.every(isPublished)) return false;
    for (const reference of tags.length > 0 ? tags : digests.slice(0, 1)) {
      const digest = await this.#askRegistry(reference, signal);
      if (!names.includes(`${familiarName(reference)}@${digest}`)) return false;
    }
    return true;
  }

  /** @returns undefined if the registry lacks the image, or denies access. */
  async #askRegistry(reference: Reference, signal: AbortSignal): Promise<string | undefined> {
    const auth = this.#logins.get(familiarName(reference));
    await using client = new RepositoryClient(reference, {
      registries: this.#options.registries(),
      signal: withTimeout(signal, registryTimeoutMs),
      isHurried: true,
      ...(auth && { auth }),
    });
    const wanted = reference.digest ?? reference.tag ?? '';
    try {
      return (await client.digest(wanted)) ?? digestOf((await client.manifest(wanted)).bytes);
    } catch (error) {
      if (hasCode(error, 'NotFound', 'Unauthenticated', 'PermissionDenied')) return undefined;
      throw error;
    }
  }

  async remove({ id, names }: SpareImage): Promise<boolean> {
    const records = (await this.#options.records()).filter((record) => recordImageId(record) === id);
    const current = await this.#describe(id, records);
    if (current.names.join() !== names.join() || !this.#isIdle(current)) return false;
    const removal = this.#options.remove(id);
    this.#removal = { id, ended: Promise.allSettled([removal]) };
    try {
      await removal;
      return true;
    } finally {
      this.#removal = undefined;
    }
  }
}
