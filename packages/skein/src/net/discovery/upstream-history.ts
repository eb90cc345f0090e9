/** Remembers how each upstream server has answered, for diagnosis and metrics. */
import type { Exchange, Upstream } from './forwarder.ts';
import type { UpstreamCounts, UpstreamReport } from './types.ts';

/** A report covers whole periods. */
const periodMs = 5_000;
const windowMs = 45_000;
/** Containers may have servers of their own. The one that was not asked for the longest time makes room. */
const maximumServers = 32;
const slowMs = 500;

type Counts = { -readonly [Result in keyof UpstreamCounts]: number };
const noCounts = (): Counts => ({ answered: 0, slow: 0, timeout: 0, unreachable: 0, servfail: 0, refused: 0 });

interface Server {
  readonly totals: Counts;
  /** BOUNDED by `windowMs`. */
  periods: { readonly start: number; readonly counts: Counts; slowestMs: number }[];
  fromContainer: boolean;
  failuresInRow: number;
  lastTrouble: number;
  isRecovered: boolean;
}

export class UpstreamHistory {
  readonly #now: () => number;
  /** By address, the one that was asked last at the end. */
  readonly #servers = new Map<string, Server>();

  constructor(now: () => number) {
    this.#now = now;
  }

  add({ address, fromContainer }: Pick<Upstream, 'address' | 'fromContainer'>, exchange: Exchange): void {
    const now = this.#now();
    const server = this.#use(address);
    const isAnswered = exchange.result === 'answered';
    const result = isAnswered && exchange.milliseconds >= slowMs ? 'slow' : exchange.result;
    let period = server.periods.at(-1);
    if (period === undefined || now - period.start >= periodMs) {
      period = { start: now, counts: noCounts(), slowestMs: 0 };
      server.periods = [...server.periods.filter(({ start }) => now - start < windowMs), period];
    }
    period.counts[result]++;
    server.totals[result]++;
    if (isAnswered) period.slowestMs = Math.max(period.slowestMs, Math.round(exchange.milliseconds));
    server.fromContainer = fromContainer;
    server.failuresInRow = isAnswered ? 0 : server.failuresInRow + 1;
    server.isRecovered = result === 'answered';
    if (!server.isRecovered) server.lastTrouble = now;
  }

  /** @returns the servers that were asked in the window. */
  report(): UpstreamReport[] {
    const now = this.#now();
    return [...this.#servers].flatMap(([address, server]) => {
      const periods = server.periods.filter(({ start }) => now - start < windowMs);
      if (periods.length === 0) return [];
      const counts = noCounts();
      for (const period of periods)
        for (const result of Object.keys(counts) as (keyof Counts)[]) counts[result] += period.counts[result];
      const { fromContainer, failuresInRow, isRecovered, lastTrouble } = server;
      return {
        ...{ address, fromContainer, counts, failuresInRow, isRecovered },
        slowestMs: Math.max(...periods.map(({ slowestMs }) => slowestMs)),
        slowPeriods: periods.filter((period) => period.counts.slow > 0).length,
        quietMs: Math.round(Math.min(now - lastTrouble, windowMs)),
      };
    });
  }

  /** @returns the queries since the start, by address. */
  totals(): Map<string, UpstreamCounts> {
    return new Map([...this.#servers].map(([address, { totals }]) => [address, { ...totals }]));
  }

  #use(address: string): Server {
    const server = this.#servers.get(address) ?? {
      ...{ totals: noCounts(), periods: [], fromContainer: false },
      ...{ failuresInRow: 0, lastTrouble: Number.NEGATIVE_INFINITY, isRecovered: true },
    };
    this.#servers.delete(address);
    this.#servers.set(address, server);
    const [oldest = address] = this.#servers.keys();
    if (this.#servers.size > maximumServers) this.#servers.delete(oldest);
    return server;
  }
}
