/** Time as components see it, so that tests decide when minutes and months pass. */
export interface Clock {
  /** Milliseconds since the epoch. */
  date(): number;
  /** Milliseconds for durations. They only grow, while somebody may set `date` back. */
  elapsed(): number;
  /** Calls `action` once after `milliseconds`. */
  setTimeout(action: () => void, milliseconds: number): Timer;
  clearTimeout(timer: Timer | undefined): void;
}

/** A handle from `setTimeout`, for `clearTimeout` of the same clock. */
export type Timer = object;

/** Longest delay that Node's timers support; longer ones fire at once (Node.js timers documentation). */
export const longestTimeoutMs = 2 ** 31 - 1;

/** Real time. A delay beyond 24.8 days is cut to that. */
export const systemClock: Clock = {
  date: () => Date.now(),
  elapsed: () => performance.now(),
  setTimeout: (action, milliseconds) => setTimeout(action, Math.min(milliseconds, longestTimeoutMs)),
  clearTimeout: (timer) => clearTimeout(timer as NodeJS.Timeout | undefined),
};

/**
 * Resolves after `milliseconds` of the clock.
 * @throws the signal's reason as soon as it aborts.
 */
export function delay(clock: Clock, milliseconds: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) {
      reject(signal.reason);
      return;
    }
    const timer = clock.setTimeout(() => {
      signal?.removeEventListener('abort', stop);
      resolve();
    }, milliseconds);
    const stop = () => {
      clock.clearTimeout(timer);
      reject(signal?.reason);
    };
    signal?.addEventListener('abort', stop, { once: true });
  });
}

/** @returns what the promise does, unless the signal aborts first. @throws the signal's reason in that case. */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const stop = () => reject(signal.reason);
    signal.addEventListener('abort', stop, { once: true });
    if (signal.aborted) stop();
    promise.then(resolve, reject).finally(() => signal.removeEventListener('abort', stop));
  });
}

/** @returns a signal that aborts with `signal`, or after `milliseconds`. It may be polled. */
export function withTimeout(signal: AbortSignal, milliseconds: number): AbortSignal {
  // Node refuses a fraction, which a measured time has.
  return AbortSignal.any([signal, AbortSignal.timeout(Math.ceil(milliseconds))]);
}
