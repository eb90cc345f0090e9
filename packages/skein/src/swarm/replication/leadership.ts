import { type Clock, delay, type Logger, retryMs, unlessAborted, withTimeout } from '../../base/index.ts';
import type { Sealer } from '../keys/index.ts';
import { type Journal, NotLeader, type ReplicaStore } from '../store/index.ts';
import { decodeHead, type Head } from './entries.ts';
import type { KeyEntry, KeyValues } from './key-values.ts';
import { LeaderJournal } from './leader-journal.ts';
import type { LeaderServices } from './leader-services.ts';
import { Replica } from './replica.ts';
import { SharedCall } from './shared-call.ts';

/** Time after which a read fails if the store cannot be written. */
const failureMs = 3_000;
/** Without a leader, a read has no answer. One that takes this long is a sign of that, until a while after its end. In milliseconds. */
const slowReadMs = 400;
const slowReadCountsMs = 1_000;

/** The journal of a manager that does not lead. */
const readOnly: Journal = {
  admit: () => {
    throw new NotLeader();
  },
  append: () => {
    throw new NotLeader();
  },
  settled: () => Promise.resolve(),
};

export interface LeadershipOptions {
  readonly nodeId: string;
  readonly store: ReplicaStore;
  readonly keyValues: KeyValues;
  readonly sealer: Sealer;
  readonly services: LeaderServices;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly onHead: (head: Head) => void;
}

/**
 * One manager's part in the common journal: it follows the leader, or leads itself. The caller decides which, and makes one
 * call at a time.
 */
export class Leadership implements AsyncDisposable {
  readonly replica: Replica;
  readonly #options: LeadershipOptions;
  readonly #latest = new SharedCall(() => this.#readHead());
  #reading = Infinity;
  #lastSlowRead = -Infinity;
  #journal: LeaderJournal | undefined;
  #following: { readonly stop: AbortController; readonly ended: Promise<void> } | undefined;

  constructor(options: LeadershipOptions) {
    this.#options = options;
    this.replica = new Replica(options);
  }

  /** The journal, while this manager leads. */
  get journal(): LeaderJournal | undefined {
    return this.#journal;
  }

  /** Whether a read of the common store takes long, or one just did. */
  get hasSlowReads(): boolean {
    return this.#isReadingLong || performance.now() - this.#lastSlowRead < slowReadCountsMs;
  }

  get #isReadingLong(): boolean {
    return performance.now() - this.#reading > slowReadMs;
  }

  /** Follows the leader from now on. */
  follow(): void {
    this.#options.store.useJournal(readOnly);
    const stop = new AbortController();
    this.#following = { stop, ended: this.replica.follow(stop.signal) };
  }

  /** Continues to lead with a journal that writes already. undefined: forgets a journal that has ended. */
  adopt(journal: LeaderJournal | undefined): void {
    this.#journal = journal;
  }

  /**
   * Starts to lead: takes over `head`, so that no write of an earlier leader can succeed any more.
   * @throws Error if this manager lacks changes until the signal aborts, or another one leads. It follows again then.
   */
  async claim(managers: readonly string[], signal: AbortSignal): Promise<void> {
    const { nodeId, store, services, keyValues } = this.#options;
    const entry = existing(await keyValues.readHeadAfterElection(signal));
    await this.replica.reach(entry.revision, signal);
    await this.#stopFollowing();
    const journal = new LeaderJournal({ ...this.#options, digest: this.replica.digest });
    const giveUp = () => journal.end();
    signal.addEventListener('abort', giveUp, { once: true });
    try {
      signal.throwIfAborted();
      const head = decodeHead(entry.value);
      journal.start({ head, revision: entry.revision });
      await journal.writeHead({ epoch: head.epoch + 1, leader: nodeId, managers });
    } catch (error) {
      this.follow();
      throw error;
    } finally {
      signal.removeEventListener('abort', giveUp);
    }
    this.#journal = journal;
    store.useJournal(journal);
    await services.open();
  }

  /**
   * Resolves when the store has everything that was acknowledged before.
   * @throws the signal's reason, or the store's error if this manager cannot write its store.
   */
  async current(signal: AbortSignal): Promise<void> {
    for (;;) {
      // A full disk is reported early: waiting does not help.
      const attempt = withTimeout(signal, failureMs);
      try {
        const entry = await unlessAborted(this.#latest.ask(), signal);
        const own = this.#journal?.ended.aborted === false ? this.#journal.head : undefined;
        if (own?.epoch !== decodeHead(entry.value).epoch) await this.replica.reach(entry.revision, attempt);
        return;
      } catch {
        if (attempt.aborted && this.replica.failure) throw this.replica.failure;
        signal.throwIfAborted();
        await delay(this.#options.clock, retryMs.quick, signal).catch(() => undefined);
      }
    }
  }

  /** Stops leading: ends what only the leader runs, takes back what was not safe yet, and follows. */
  async stepDown(): Promise<void> {
    const journal = this.#journal;
    if (!journal) return;
    const lost = journal.end();
    await this.#options.services.close();
    this.#journal = undefined;
    this.#options.store.useJournal(readOnly);
    this.#options.store.lose(lost);
    this.follow();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stepDown();
    await this.#stopFollowing();
  }

  async #readHead(): Promise<KeyEntry> {
    this.#reading = performance.now();
    try {
      return existing(await this.#options.keyValues.readHead(never));
    } finally {
      if (this.#isReadingLong) this.#lastSlowRead = performance.now();
      this.#reading = Infinity;
    }
  }

  async #stopFollowing(): Promise<void> {
    this.#following?.stop.abort();
    await this.#following?.ended;
    this.#following = undefined;
  }
}

/** Calls have timeouts of their own. */
const never = new AbortController().signal;

function existing(head: KeyEntry | undefined): KeyEntry {
  if (!head) throw new Error('the common store of the managers is empty');
  return head;
}
