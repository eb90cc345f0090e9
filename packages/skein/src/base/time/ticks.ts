/**
 * Regular work at multiples of its period, so that timers share their wake-ups. A wake-up costs more than the work. Ticks follow the
 * time of day, so the probes of other hosts arrive during the same wake-up. A clock that jumps only shortens one pause.
 */

/** A timer may fire this much early, in milliseconds. It must not count the same tick twice. */
const earlyMs = 2;

/** Every daemon wakes this often, for its gossip. */
export const shortestTickMs = 500;

/** @returns the milliseconds until the next multiple of the period. */
export function untilTick(periodMs: number, nowMs = Date.now()): number {
  return periodMs - ((nowMs + earlyMs) % periodMs) + earlyMs;
}

/**
 * @returns a pause that is up to a tenth shorter, so that repeated work moves to the ticks. After a timer that fired early, it is
 * that much longer, so that the work stays there.
 */
export function towardsTick(pauseMs: number, nowMs = Date.now()): number {
  return pauseMs - Math.min(((nowMs + pauseMs + earlyMs) % shortestTickMs) - earlyMs, pauseMs / 10);
}

/** Like `setInterval`, but the first call may come sooner. It does not keep the process alive. */
export function everyTick(periodMs: number, action: () => void): Disposable {
  const arm = (): NodeJS.Timeout =>
    setTimeout(() => {
      timer = arm();
      action();
    }, untilTick(periodMs)).unref();
  let timer = arm();
  return { [Symbol.dispose]: () => clearTimeout(timer) };
}
