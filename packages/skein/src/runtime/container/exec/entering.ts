/** Keeps `docker pause` and processes that enter a container apart. */
import { setTimeout as sleep } from 'node:timers/promises';
import { SkeinError } from '../../../base/index.ts';

/** Time for processes to get into the container before a pause is refused, in milliseconds. */
const enterTimeoutMs = 10_000;

/** A process that is frozen while it enters holds the container's shim forever. So neither happens during the other. */
export class Entering {
  readonly #id: string;
  /** BOUNDED by the calls in progress. */
  readonly #entering = new Set<Promise<unknown>>();
  #isFreezing = false;

  constructor(containerId: string) {
    this.#id = containerId;
  }

  /**
   * Runs an action that puts a process into the container. @throws SkeinError Conflict if the container is paused or being
   * paused.
   */
  async enter<T>(isPaused: boolean, action: () => Promise<T>): Promise<T> {
    if (isPaused || this.#isFreezing) {
      throw new SkeinError('Conflict', `Container ${this.#id} is paused, unpause the container before exec`);
    }
    const entering = action();
    this.#entering.add(entering);
    try {
      return await entering;
    } finally {
      this.#entering.delete(entering);
    }
  }

  /**
   * Freezes the container after all entering processes have arrived. @throws SkeinError Unavailable if one does not arrive
   * in time.
   */
  async freeze(action: () => Promise<unknown>): Promise<void> {
    this.#isFreezing = true;
    try {
      const entered = Promise.allSettled(this.#entering).then(() => true);
      if (!(await Promise.race([entered, sleep(enterTimeoutMs, false, { ref: false })]))) {
        throw new SkeinError('Unavailable', `Container ${this.#id} has a process that is still starting`);
      }
      await action();
    } finally {
      this.#isFreezing = false;
    }
  }
}
