/** This host's counts of the last five minutes. */
import type { Party } from './endpoints.ts';
import { type Counts, counts, noCounts, type Protocol } from './kernel/records.ts';

/** Packets in one direction of a conversation, as the host of their sender counts them. */
export type Way = {
  readonly source: Party;
  readonly destination: Party;
  readonly networkId: string;
  readonly network: string;
  readonly protocol: Protocol;
  /** The source is the client. */
  readonly toServer: boolean;
  /** Of the server. */
  readonly ports: readonly number[];
};
export type CountedWay = { readonly way: Way; readonly counts: Counts };

/** The counts of an interval. */
export type Window = {
  /** By `steadyTime` of this host. */
  readonly from: number;
  readonly until: number;
  readonly ways: readonly CountedWay[];
  /** The counts that had no room. */
  readonly other: Counts;
  /** Why the host does not see all failed connections. Undefined if it does. */
  readonly blind?: string | undefined;
};

/** @returns milliseconds since the epoch. Unlike `Date.now`, it never jumps when somebody sets the clock. */
export const steadyTime = (): number => performance.timeOrigin + performance.now();

const keptMs = 300_000;
/**
 * Rows of a reading or window, and of the history. Together with names, they take up to 8 MB. A window
 * must fit into an answer to another node (swarm/rpc/messages.ts), with up to 1 KB a row.
 */
const maximumRows = { each: 4_000, total: 50_000 } as const;
/** Readings are joined up to this length when there are too many rows. */
const joinedMs = 10_000;
/** Followers ask for what comes after an earlier reading. Until then, it must keep its end. */
const followedMs = 6_000;

/** One reading of the counters. */
interface Reading {
  readonly from: number;
  readonly until: number;
  readonly ways: readonly Way[];
  /** For each way, its numbers in the order of `counts`. */
  readonly numbers: Float32Array;
  readonly other: Counts;
}

export const keyOf = ({ source, destination, networkId, protocol, toServer, ports }: Way): string =>
  [
    source.task,
    source.id,
    source.node,
    destination.task,
    destination.address,
    destination.id,
    networkId,
    protocol,
    toServer,
    ports,
  ].join(' ');

export function add(left: Counts, right: Counts): Counts {
  return Object.fromEntries(counts.map((name) => [name, left[name] + right[name]])) as Counts;
}

export class History {
  /** Oldest first. BOUNDED by `keptMs` and `maximumRows`. */
  readonly #readings: Reading[] = [];
  /** The ways of the readings, each of them once, with the time of its last reading. */
  readonly #known = new Map<string, { readonly way: Way; seen: number }>();
  #until: number;

  constructor(now: number) {
    this.#until = now;
  }

  /** Adds what was counted since the last reading. */
  add(now: number, counted: readonly CountedWay[], other: Counts): void {
    const { ways: kept, other: rest } = busiest(counted, other);
    const ways = kept.map(({ way, counts: each }) => ({ way: this.#same(way, now), counts: each }));
    this.#readings.push(readingOf({ from: this.#until, until: now, ways, other: rest }));
    this.#until = now;
    this.#trim(now);
  }

  /** @returns everything that was counted after `since`, in whole readings. */
  window(since: number): Window {
    const readings = this.#readings.filter(({ until }) => until > since);
    return { from: readings[0]?.from ?? this.#until, until: this.#until, ...sumOf(readings) };
  }

  #same(way: Way, now: number): Way {
    const key = keyOf(way);
    const known = this.#known.get(key) ?? { way, seen: now };
    known.seen = now;
    this.#known.set(key, known);
    return known.way;
  }

  #trim(now: number): void {
    while (now - (this.#readings[0]?.until ?? now) > keptMs) this.#readings.shift();
    while (this.#readings.reduce((sum, { ways }) => sum + ways.length, 0) > maximumRows.total)
      if (!this.#join(now)) this.#readings.shift();
    const start = this.#readings[0]?.from ?? now;
    for (const [key, { seen }] of this.#known) if (seen <= start) this.#known.delete(key);
  }

  /** Joins the two oldest neighbours that are short enough. @returns false if there are none. */
  #join(now: number): boolean {
    for (const [index, first] of this.#readings.entries()) {
      const second = this.#readings[index + 1];
      if (second === undefined || now - second.until < followedMs) return false;
      if (second.until - first.from > joinedMs) continue;
      const joined = readingOf({ from: first.from, until: second.until, ...sumOf([first, second]) });
      this.#readings.splice(index, 2, joined);
      return true;
    }
    return false;
  }
}

const readingOf = ({ from, until, ways, other }: Window): Reading => ({
  from,
  until,
  ways: ways.map(({ way }) => way),
  numbers: Float32Array.from(ways.flatMap((each) => counts.map((name) => each.counts[name]))),
  other,
});

function sumOf(readings: readonly Reading[]): Pick<Window, 'ways' | 'other'> {
  const sums = new Map<string, CountedWay>();
  let other = noCounts;
  for (const reading of readings) {
    other = add(other, reading.other);
    for (const [index, way] of reading.ways.entries()) {
      const key = keyOf(way);
      const before = sums.get(key);
      const numbers = countsAt(reading.numbers, index);
      sums.set(key, { way, counts: before === undefined ? numbers : add(before.counts, numbers) });
    }
  }
  return busiest([...sums.values()], other);
}

/** @returns the rows that there is room for. The others are added to `other`. */
function busiest(ways: readonly CountedWay[], other: Counts): Pick<Window, 'ways' | 'other'> {
  if (ways.length <= maximumRows.each) return { ways, other };
  const sorted = [...ways].sort((left, right) => weight(right.counts) - weight(left.counts));
  const rest = sorted.slice(maximumRows.each).reduce((sum, { counts: each }) => add(sum, each), other);
  return { ways: sorted.slice(0, maximumRows.each), other: rest };
}

/** Failures matter more than any number of bytes. */
const weight = ({ bytes, refusals, unanswered, errors }: Counts): number =>
  bytes + (refusals + unanswered + errors) * 1e12;

const countsAt = (numbers: Float32Array, index: number): Counts =>
  Object.fromEntries(counts.map((name, place) => [name, numbers[index * counts.length + place] ?? 0])) as Counts;
