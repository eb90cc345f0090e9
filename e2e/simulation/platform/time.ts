/** Clocks and timers of simulated processes. */
import { getEventListeners } from 'node:events';
import timers from 'node:timers/promises';
import { type Process, running } from './process.ts';
import { forbid, replace } from './replace.ts';

const dateOf = ({ scheduler, machine }: Process): number => scheduler.clock.date() + machine.clockErrorMs;

class Timer {
  cancel: () => void;

  constructor(process: Process, ms: number, action: () => void, isRepeated = false) {
    const run = (): void => {
      if (isRepeated) this.cancel = process.after(ms, run);
      action();
    };
    this.cancel = process.after(ms, run);
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}

/** As in Node. */
const limited = (ms: number | undefined): number => (ms !== undefined && ms >= 1 && ms < 2 ** 31 ? ms : 1);

function pause(process: Process, ms: number, value: unknown, signal: AbortSignal | undefined): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      cancel();
      const error = new Error('The operation was aborted', { cause: signal?.reason });
      reject(Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' }));
    };
    const cancel = process.after(ms, () => {
      signal?.removeEventListener('abort', abort);
      resolve(value);
    });
    if (signal?.aborted) abort();
    else signal?.addEventListener('abort', abort, { once: true });
  });
}

const combinedSignals: AbortSignal[] = [];

/** Node keeps a signal of `AbortSignal.any` while it has listeners, and dead processes remove none. */
export function releaseSignals(): void {
  for (const signal of combinedSignals.splice(0))
    for (const listener of getEventListeners(signal, 'abort'))
      signal.removeEventListener('abort', listener as () => void);
}

export function installTime(): void {
  replace(Date, 'now', ({ process }) => dateOf(process));
  globalThis.Date = new Proxy(Date, {
    construct: (real, given, target) =>
      Reflect.construct(real, given.length === 0 && running.process ? [dateOf(running.process)] : given, target),
  });
  replace(performance, 'now', ({ process }) => process.scheduler.now - process.startedAt);
  replace(process.hrtime, 'bigint', ({ process }) => BigInt(Math.round(process.scheduler.now * 1e6)));
  forbid(process, 'uptime');
  forbid(timers, 'setInterval');
  replace(performance, 'eventLoopUtilization', ({ process }) => ({ idle: process.scheduler.now, active: 0 }));

  for (const name of ['setTimeout', 'setInterval'] as const)
    replace(
      globalThis,
      name,
      ({ process }, action: (...given: unknown[]) => void, ms?: number, ...given: unknown[]) =>
        new Timer(process, limited(ms), () => action(...given), name === 'setInterval'),
    );
  replace(globalThis, 'setImmediate', ({ process }, action: () => void) => new Timer(process, 0, action));
  for (const name of ['clearTimeout', 'clearInterval', 'clearImmediate'] as const)
    replace(globalThis, name, ({ real }, timer: unknown) => (timer instanceof Timer ? timer.cancel() : real(timer)));

  type Options = { signal?: AbortSignal };
  replace(timers, 'setTimeout', ({ process }, ms?: number, value?: unknown, options?: Options) =>
    pause(process, limited(ms), value, options?.signal),
  );
  replace(timers, 'setImmediate', ({ process }, value?: unknown, options?: Options) =>
    pause(process, 0, value, options?.signal),
  );
  replace(AbortSignal, 'timeout', ({ process }, ms: number) => {
    const timeout = new AbortController();
    const reason = (): DOMException => new DOMException('The operation was aborted due to timeout', 'TimeoutError');
    process.after(limited(ms), () => timeout.abort(reason()));
    return timeout.signal;
  });
  replace(AbortSignal, 'any', ({ real }, signals: AbortSignal[]) => {
    const signal = real(signals) as AbortSignal;
    combinedSignals.push(signal);
    return signal;
  });
}
