import type { Clock } from '../runtime/index.ts';

const TICKS_PER_MS = 1_000;

/**
 * A Lamport clock (hashicorp/serf's, as networkdb uses it) that cannot be driven to its end.
 *
 * A newcomer's clock has to jump from 0 to the cluster's time, so no jump is too large in itself. The limit is absolute
 * instead: one tick for each µs since 1970. A cluster would have to write a million events a second, for decades, to
 * reach it. Whoever pushes the clock up to the limit does no lasting harm, as the limit moves on faster than any
 * cluster writes. All nodes agree on the limit as far as their hosts' clocks agree, which TLS needs as well.
 */
export class LamportClock {
  readonly #clock: Clock;
  #time = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get time(): number {
    return this.#time;
  }

  /** Advances by one; returns the new time. */
  increment(): number {
    this.#time++;
    return this.#time;
  }

  /** Advances past a time of another node. Returns false, and does nothing, for a time that no honest node can have. */
  witness(time: number): boolean {
    if (time > this.#clock.date() * TICKS_PER_MS) return false;
    if (time >= this.#time) this.#time = time + 1;
    return true;
  }
}
