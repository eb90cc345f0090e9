/** Lifeguard's suspicion: the more members confirm it, the sooner the suspect is declared dead. */
import type { Clock, Timer } from '../runtime/index.ts';

/** Shortest duration of a suspicion in a cluster of `nodes`, in ms. It is `base` for up to ten nodes. */
export function suspicionTimeout(base: number, nodes: number): number {
  return base * Math.max(1, Math.log10(Math.max(1, nodes)));
}

/**
 * Time left, in ms, after some of the `expected` confirmations. The total shrinks from `max` to `min` on a log scale.
 */
export function remainingSuspicion(
  confirmations: number,
  expected: number,
  elapsed: number,
  min: number,
  max: number,
): number {
  const share = Math.log(confirmations + 1) / Math.log(expected + 1);
  return Math.max(min, Math.floor(max - share * (max - min))) - elapsed;
}

/** Duration of a suspicion in ms: `min` once enough members have confirmed it, `max` while none has. */
export interface SuspicionTimes {
  readonly min: number;
  readonly max: number;
}

/** A running suspicion. BOUNDED by the expected number of accusers. */
export class Suspicion {
  readonly #clock: Clock;
  readonly #accusers: Set<string>;
  readonly #expected: number;
  readonly #expire: () => void;
  readonly #start: number;
  #times: SuspicionTimes;
  /** Undefined after it fired. */
  #timer: Timer | undefined;

  /**
   * `expire` runs at the end, and again after `prolong`, unless `cancel` is called first. The first accuser is no
   * confirmation.
   */
  constructor(clock: Clock, accuser: string, expected: number, times: SuspicionTimes, expire: () => void) {
    this.#clock = clock;
    this.#accusers = new Set([accuser]);
    this.#expected = expected;
    this.#times = times;
    this.#expire = expire;
    this.#start = clock.now();
    this.#arm();
  }

  #arm(): void {
    const elapsed = this.#clock.now() - this.#start;
    const { min, max } = this.#times;
    const confirmations = this.#accusers.size - 1;
    const remaining =
      this.#expected < 1 ? min - elapsed : remainingSuspicion(confirmations, this.#expected, elapsed, min, max);
    this.#timer = this.#clock.setTimeout(
      () => {
        this.#timer = undefined;
        this.#expire();
      },
      Math.max(0, remaining),
    );
  }

  get lacksConfirmations(): boolean {
    return this.#accusers.size <= this.#expected;
  }

  /** Counts a confirmation. Returns whether it is news to pass on. */
  confirm(accuser: string): boolean {
    if (!this.lacksConfirmations || this.#accusers.has(accuser)) return false;
    this.#accusers.add(accuser);
    if (this.#timer) this.prolong(this.#times);
    return true;
  }

  /** Changes the duration, counted from the start. */
  prolong(times: SuspicionTimes): void {
    this.cancel();
    this.#times = times;
    this.#arm();
  }

  cancel(): void {
    if (this.#timer) this.#clock.clearTimeout(this.#timer);
    this.#timer = undefined;
  }
}
