import type { TestContext } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { VirtualClock } from '../../../../gossip/src/simulation/virtual-clock.ts';
import type { Clock, Timer } from './clock.ts';

/** More timers than this in one `advance` count as an endless loop. */
const maxRuns = 100_000;

/** Sets a clock back by an hour until the end of the test. Timers do not notice. */
export function setBack(t: Pick<TestContext, 'mock'>, clock: Clock): void {
  const date = clock.date.bind(clock);
  t.mock.method(clock, 'date', () => date() - 3_600_000);
}

/** For tests: the virtual clock of the gossip's simulations, as a `Clock` that starts at any date. */
export class TestClock implements Clock {
  readonly #time = new VirtualClock();
  readonly #start: number;

  constructor(start = 1_700_000_000_000) {
    this.#start = start;
  }

  date = (): number => this.#start + this.#time.now();
  elapsed = (): number => this.#time.now();
  setTimeout = (action: () => void, ms: number): Timer => this.#time.setTimeout(action, ms);
  clearTimeout = (timer: Timer | undefined): void => timer && this.#time.clearTimeout(timer);

  get pending(): number {
    return this.#time.pending;
  }

  /** Advances the time by `ms` and runs all due timers, including those set meanwhile. */
  advance(ms: number): void {
    for (let runs = 0, end = this.elapsed() + ms; this.#time.runNext(end); runs++)
      if (runs > maxRuns) throw new Error('the timers keep setting each other');
  }

  /** Like `advance`, but promises and I/O get a turn after each timer. */
  async advanceAsync(ms: number): Promise<void> {
    for (const end = this.elapsed() + ms; this.#time.runNext(end);) await turn();
  }
}
