/** While the disk is low on room, removes the build cache and then the images that a pull would bring back, oldest first. */
import { type DiskSpace, lackOf, shortfallOf } from '../base/host/disk-space.ts';
import { type EventBus, errorText, everyTick, type Logger, RepeatedMessages } from '../base/index.ts';
import type { Builder } from '../runtime/build/index.ts';
import { parseReference, type SpareImage, type SpareImages } from '../runtime/container/index.ts';
import type { ImageNeeds } from './image-sharing/index.ts';

const periodMs = 30_000;
/** The time until it looks again at something that had to stay. The pressure may last for weeks. */
const againMs = 300_000;
const cacheKey = 'build cache';

export interface DiskCleanerOptions {
  readonly isOn: () => boolean;
  /** Of the file system that holds each of the two. */
  readonly space: (what: 'build' | 'containerd') => Promise<DiskSpace>;
  readonly builder: Pick<Builder, 'prune' | 'size'>;
  readonly images: SpareImages;
  readonly needs: Pick<ImageNeeds, 'isNeeded'>;
  readonly events: Pick<EventBus, 'publish'>;
  readonly logger: Logger;
}

export class DiskCleaner implements Disposable {
  readonly #options: DiskCleanerOptions;
  readonly #problems: RepeatedMessages;
  readonly #closed = new AbortController();
  readonly #ticks = everyTick(periodMs, () => void this.clean());
  /** Image IDs, registries and `cacheKey` → when they were left alone, by `performance.now`. BOUNDED by `againMs`. */
  readonly #left = new Map<string, number>();
  #isBusy = false;

  constructor(options: DiskCleanerOptions) {
    this.#options = options;
    this.#problems = new RepeatedMessages(options.logger);
  }

  /** One round. Never rejects. */
  async clean(): Promise<void> {
    if (this.#isBusy || !this.#options.isOn()) return;
    this.#isBusy = true;
    for (const [key, time] of this.#left) if (performance.now() - time > againMs) this.#left.delete(key);
    await this.#cleanCache().catch((error: unknown) => this.#warn(cacheKey, error));
    await this.#cleanImages().catch((error: unknown) => this.#warn('images', error));
    this.#isBusy = false;
  }

  [Symbol.dispose](): void {
    this.#ticks[Symbol.dispose]();
    this.#closed.abort();
  }

  async #cleanCache(): Promise<void> {
    const { builder, space } = this.#options;
    const room = await space('build');
    const lack = lackOf(room, 'low');
    if (lack === undefined || this.#left.has(cacheKey)) return;
    this.#left.set(cacheKey, performance.now());
    const bytes = lack === 'space' ? Math.max(0, (await builder.size()) - shortfallOf(room, 'low')) : 0;
    const reclaimed = await builder.prune({ bytes });
    if (reclaimed === 0) return;
    this.#left.delete(cacheKey);
    this.#report('builder', '', cacheKey, reclaimed);
  }

  async #cleanImages(): Promise<void> {
    const { images, needs, space, isOn } = this.#options;
    if (!lackOf(await space('containerd'), 'low')) return;
    for (const image of await images.list()) {
      if (this.#left.has(image.id)) continue;
      // The managers are asked last, so that their answer is fresh.
      if (!(await this.#isInRegistry(image)) || (await needs.isNeeded(image, this.#closed.signal))) {
        this.#left.set(image.id, performance.now());
        continue;
      }
      const before = await space('containerd');
      if (!lackOf(before, 'low') || !isOn() || this.#closed.signal.aborted) return;
      if (!(await images.remove(image).catch((error: unknown) => this.#warn(image.id, error)))) continue;
      const after = await space('containerd');
      this.#report('image', image.id, image.names.join(' '), Math.max(0, after.free - before.free));
      if (!lackOf(after, 'low')) return;
    }
  }

  /** A registry that fails costs one timeout, not one for each of its images. */
  async #isInRegistry(image: SpareImage): Promise<boolean> {
    const [registry = ''] = image.names.map((name) => parseReference(name).domain);
    if (this.#left.has(registry)) return false;
    try {
      return await this.#options.images.isInRegistry(image, this.#closed.signal);
    } catch (error) {
      this.#left.set(registry, performance.now());
      this.#warn(`images of ${registry}`, error);
      return false;
    }
  }

  #report(type: string, id: string, name: string, reclaimed: number): void {
    this.#options.logger.info({ type, id, name, reclaimed }, 'removed unused data, because the disk is almost full');
    const attributes = { name, reclaimed: String(reclaimed), reason: 'disk-cleanup' };
    this.#options.events.publish({ type, action: 'prune', actor: { id, attributes }, scope: 'local' });
  }

  #warn(what: string, error: unknown): void {
    if (this.#closed.signal.aborted) return;
    this.#problems.warn(what, { what, error: errorText(error) }, 'kept unused data, although the disk is almost full');
  }
}
