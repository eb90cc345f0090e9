import type { Clock } from '../../../base/index.ts';
import { overload, smallSwarmNodes } from '../model/sessions.ts';

/** The milliseconds that this thread has waited for work, and the rest of its time. */
export interface ThreadTimes {
  readonly idle: number;
  readonly active: number;
}

/**
 * Finds out whether the leader of a large swarm has more work than CPU. Its answers are late then. If nodes gave up their sessions
 * for that, opening new ones would keep it overloaded forever. A new leader is overloaded at first: all nodes return at once.
 */
export class Overload {
  readonly #clock: Clock;
  readonly #nodes: () => number;
  readonly #times: () => ThreadTimes;
  #sample: ThreadTimes & { readonly at: number };
  #until = Number.NEGATIVE_INFINITY;

  /** @param nodes counts the swarm's nodes. */
  constructor(clock: Clock, nodes: () => number, times = (): ThreadTimes => performance.eventLoopUtilization()) {
    this.#clock = clock;
    this.#nodes = nodes;
    this.#times = times;
    this.#sample = { ...times(), at: clock.elapsed() };
    this.#note();
  }

  /** Measures when it is asked, so an idle leader needs no timer. */
  get isPresent(): boolean {
    const now = this.#clock.elapsed();
    const before = this.#sample;
    if (now - before.at >= overload.sampleMs) {
      this.#sample = { ...this.#times(), at: now };
      const [active, idle] = [this.#sample.active - before.active, this.#sample.idle - before.idle];
      if (active > overload.share * (active + idle)) this.#note();
    }
    return now < this.#until;
  }

  #note(): void {
    if (this.#nodes() > smallSwarmNodes) this.#until = this.#clock.elapsed() + overload.lastsMs;
  }
}
