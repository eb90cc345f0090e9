/** Measures how long other hosts have not answered this one. A fenced host and its witnesses do that in the same way (ADR 0011). */
import { type Clock, delay } from '../time/clock.ts';

/** @returns whether a host's kernel answers, within a second or two. @throws Error if this host cannot ask. */
export type Probe = (address: string) => Promise<boolean>;

export const probePauseMs = 1_000;
/** A witness that has not looked for this long may have missed an answer. */
const longestGapMs = 5_000;

/** The witness's side. BOUNDED by the suspects of the last heartbeat. */
export class Silences implements Disposable {
  readonly #probe: Probe;
  readonly #clock: Clock;
  readonly #watches = new Map<string, { readonly end: AbortController; since: number; until: number }>();

  constructor(probe: Probe, clock: Clock) {
    this.#probe = probe;
    this.#clock = clock;
  }

  /** In milliseconds, by address. */
  get report(): Record<string, number> {
    const now = this.#clock.elapsed();
    const fresh = [...this.#watches].filter(([, { until }]) => now - until <= longestGapMs);
    return Object.fromEntries(fresh.map(([address, { since, until }]) => [address, until - since]));
  }

  watch(suspects: readonly string[]): void {
    for (const [address, { end }] of this.#watches) {
      if (suspects.includes(address)) continue;
      end.abort();
      this.#watches.delete(address);
    }
    for (const address of suspects) if (!this.#watches.has(address)) void this.#follow(address);
  }

  [Symbol.dispose](): void {
    this.watch([]);
  }

  async #follow(address: string): Promise<void> {
    const clock = this.#clock;
    const watch = { end: new AbortController(), since: clock.elapsed(), until: clock.elapsed() };
    this.#watches.set(address, watch);
    while (!watch.end.signal.aborted) {
      // A probe that could not be sent proves no silence.
      const answers = await this.#probe(address).catch(() => true);
      const now = clock.elapsed();
      if (answers || now - watch.until > longestGapMs) watch.since = now;
      watch.until = now;
      await delay(clock, probePauseMs, watch.end.signal).catch(() => {});
    }
  }
}

export interface Lease {
  readonly witnesses: readonly string[];
  readonly patienceMs: number;
  /** When a leader last heard the daemon, by the watch's clock. */
  readonly heardMs: number;
}

/** A probe that could not be sent proves no contact. */
export async function anyAnswers(probe: Probe, addresses: readonly string[]): Promise<boolean> {
  return (await Promise.all(addresses.map((address) => probe(address).catch(() => false)))).includes(true);
}

/**
 * The fenced host's side. It asks once more before it decides, so a pause of this process alone stops nothing.
 * @param read returns undefined to end the watch.
 * @returns the lease when it has run out.
 */
export async function untilIsolated<L extends Lease>(
  read: () => L | undefined,
  probe: Probe,
  clock: Clock,
): Promise<L | undefined> {
  let contactMs = Number.NEGATIVE_INFINITY;
  for (let lease = read(); lease; lease = read()) {
    const askedMs = clock.elapsed();
    if (await anyAnswers(probe, lease.witnesses)) contactMs = askedMs;
    else {
      const latest = read();
      if (latest && askedMs - Math.max(contactMs, latest.heardMs) >= latest.patienceMs) return latest;
    }
    await delay(clock, probePauseMs);
  }
  return undefined;
}
