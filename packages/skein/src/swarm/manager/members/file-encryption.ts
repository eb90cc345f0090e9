import { setTimeout as sleep } from 'node:timers/promises';
import { type Logger, retryMs, SkeinError, unlessAborted, Wakeup } from '../../../base/index.ts';
import type { NodeIdentity } from '../../identity/index.ts';
import type { ManagerKeys } from '../../keys/index.ts';
import type { Store } from '../../store/index.ts';
import type { KeyExchange } from './group/index.ts';
import { dataKeyOf, unlockKeyOf } from './unlock-key.ts';

/** Longest wait until the cluster object is safe. */
const settleTimeoutMs = 3_000;
/** Longest wait of a request for a changed lock, and the pause between its checks. */
const applied = { timeoutMs: 15_000, pollMs: 10 } as const;

export interface FileEncryptionOptions {
  readonly store: Store;
  readonly keys: ManagerKeys;
  readonly exchange: KeyExchange;
  readonly identity: NodeIdentity;
  /** Resolves when the store has everything that was acknowledged before. */
  readonly current: (signal: AbortSignal) => Promise<void>;
  readonly logger: Logger;
}

/**
 * Encrypts and locks this manager's files as the cluster object says: autolock turned on or off, a new unlock key, a new data key.
 * Every manager runs it. A crash at any moment leaves files that open with the former unlock key or with the new one.
 */
export class FileEncryption implements AsyncDisposable {
  readonly #options: FileEncryptionOptions;
  readonly #closing = new AbortController();
  readonly #wakeup = new Wakeup();
  readonly #parts = new DisposableStack();
  #running: Promise<void> | undefined;
  #timer: NodeJS.Timeout | undefined;
  #isWarned = false;

  private constructor(options: FileEncryptionOptions) {
    this.#options = options;
    const unwatch = options.store.watchSettled((events) => {
      if (events.some(({ table }) => table === 'cluster')) this.#wakeup.notify();
    });
    this.#parts.defer(unwatch);
    // A manager that was away cannot read what the others have encrypted meanwhile.
    this.#parts.defer(options.keys.onMissing(() => this.#later()));
  }

  /** Also encrypts the node's TLS key, which a node that was no manager had stored openly. */
  static async start(options: FileEncryptionOptions): Promise<FileEncryption> {
    const encryption = new FileEncryption(options);
    await options.identity.protect(options.keys);
    await encryption.#apply();
    encryption.#wakeup.notify();
    encryption.#running = encryption.#run();
    return encryption;
  }

  /** Applies what has just been changed, so that a restart right after it finds the files locked. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort();
    clearTimeout(this.#timer);
    this.#parts.dispose();
    await this.#running;
    await this.#apply();
  }

  async #run(): Promise<void> {
    while (await this.#wakeup.next(this.#closing.signal)) {
      await this.#options.exchange.exchange(this.#closing.signal);
      await this.#apply();
    }
  }

  #later(): void {
    if (this.#closing.signal.aborted) return;
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.#wakeup.notify();
    }, retryMs.prompt);
  }

  async #apply(): Promise<void> {
    const { store, keys, current, logger } = this.#options;
    const read = () => store.view((tx) => tx.list('cluster'))[0];
    let cluster = read();
    if (!cluster) return;
    try {
      const signal = AbortSignal.timeout(settleTimeoutMs);
      // A manager that was away can get the new data key before its store hears of the lock.
      if (keys.unlockKey && !unlockKeyOf(cluster)) {
        await current(signal);
        cluster = read() ?? cluster;
      }
      // A leader may lose its last changes. Nobody would ever know an unlock key from there.
      await unlessAborted(store.settled(), signal);
    } catch {
      return this.#later();
    }
    try {
      const dataKey = dataKeyOf(cluster);
      if (dataKey && !keys.has(dataKey.id)) this.#later();
      else if (dataKey && dataKey.phase !== 'announced') await this.#encrypt(dataKey.id, dataKey.phase === 'alone');
      this.#lock(unlockKeyOf(cluster));
    } catch (error) {
      logger.error({ err: error }, "could not change the encryption of this manager's files");
      this.#later();
    }
  }

  /** @param isAlone whether nothing from outside needs a former key any more. */
  async #encrypt(id: string, isAlone: boolean): Promise<void> {
    const { store, keys, identity } = this.#options;
    keys.use(id);
    if (!isAlone || keys.dataKeys.length === 1) return;
    store.reseal();
    await identity.protect(keys);
    keys.retire();
  }

  #lock(wanted: ReturnType<typeof unlockKeyOf>): void {
    const { keys, logger } = this.#options;
    if (wanted && !wanted.isKnown) {
      if (!this.#isWarned)
        logger.warn('nobody has read the new unlock key, so it is not used yet: "docker swarm unlock-key" shows it');
      this.#isWarned = true;
      return;
    }
    this.#isWarned = false;
    if (keys.isLockedWith(wanted?.key)) return;
    keys.lock(wanted?.key);
    logger.info({ locked: wanted !== undefined }, "the lock of this manager's files was changed");
  }
}

/**
 * Waits until a manager's files have the cluster's lock. It also waits for the new data key, whose steps raise the cluster's
 * version and would fail the client's next update. If only they take too long, they continue in the background.
 * @throws SkeinError Unavailable if the lock has not changed in time.
 */
export async function lockApplied(store: Store, keys: ManagerKeys, signal: AbortSignal): Promise<void> {
  const deadline = performance.now() + applied.timeoutMs;
  for (;;) {
    const [cluster] = store.view((tx) => tx.list('cluster'));
    const lock = cluster && unlockKeyOf(cluster);
    const isLate = performance.now() > deadline;
    if (keys.isLockedWith(lock?.key) && (!lock || isLate || dataKeyOf(cluster)?.phase === 'alone')) return;
    if (isLate) {
      throw new SkeinError(
        'Unavailable',
        'the swarm was updated, but its leader could not change the lock of its files yet: see its log, and save the key that "docker swarm unlock-key" shows',
      );
    }
    await sleep(applied.pollMs, undefined, { signal });
  }
}
