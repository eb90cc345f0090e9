import { PassThrough } from 'node:stream';
import { errorText, SkeinError } from '../../base/index.ts';
import type { ImagePin } from '../../base/swarmkit/gen/specs_pb.js';
import { runsOnHost } from '../../runtime/container/index.ts';
import type { ImageExchange, PullProgress } from '../../runtime/container/types.ts';
import { prefersOwnBuild } from '../../swarm/spec/index.ts';
import type { PullSum } from './pull-progress.ts';
import { TaskPulls } from './task-pulls.ts';

/** Gets an image from the managers. @throws SkeinError that says why none of them gave it. */
export type DownloadImage = (id: string, signal: AbortSignal, report: (line: PullProgress) => void) => Promise<void>;

/** Provides the images of tasks that are pinned to an image on a manager. It never asks a registry. */
export class PinnedImages {
  readonly #images: Pick<ImageExchange, 'describe'>;
  readonly #downloads: TaskPulls;
  readonly #isManager: () => boolean;

  constructor(images: Pick<ImageExchange, 'describe'>, download: DownloadImage, isManager: () => boolean) {
    this.#isManager = isManager;
    this.#images = images;
    this.#downloads = new TaskPulls({
      async *pull(id, { signal = new AbortController().signal }) {
        // BOUNDED by its reader, which never waits.
        const lines = new PassThrough({ objectMode: true });
        download(id, signal, (line) => lines.write(line)).then(
          () => lines.end(),
          (error: Error) => lines.destroy(error),
        );
        yield* lines;
      },
    });
  }

  /** @param name the image as the service names it. @returns the ID of the local image that the task runs. */
  async provide(name: string, pin: ImagePin, signal: AbortSignal, began?: (sum: PullSum) => void): Promise<string> {
    const hasPinned = (await this.#images.describe(pin.id)) !== undefined;
    const isManager = this.#isManager();
    // Scaling and a rollback keep the image, although the manager has built the name again.
    if (hasPinned && isManager) return pin.id;
    const own = name.includes('@') ? undefined : await this.#images.describe(name);
    if (own?.isLocal && runsOnHost(own.platform) && prefersOwnBuild(pin, own, isManager)) return own.id;
    if (hasPinned) return pin.id;
    if (own?.content === pin.content) return own.id;
    if (!runsOnHost(pin.platform)) {
      // In a swarm of several platforms, each one may have been given its own build under the same name.
      if (own?.isLocal) return own.id;
      throw new SkeinError(
        'FailedPrecondition',
        `image ${name} was built for ${pin.platform}, which this node cannot run: add a constraint on node.platform.arch, or use a registry`,
      );
    }
    try {
      await this.#downloads.pull(pin.id, undefined, signal, false, began);
    } catch (error) {
      signal.throwIfAborted();
      throw new SkeinError('NotFound', `could not get image ${name}: ${errorText(error)}`, { cause: error });
    }
    return pin.id;
  }
}
