import { type Clock, delay, errorText, type Logger, RepeatedMessages, retryMs } from '../../base/index.ts';
import type { Sealer } from '../keys/index.ts';
import type { ReplicaChanges, ReplicaStore } from '../store/index.ts';
import { type Changes, ContentDigest, decodeChanges, decodeHead, type Head, type KeyChange } from './entries.ts';
import { type KeyValues, NoHistory, type Revision } from './key-values.ts';

export interface ReplicaOptions {
  readonly store: ReplicaStore;
  readonly keyValues: KeyValues;
  readonly sealer: Sealer;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called with each `head` that the store has reached. */
  readonly onHead: (head: Head) => void;
}

/** The replica missed something, or etcd delivered something wrong. */
class Diverged extends Error {
  override readonly name = 'Diverged';
}

/** Keeps this manager's store equal to the leader's, by repeating each revision of etcd. */
export class Replica {
  readonly #options: ReplicaOptions;
  /** Resolved when the store has reached their revision. */
  readonly #waiting = new Set<{ revision: bigint; resolve: () => void }>();
  readonly #repeats: RepeatedMessages;
  #digest = new ContentDigest();
  #failure: unknown;

  constructor(options: ReplicaOptions) {
    this.#options = options;
    this.#repeats = new RepeatedMessages(options.logger);
  }

  /** Why this manager cannot write its store, if so. Its disk may be full. */
  get failure(): unknown {
    return this.#failure;
  }

  /** The digest of the store's content, for the journal of a manager that starts to lead. */
  get digest(): ContentDigest {
    return this.#digest;
  }

  /** Follows until the signal aborts. It resumes where the store's file ends. */
  async follow(signal: AbortSignal): Promise<void> {
    const { store, keyValues, clock, logger } = this.#options;
    this.#digest = contentOf(store);
    let complete = store.revision > 0n;
    while (!signal.aborted) {
      try {
        if (complete) await this.#tellHead(signal);
        else await this.readAll(signal);
        complete = true;
        for await (const revision of keyValues.watch(store.revision, signal)) this.#apply(revision);
      } catch (error) {
        if (signal.aborted) return;
        if (error instanceof NoHistory || error instanceof Diverged) complete = false;
        logger.debug({ error: errorText(error), complete }, 'the replica of the cluster store starts again');
      }
      await delay(clock, retryMs.quick, signal).catch(() => undefined);
    }
  }

  /** Reports the present `head`: a quiet cluster may not write a new one for hours. @throws Error if etcd is behind the store. */
  async #tellHead(signal: AbortSignal): Promise<void> {
    const { store, keyValues, onHead } = this.#options;
    const entry = await keyValues.readOwnHead(signal);
    if (!entry || entry.revision < store.revision) throw new Error(`etcd is still behind revision ${store.revision}`);
    // The watch delivers a later one.
    if (entry.revision === store.revision) onHead(decodeHead(entry.value));
  }

  /** Makes the store equal to what this member of etcd has. @returns its `head`. @throws Error if that is older than the store. */
  async readAll(signal: AbortSignal): Promise<Head> {
    const { store, keyValues, onHead } = this.#options;
    const { revision, changes } = await keyValues.readAll(signal);
    signal.throwIfAborted();
    const { head, ...content } = this.#decode(changes);
    if (!head || revision < store.revision) throw new Error(`etcd is still at revision ${revision}`);
    this.#digest = contentOf(store);
    const difference = this.#digest.difference(content);
    const { digest, keep } = this.#digest.after(difference);
    if (digest !== head.digest) throw new Diverged(`the content has digest ${digest} instead of ${head.digest}`);
    this.#write({ version: BigInt(head.version), revision, ...difference });
    keep();
    onHead(head);
    this.#tell(revision);
    return head;
  }

  /** Resolves when the store has the changes of `revision`. @throws the signal's reason. */
  reach(revision: bigint, signal: AbortSignal): Promise<void> {
    if (this.#options.store.revision >= revision) return Promise.resolve();
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const waiting = { revision, resolve };
    const stop = () => reject(signal.reason);
    this.#waiting.add(waiting);
    signal.addEventListener('abort', stop, { once: true });
    if (signal.aborted) stop();
    return promise.finally(() => {
      this.#waiting.delete(waiting);
      signal.removeEventListener('abort', stop);
    });
  }

  #apply({ revision, changes }: Revision): void {
    const { store, onHead } = this.#options;
    if (revision <= store.revision) throw new Diverged(`etcd went back to revision ${revision}`);
    const { head, ...content } = this.#decode(changes);
    const { digest, keep } = this.#digest.after(content);
    if (head?.digest !== digest) throw new Diverged(`revision ${revision} does not follow from the replica's state`);
    this.#write({ version: BigInt(head.version), revision, ...content });
    keep();
    onHead(head);
    this.#tell(revision);
  }

  #write(changes: ReplicaChanges): void {
    try {
      this.#options.store.apply(changes);
      this.#failure = undefined;
    } catch (error) {
      this.#failure = error;
      this.#repeats.warn(
        errorText(error),
        { error: errorText(error) },
        "this manager cannot follow the leader's changes",
      );
      throw error;
    }
  }

  /** @throws Diverged if something cannot be read, perhaps because this manager does not have its key yet, or no longer. */
  #decode(changes: readonly KeyChange[]): Changes & { head: Head | undefined } {
    try {
      return decodeChanges(changes, this.#options.sealer);
    } catch (cause) {
      throw new Diverged(errorText(cause), { cause });
    }
  }

  #tell(revision: bigint): void {
    for (const waiting of this.#waiting) if (waiting.revision <= revision) waiting.resolve();
  }
}

/** @returns the digest of what the store's file contains. */
export function contentOf(store: ReplicaStore): ContentDigest {
  const digest = new ContentDigest();
  digest.after(store.stored()).keep();
  return digest;
}
