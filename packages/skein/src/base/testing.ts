/** Helpers for the tests of every folder. The product never imports them. */
import { setTimeout as sleep } from 'node:timers/promises';

/** Pauses between probes grow: most states are reached at once, and probes may be whole commands. */
const firstPauseMs = 20;
const usualPauseMs = 200;
const longestRestMs = 1_000;

/**
 * Repeats `probe` until it returns something other than `undefined` or `false`.
 *
 * @param what describes the expected state; a function describes the state that was found instead.
 * @param longestPauseMs the accuracy of measured times. Without it, a slow probe gets longer pauses.
 * @returns what `probe` returned.
 * @throws Error with `what` and the last error of `probe`, after `timeoutMs`.
 */
export async function eventually<T>(
  what: string | (() => string),
  probe: () => T | Promise<T>,
  timeoutMs = 30_000,
  longestPauseMs?: number,
): Promise<Exclude<T, undefined | false>> {
  const deadline = performance.now() + timeoutMs;
  for (let pauseMs = firstPauseMs; ; pauseMs = Math.min(pauseMs * 1.5, longestPauseMs ?? usualPauseMs)) {
    const start = performance.now();
    let cause: unknown;
    try {
      const value = await probe();
      if (value !== undefined && value !== false) return value as Exclude<T, undefined | false>;
    } catch (error) {
      cause = error;
    }
    if (performance.now() > deadline) {
      const text = typeof what === 'string' ? what : what();
      throw new Error(`${text}: not within ${timeoutMs} ms${cause ? `; last: ${String(cause)}` : ''}`, { cause });
    }
    // Probes take the processors from the daemons that they wait for.
    const restMs = longestPauseMs === undefined ? Math.min(2 * (performance.now() - start), longestRestMs) : 0;
    await sleep(Math.max(pauseMs, restMs));
  }
}

/** A fake that has only the members that a test needs. */
export const partOf = <T>(part: Partial<T>): T => part as T;

/** The seed of random inputs and faults. It is fixed, so that a failure can be repeated. SKEIN_SEED chooses another. */
export function testSeed(): number {
  const text = process.env.SKEIN_SEED ?? '2026';
  if (!/^\d{1,10}$/.test(text)) throw new Error(`SKEIN_SEED is "${text}": use a whole number of up to ten digits`);
  return Number(text);
}

/** Set by `npm run test:long`, which runs each test file that names it: with more rounds, and against further versions. */
export const isLong = process.env.SKEIN_LONG === '1';
