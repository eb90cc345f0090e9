import { Backoff, errorText, type Logger } from '../../../base/index.ts';
import type { ManagerKeys } from '../../keys/index.ts';
import type { ReplicationMember } from '../../replication/index.ts';
import type { Store } from '../../store/index.ts';
import { Worker } from '../model/worker.ts';
import type { KeyExchange } from './group/index.ts';
import { type DataKeyPhase, dataKeyOf, unlockKeyOf, withDataKey } from './unlock-key.ts';

/** Pause before the managers are asked again, or a failed step is repeated. It starts short, because a client waits. */
const pace = { firstMs: 10, longestMs: 500 };

export interface DataKeyRotationOptions {
  readonly store: Store;
  readonly keys: ManagerKeys;
  readonly exchange: KeyExchange;
  readonly ownId: string;
  readonly members: () => readonly ReplicationMember[];
  readonly logger: Logger;
}

/**
 * Gives the cluster a new data key after autolock was turned on, because the former one was on the managers' disks without
 * protection. Runs on the leader. Each step is recorded in the cluster object, where the next leader continues.
 */
export class DataKeyRotation implements AsyncDisposable {
  readonly #options: DataKeyRotationOptions;
  readonly #worker: Worker;
  readonly #backoff = new Backoff(pace);

  constructor(options: DataKeyRotationOptions) {
    this.#options = options;
    this.#worker = new Worker(
      options.store,
      ({ table }) => table === 'cluster',
      (signal) => this.#run(signal),
    );
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#worker[Symbol.asyncDispose]();
  }

  async #run(signal: AbortSignal): Promise<void> {
    try {
      if (await this.#step(signal)) return this.#backoff.reset();
    } catch (error) {
      if (signal.aborted) return;
      this.#options.logger.warn({ error: errorText(error) }, 'could not encrypt the cluster with a new key; retrying');
    }
    this.#worker.runAgainIn(this.#backoff.next());
  }

  /** Takes the next step. Recording it wakes this loop again. @returns false if the step has to wait. */
  async #step(signal: AbortSignal): Promise<boolean> {
    const { store, keys, logger } = this.#options;
    const cluster = store.view((tx) => tx.list('cluster'))[0];
    const dataKey = cluster && dataKeyOf(cluster);
    const lock = cluster && unlockKeyOf(cluster);
    if (!lock?.isKnown || dataKey?.phase === 'alone') return true;
    // The new key must never be on a disk without protection.
    if (!keys.isLockedWith(lock.key)) return false;
    if (!dataKey || (dataKey.phase === 'announced' && !keys.has(dataKey.id))) {
      this.#record(keys.prepare(), 'announced');
    } else if (dataKey.phase === 'announced') {
      await this.#options.exchange.exchange(signal);
      if (!this.#isWidelyKnown(dataKey.id)) return false;
      keys.use(dataKey.id);
      this.#record(dataKey.id, 'used');
    } else {
      keys.use(dataKey.id);
      await store.rewrite();
      this.#record(dataKey.id, 'alone');
      logger.info('the cluster is encrypted with a new key');
    }
    return true;
  }

  /** Losing this manager must not lose the key: a majority needs it, and everyone who can be reached. */
  #isWidelyKnown(id: string): boolean {
    const { exchange, members, ownId } = this.#options;
    const all = members();
    const holders = all.filter(({ nodeId }) => nodeId === ownId || exchange.has(nodeId, id));
    return 2 * holders.length > all.length && all.every((member) => !member.reachable || holders.includes(member));
  }

  #record(id: string, phase: DataKeyPhase): void {
    this.#options.store.update((tx) => {
      for (const cluster of tx.list('cluster')) tx.update('cluster', withDataKey(cluster, id, phase));
    });
  }
}
