import type { TestContext } from 'node:test';
import type { Clock, Timer } from '../../../common/index.ts';

/** More timers than this in one `advance` count as an endless loop. */
const maxRuns = 100_000;

interface WaitingTimer {
  readonly at: number;
  readonly callback: () => void;
}

/** Sets a clock back by an hour until the end of the test. Timers do not notice. */
export function setBack(t: Pick<TestContext, 'mock'>, clock: Clock): void {
  const now = clock.date.bind(clock);
  t.mock.method(clock, 'date', () => now() - 3_600_000);
}

/** For tests: a clock that only moves when told to. Timers run in order. */
export class VirtualClock implements Clock {
  readonly #timers = new Set<Timer>();
  #now: number;

  constructor(now = 1_700_000_000_000) {
    this.#now = now;
  }

  date(): number {
    return this.#now;
  }

  elapsed(): number {
    return this.#now;
  }

  setTimeout(callback: () => void, delayMs: number): Timer {
    const timer: WaitingTimer = { at: this.#now + Math.max(0, delayMs), callback };
    this.#timers.add(timer);
    return timer;
  }

  clearTimeout(timer: Timer | undefined): void {
    if (timer) this.#timers.delete(timer);
  }

  /** The number of pending timers, for leak checks. */
  get pending(): number {
    return this.#timers.size;
  }

  /** Advances the time by `ms` and runs all due timers, including those set meanwhile. */
  advance(ms: number): void {
    const end = this.#now + ms;
    for (let runs = 0; ; runs++) {
      if (runs > maxRuns) throw new Error('the timers keep setting each other');
      const due = [...this.#timers].map((timer) => timer as WaitingTimer).filter(({ at }) => at <= end);
      const [first] = due;
      if (!first) break;
      const next = due.reduce((best, timer) => (timer.at < best.at ? timer : best), first);
      this.#timers.delete(next);
      this.#now = Math.max(this.#now, next.at);
      next.callback();
    }
    this.#now = end;
  }
}
