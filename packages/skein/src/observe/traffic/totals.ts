/** Traffic between services since the daemon started, for metrics. */
import { add, type CountedWay } from './history.ts';
import type { Counts, Protocol } from './kernel/records.ts';

/** Counts of one direction. `toServer` tells who opened the connections. */
export interface Total {
  readonly source: string;
  readonly destination: string;
  readonly protocol: Protocol;
  readonly toServer: boolean;
  readonly counts: Counts;
}

/** Pairs of services, in both directions and with two protocols. What exceeds it is counted as `other`. */
const maximumTotals = 4_000;
/** A pair without packets in any direction for this time loses its series. */
const idleMs = 300_000;
const beyond = 'other';

export class Totals {
  /** BOUNDED by `maximumTotals`, and by the services with traffic in the last minutes. */
  readonly #totals = new Map<string, Total & { readonly changed: number }>();

  /** @param rest packets of pairs that had no room in the kernel's map. */
  add(now: number, counted: readonly CountedWay[], rest: Counts): void {
    if (rest.packets > 0)
      this.#add(now, { source: beyond, destination: beyond, protocol: 'other', toServer: true, counts: rest });
    for (const { way, counts } of counted) {
      if (way.source.name === '' || way.destination.name === '') continue;
      const { protocol, toServer } = way;
      this.#add(now, { source: way.source.name, destination: way.destination.name, protocol, toServer, counts });
    }
    this.#forgetIdle(now);
  }

  list(): readonly Total[] {
    return [...this.#totals.values()];
  }

  /** Metrics add up the totals of a pair. If only some of them went, Prometheus would take the lower sum for new traffic. */
  #forgetIdle(now: number): void {
    const pairs = Map.groupBy(this.#totals, ([, { source, destination }]) => [source, destination].sort().join('\n'));
    for (const totals of pairs.values())
      if (totals.every(([, { changed, source }]) => now - changed > idleMs && source !== beyond))
        for (const [key] of totals) this.#totals.delete(key);
  }

  #add(now: number, total: Total): void {
    const key = [total.source, total.destination, total.protocol, total.toServer].join('\n');
    const before = this.#totals.get(key);
    if (before === undefined && this.#totals.size >= maximumTotals && total.source !== beyond) {
      this.#add(now, { ...total, source: beyond, destination: beyond });
      return;
    }
    const counts = before === undefined ? total.counts : add(before.counts, total.counts);
    this.#totals.set(key, { ...total, counts, changed: now });
  }
}
