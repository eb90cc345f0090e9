/** Allows each party a number of events per second, and shares the same number among all strangers. */
const periodMs = 1_000;
const strangers = '';

export class RateLimit {
  readonly #perSecond: number;
  readonly #now: () => number;
  /** Events of this period. BOUNDED by the nodes of the swarm: the caller has identified each party. */
  readonly #counts = new Map<string, number>();
  #until = 0;

  constructor(perSecond: number, now: () => number = () => performance.now()) {
    this.#perSecond = perSecond;
    this.#now = now;
  }

  /** @param party undefined for a stranger. @param factor by which this party may exceed the limit. */
  allows(party: string | undefined, factor = 1): boolean {
    const now = this.#now();
    if (now >= this.#until) {
      this.#counts.clear();
      this.#until = now + periodMs;
    }
    const count = (this.#counts.get(party ?? strangers) ?? 0) + 1;
    this.#counts.set(party ?? strangers, count);
    return count <= this.#perSecond * factor;
  }
}
