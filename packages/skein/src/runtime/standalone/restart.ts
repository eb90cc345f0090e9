/** Whether and when restart policies restart a container (moby restartmanager). */
import { Backoff } from '../../base/index.ts';
import type { RestartPolicy } from '../container/types.ts';

/** The delay before a restart doubles with each short run. */
const pace = { firstMs: 100, longestMs: 60_000 };
/** A run of at least this length resets the delay. */
const lastingMs = 10_000;

/**
 * @param count of earlier restarts.
 * @param stopped by the user.
 * @param boot true if the daemon is starting, false if the container has just ended.
 */
export function restarts(
  policy: RestartPolicy | undefined,
  exitCode: number,
  count: number,
  stopped: boolean,
  boot: boolean,
): boolean {
  switch (policy?.Name) {
    case 'always':
      return boot || !stopped;
    case 'unless-stopped':
      return !stopped;
    case 'on-failure':
      return !stopped && exitCode !== 0 && (policy.MaximumRetryCount === 0 || count < policy.MaximumRetryCount);
    default:
      return false;
  }
}

/** The delays between the restarts of one container. */
export class RestartBackoff {
  readonly #backoff = new Backoff(pace);
  #timer: NodeJS.Timeout | undefined;

  get isScheduled(): boolean {
    return this.#timer !== undefined;
  }

  /** @param ranMs how long the container has run. */
  schedule(ranMs: number, start: () => void): void {
    this.cancel();
    if (ranMs >= lastingMs) this.#backoff.reset();
    this.#timer = setTimeout(() => {
      this.#timer = undefined;
      start();
    }, this.#backoff.next());
  }

  cancel(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }
}
