/** Regular work at multiples of its period, so that the timers of a process share their wake-ups. Each costs more than the work. */

/** A timer may fire this much early, in milliseconds. It must not count the same tick twice. */
const earlyMs = 2;

/** @returns the milliseconds until the next multiple of the period, on the clock of Node's timers. */
export function untilTick(periodMs: number, nowMs = Number(process.hrtime.bigint() / 1_000_000n)): number {
  return periodMs - ((nowMs + earlyMs) % periodMs) + earlyMs;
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
