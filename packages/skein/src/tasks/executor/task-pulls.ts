import { unlessAborted } from '../../base/index.ts';
import type { Images, RegistryAuth } from '../../runtime/container/types.ts';
import { PullSum } from './pull-progress.ts';

type PullOptions = Parameters<Images['pull']>[1];

/** A running pull, and how many tasks wait for it. */
interface SharedPull {
  readonly done: Promise<void>;
  readonly ending: AbortController;
  readonly sum: PullSum;
  tasks: number;
}

/**
 * Pulls images for this host's tasks. Tasks that need the same image with the same credentials at the same time share
 * one pull: registries limit the number of requests, and an unreachable registry costs a timeout each time.
 */
export class TaskPulls {
  readonly #images: Pick<Images, 'pull'>;
  /** BOUNDED by the tasks in preparation. */
  readonly #pulls = new Map<string, SharedPull>();

  constructor(images: Pick<Images, 'pull'>) {
    this.#images = images;
  }

  /**
   * Resolves when the image has been pulled. `signal` cancels the pull only if no other task waits for it.
   * @param isHurried the task can fall back on a local image.
   * @param began gets the pull's progress, which goes on changing.
   * @throws the pull's error, or the signal's reason.
   */
  async pull(
    image: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
    isHurried = false,
    began?: (sum: PullSum) => void,
  ): Promise<void> {
    signal.throwIfAborted();
    const key = JSON.stringify([image, auth, isHurried]);
    const shared = this.#pulls.get(key) ?? this.#start(key, image, { ...(auth && { auth }), isHurried });
    shared.tasks += 1;
    began?.(shared.sum);
    try {
      await unlessAborted(shared.done, signal);
    } finally {
      shared.tasks -= 1;
      if (shared.tasks === 0) this.#end(key, shared);
    }
  }

  #start(key: string, image: string, options: PullOptions): SharedPull {
    const ending = new AbortController();
    const sum = new PullSum();
    const done = this.#follow(image, { ...options, signal: ending.signal }, sum);
    const shared: SharedPull = { done, ending, sum, tasks: 0 };
    this.#pulls.set(key, shared);
    // Later tasks start a new pull. The tasks that wait handle the error. There may be none left.
    done.catch(() => undefined).finally(() => this.#end(key, shared));
    return shared;
  }

  async #follow(image: string, options: PullOptions, sum: PullSum): Promise<void> {
    for await (const progress of this.#images.pull(image, options)) sum.add(progress);
  }

  #end(key: string, shared: SharedPull): void {
    shared.ending.abort();
    if (this.#pulls.get(key) === shared) this.#pulls.delete(key);
  }
}
