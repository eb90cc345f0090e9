/** For tests: etcd in memory, and a view of it for each manager that loses requests and responses. */
import { setImmediate as turn } from 'node:timers/promises';
import { headKey, type KeyChange } from '../entries.ts';
import type { KeyEntry, KeyValues, Revision } from '../key-values.ts';

/** The outcome of a call. */
export type Fault = 'none' | 'lost request' | 'lost response' | 'slow';

export class FakeEtcd {
  readonly history: Revision[] = [];
  readonly #keys = new Map<string, KeyEntry>();

  get revision(): bigint {
    return BigInt(this.history.length);
  }

  read(key: string): KeyEntry | undefined {
    return this.#keys.get(key);
  }

  all(): Revision {
    return { revision: this.revision, changes: [...this.#keys].map(([key, { value }]) => ({ key, value })) };
  }

  write(after: bigint, changes: readonly KeyChange[]): bigint | undefined {
    if ((this.#keys.get(headKey)?.revision ?? 0n) !== after) return undefined;
    const revision = this.revision + 1n;
    const keys = new Set(changes.map(({ key }) => key));
    if (keys.size !== changes.length) throw new Error('a key occurs twice in a transaction');
    const effective = changes.filter(({ key, value }) => value || this.#keys.has(key));
    for (const { key, value } of effective) {
      if (value) this.#keys.set(key, { value, revision });
      else this.#keys.delete(key);
    }
    this.history.push({ revision, changes: effective });
    return revision;
  }

  /** @param fault decides about each call. */
  connect(fault: () => Fault = () => 'none'): KeyValues {
    const call = async <T>(answer: () => T, signal: AbortSignal): Promise<T> => {
      const what = fault();
      for (let i = 0; i < (what === 'slow' ? 20 : 1); i++) await turn();
      signal.throwIfAborted();
      if (what === 'lost request') throw new Error('the request was lost');
      const result = answer();
      await turn();
      if (what === 'lost response') throw new Error('the response was lost');
      return result;
    };
    return {
      write: (after, changes, signal) => call(() => this.write(after, changes), signal),
      readHead: (signal) => call(() => this.read(headKey), signal),
      readHeadAfterElection: (signal) => call(() => this.read(headKey), signal),
      readOwnHead: (signal) => call(() => this.read(headKey), signal),
      readAll: (signal) => call(() => this.all(), signal),
      watch: (after, signal) => this.#watch(after, signal),
    };
  }

  async *#watch(after: bigint, signal: AbortSignal): AsyncIterable<Revision> {
    for (let next = Number(after); ;) {
      const revision = this.history[next];
      if (revision) next++;
      await turn();
      signal.throwIfAborted();
      if (revision) yield revision;
    }
  }
}
