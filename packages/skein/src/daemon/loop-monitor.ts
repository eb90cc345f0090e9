/** Warns if the event loop was blocked. Everything in the daemon shares it. */
import { everyTick, type Logger, shortestTickMs } from '../base/index.ts';

/** Clients and other nodes notice longer delays, in milliseconds: gossip expects the answer to a probe within 500 ms. */
const limitMs = 250;
/**
 * A block shows as a timer that is late. The looks share the gossip's wake-ups, and notice every block
 * of 750 ms. The delays are reported every minute.
 */
const defaultPeriods = { lookMs: shortestTickMs, reportMs: 60_000 };
/** Longer delays are remembered: gossip considers a daemon dead that is silent for five seconds. */
const longMs = 2_000;
const maximumBlocks = 20;

/** A long delay. */
interface Block {
  /** Milliseconds since the epoch. */
  readonly time: number;
  readonly milliseconds: number;
}

export class LoopMonitor implements Disposable {
  readonly #logger: Logger;
  #lookedAt = performance.now();
  readonly #timers: readonly Disposable[];
  /** Checks since the last report that found too long a delay, and the longest delay. */
  #count = 0;
  #longestMs = 0;
  #blocks: readonly Block[] = [];

  constructor(logger: Logger, { lookMs, reportMs } = defaultPeriods) {
    this.#logger = logger;
    this.#timers = [everyTick(lookMs, () => this.#look(lookMs)), setInterval(() => this.#report(), reportMs).unref()];
  }

  /** @returns the last delays of more than two seconds. */
  blocks(): readonly Block[] {
    return this.#blocks;
  }

  #look(lookMs: number): void {
    // The block may have begun at any time since the last look.
    const longestMs = performance.now() - this.#lookedAt;
    this.#lookedAt += longestMs;
    if (longestMs - lookMs < limitMs) return;
    this.#count += 1;
    this.#longestMs = Math.max(this.#longestMs, longestMs);
    if (longestMs < longMs) return;
    const block = { time: Date.now(), milliseconds: Math.round(longestMs) };
    this.#blocks = [...this.#blocks, block].slice(-maximumBlocks);
  }

  #report(): void {
    if (this.#count === 0) return;
    const longestMs = Math.round(this.#longestMs);
    this.#logger.warn({ count: this.#count, longestMs }, 'the event loop was blocked: requests and gossip were late');
    this.#count = 0;
    this.#longestMs = 0;
  }

  [Symbol.dispose](): void {
    for (const timer of this.#timers) timer[Symbol.dispose]();
    this.#report();
  }
}
