/** An opaque handle that `Clock.setTimeout` returns. */
export type Timer = object;

/** The protocols' source of time. Simulations pass a virtual one. */
export interface Clock {
  /** Monotonic time in ms. */
  now(): number;
  /** Time of day in ms since 1970. It may jump when the host's clock is set. */
  date(): number;
  /** Runs `callback` once, `delay` ms from now. */
  setTimeout(callback: () => void, delay: number): Timer;
  /** Cancels a timer. Does nothing if it has fired. */
  clearTimeout(timer: Timer): void;
  /** May change the pause between two probes a little, so that they share their wake-ups with other work of the process. */
  shorten?(pause: number): number;
}

/** The process's own clock. */
export const systemClock: Required<Clock> = {
  now: () => performance.now(),
  date: () => Date.now(),
  // On a busy machine, a deadline may have passed already. Node.js warns about negative delays.
  setTimeout: (callback, delay) => setTimeout(callback, Math.max(0, delay)),
  clearTimeout: (timer) => clearTimeout(timer as NodeJS.Timeout),
  shorten: (pause) => pause,
};

/**
 * Resolves after `delay` ms of `clock`'s time, or as soon as `signal` aborts. Never rejects: check `signal.aborted`.
 */
export function sleep(clock: Clock, delay: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve();
    const done = (): void => {
      clock.clearTimeout(timer);
      signal?.removeEventListener('abort', done);
      resolve();
    };
    const timer = clock.setTimeout(done, delay);
    signal?.addEventListener('abort', done, { once: true });
  });
}
