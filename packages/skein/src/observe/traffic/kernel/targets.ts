/** The addresses and ports to which connections have failed in the last minute, as the clients' sockets saw it. */
import type { BpfMap } from '@skein/netlink';
import { decodeOutcomes, decodeTarget, type Outcomes, outcomesBy, type Target } from './records.ts';

const windowMs = 60_000;
/** Half of the map. With more entries, such as those of a port scan, only targets that keep failing stay. */
const crowded = 2_048;

export type CountedTarget = Target & { readonly outcomes: Outcomes };
export type FailedTarget = CountedTarget & {
  /** Time since the last reading with a failure. */
  readonly quietMs: number;
  /** The last connection succeeded. */
  readonly isRecovered: boolean;
};

interface Entry {
  readonly target: Target;
  readonly total: Outcomes;
  /** BOUNDED by `windowMs`. */
  readonly readings: readonly { readonly time: number; readonly outcomes: Outcomes }[];
  readonly lastFailure: number;
  readonly isRecovered: boolean;
}

export class Targets {
  readonly #map: Pick<BpfMap, 'entries' | 'delete'>;
  /** By key. BOUNDED by the size of the map. */
  #entries = new Map<string, Entry>();

  constructor(map: Pick<BpfMap, 'entries' | 'delete'>) {
    this.#map = map;
  }

  /**
   * @param waits whether connections to the target have waited for a task. Their silence does not count as a failure.
   * @returns the outcomes since the last reading.
   */
  read(now: number, waits: (target: Target) => boolean = () => false): CountedTarget[] {
    const found = this.#map.entries();
    const keptMs = found.length > crowded ? 0 : windowMs;
    const entries = new Map<string, Entry>();
    const counted = found.flatMap(([key, value]) => {
      const text = Buffer.from(key).toString('latin1');
      const before = this.#entries.get(text);
      const { outcomes: total, isRecovered } = decodeOutcomes(value);
      // The counters have 32 bits.
      const all = outcomesBy((name) => (total[name] - (before?.total[name] ?? 0)) >>> 0);
      const target = before?.target ?? decodeTarget(key);
      const outcomes =
        all.unanswered + all.abandoned > 0 && waits(target) ? { ...all, unanswered: 0, abandoned: 0 } : all;
      const hasFailed = Object.values({ ...outcomes, connected: 0 }).some((count) => count > 0);
      const lastFailure = hasFailed ? now : (before?.lastFailure ?? now);
      if (now - lastFailure > keptMs) {
        this.#map.delete(key);
        return [];
      }
      const readings = (before?.readings ?? []).filter(({ time }) => now - time < windowMs);
      if (hasFailed || outcomes.connected > 0) readings.push({ time: now, outcomes });
      entries.set(text, { target, total, readings, lastFailure, isRecovered });
      return hasFailed ? { ...target, outcomes } : [];
    });
    this.#entries = entries;
    return counted;
  }

  /** @returns the outcomes of the last minute. */
  list(now: number): FailedTarget[] {
    return [...this.#entries.values()].map(({ target, readings, lastFailure, isRecovered }) => ({
      ...target,
      outcomes: outcomesBy((name) => readings.reduce((sum, { outcomes }) => sum + outcomes[name], 0)),
      quietMs: Math.round(now - lastFailure),
      isRecovered,
    }));
  }
}
