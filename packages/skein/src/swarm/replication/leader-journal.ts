import { type Clock, delay, errorText, type Logger, RpcError, retryMs } from '../../base/index.ts';
import type { Sealer } from '../keys/index.ts';
import { type Commit, type Journal, NotLeader, type ReplicaStore } from '../store/index.ts';
import {
  type Changes,
  type ContentDigest,
  encodeChanges,
  encodeHead,
  formatAfter,
  type Head,
  type KeyChange,
  mergeCommits,
} from './entries.ts';
import { quotaReached } from './errors.ts';
import type { KeyValues } from './key-values.ts';
import { leaderTimeoutMs } from './timing.ts';

/** Most changes and bytes that are written together. A single commit may be larger. */
const maxBatchChanges = 500;
const maxBatchBytes = 1024 * 1024;
/** Limit of what waits for etcd. Beyond it, the store refuses new transactions. */
const maxWaitingBytes = 16 * 1024 * 1024;

/** How long a write waits for the managers to end etcd's space alarm, in milliseconds. */
const alarmTimeoutMs = 30_000;

export interface LeaderJournalOptions {
  readonly store: ReplicaStore;
  readonly keyValues: KeyValues;
  readonly sealer: Sealer;
  readonly digest: ContentDigest;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Where the journal continues: `head` as it was written last, and by which revision. */
export interface JournalPosition {
  readonly head: Head;
  readonly revision: bigint;
}

/** A commit that is not safe yet, or a change of `head` alone. */
interface Waiting {
  readonly commit: Commit | undefined;
  readonly bytes: number;
  readonly since: number;
  readonly done: PromiseWithResolvers<void>;
}

/**
 * The journal of the leader. Commits take effect at once and wait here. One etcd transaction at a time takes what has queued up,
 * so their order is kept. A transaction only succeeds if nobody else has written `head`: after that, this manager has stopped
 * leading, and what waits is lost.
 */
export class LeaderJournal implements Journal {
  readonly #options: LeaderJournalOptions;
  readonly #ended = new AbortController();
  /** BOUNDED by maxWaitingBytes. */
  #queue: Waiting[] = [];
  #waitingBytes = 0;
  /** `head` with the next write. */
  #head: Head | undefined;
  #position: JournalPosition | undefined;
  #paused = true;
  #draining = false;
  #writing: Promise<void> | undefined;
  /** Since when etcd has refused the present write because of its quota. */
  #fullSince: number | undefined;

  /** Keeps all commits waiting until `start`. */
  constructor(options: LeaderJournalOptions) {
    this.#options = options;
  }

  /** Aborts when another manager has taken over, or after `end`. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  /** `head` as this manager wrote it last. */
  get head(): Head | undefined {
    return this.#position?.head;
  }

  admit(): void {
    if (this.#ended.signal.aborted || this.#draining) throw new NotLeader();
    const oldest = this.#queue[0];
    const late = oldest !== undefined && this.#options.clock.elapsed() - oldest.since > leaderTimeoutMs;
    if (late || this.#waitingBytes > maxWaitingBytes)
      throw new RpcError('Unavailable', 'too many changes wait for a majority of the managers');
  }

  append(commit: Commit): void {
    const bytes = commit.changes.reduce((sum, { body }) => sum + (body?.length ?? 0), 0);
    this.#enqueue(commit, bytes);
  }

  async settled(): Promise<void> {
    if (this.#ended.signal.aborted) throw lostLeadership();
    await this.#queue.at(-1)?.done.promise;
  }

  /** Writes `head` with these fields. @throws RpcError Unavailable if this manager stopped leading. */
  async writeHead(change: Partial<Pick<Head, 'epoch' | 'leader' | 'managers'>>): Promise<void> {
    if (this.#ended.signal.aborted || !this.#head) throw lostLeadership();
    this.#head = { ...this.#head, ...change };
    await this.#enqueue(undefined, 0).done.promise;
  }

  /** Refuses new transactions, and resolves when everything before is safe. @throws RpcError Unavailable if it was lost. */
  async drain(): Promise<void> {
    this.#draining = true;
    await this.settled();
  }

  /** Writes from now on, after `position`. */
  start(position: JournalPosition): void {
    this.#position = position;
    this.#head = position.head;
    this.#paused = false;
    this.#write();
  }

  /** Lets commits wait. Resolves when no write is running any more. @throws RpcError Unavailable as above. */
  async pause(): Promise<void> {
    this.#paused = true;
    await this.#writing;
    if (this.#ended.signal.aborted) throw lostLeadership();
  }

  /** Writes again after `pause`. */
  resume(): void {
    this.#paused = false;
    this.#write();
  }

  /** Ends the journal and fails all who wait. @returns the commits that are not safe. */
  end(): readonly Commit[] {
    this.#lose();
    const lost = this.#queue;
    this.#queue = [];
    return lost.flatMap(({ commit }) => commit ?? []);
  }

  /** Ends the paused journal. The store's own file takes the waiting commits, and all further ones. */
  release(): void {
    const { store } = this.#options;
    this.#ended.abort();
    store.useJournal(undefined);
    const commits = this.#queue.flatMap(({ commit }) => commit ?? []);
    for (const commit of commits) store.settle({ ...commit, revision: 0n }, [commit]);
    for (const { done } of this.#queue) done.resolve();
    this.#queue = [];
  }

  #lose(error = lostLeadership()): void {
    this.#ended.abort();
    for (const { done } of this.#queue) done.reject(error);
  }

  #enqueue(commit: Commit | undefined, bytes: number): Waiting {
    const done = Promise.withResolvers<void>();
    // Perhaps nobody waits for it.
    done.promise.catch(() => undefined);
    const waiting = { commit, bytes, since: this.#options.clock.elapsed(), done };
    this.#queue.push(waiting);
    this.#waitingBytes += bytes;
    this.#write();
    return waiting;
  }

  #write(): void {
    if (!this.#paused && this.#queue.length > 0) this.#writing ??= this.#writeAll();
  }

  async #writeAll(): Promise<void> {
    // Commits of the same turn go together.
    await new Promise(setImmediate);
    try {
      while (!this.#paused && this.#queue.length > 0 && !this.#ended.signal.aborted) await this.#writeBatch();
    } catch (error) {
      if (!this.#ended.signal.aborted) {
        this.#options.logger.error({ err: error }, 'this manager stops leading: it cannot write the cluster store');
        this.#lose(error instanceof RpcError ? error : undefined);
      }
    } finally {
      this.#writing = undefined;
    }
  }

  async #writeBatch(): Promise<void> {
    const { digest, store } = this.#options;
    const batch = this.#batch();
    const commits = batch.flatMap(({ commit }) => commit ?? []);
    const merged = mergeCommits(commits);
    const next = digest.after(merged);
    const version = commits.at(-1)?.version;
    const position = await this.#advance(merged, next.digest, version);
    // After `end`, its caller has taken the commits. They will return from etcd.
    if (!position || this.#ended.signal.aborted) return;
    next.keep();
    this.#queue.splice(0, batch.length);
    for (const { bytes, done } of batch) {
      this.#waitingBytes -= bytes;
      done.resolve();
    }
    store.settle({ version: BigInt(position.head.version), revision: position.revision, ...merged }, commits);
  }

  /** Writes changes with a new `head`. @returns the new position, or undefined if this manager has stopped leading. */
  async #advance(changes: Changes, digest: string, version?: bigint): Promise<JournalPosition | undefined> {
    const { sealer } = this.#options;
    const position = this.#position;
    if (!position || !this.#head) throw new Error('the journal has not started');
    const head: Head = {
      ...this.#head,
      format: formatAfter(position.head.format, changes),
      version: version === undefined ? position.head.version : String(version),
      digest,
      serial: position.head.serial + 1,
    };
    const revision = await this.#writeSurely(position.revision, [encodeHead(head), ...encodeChanges(changes, sealer)]);
    if (revision === undefined) {
      this.#lose();
      return undefined;
    }
    this.#position = { head, revision };
    return this.#position;
  }

  /** @returns as many waiting commits as fit into one write, at least one. */
  #batch(): Waiting[] {
    let [changes, bytes] = [0, 0];
    const end = this.#queue.findIndex((waiting) => {
      changes += (waiting.commit?.changes.length ?? 0) + (waiting.commit?.notes.length ?? 0);
      bytes += waiting.bytes;
      return changes > maxBatchChanges || bytes > maxBatchBytes;
    });
    return this.#queue.slice(0, end === -1 ? undefined : Math.max(end, 1));
  }

  /** Repeats a write until its outcome is known. @returns its revision, or undefined if another manager leads. */
  async #writeSurely(after: bigint, changes: readonly KeyChange[]): Promise<bigint | undefined> {
    const { keyValues, clock } = this.#options;
    const signal = this.#ended.signal;
    this.#fullSince = undefined;
    for (;;) {
      const revision = await this.#attempt(() => keyValues.write(after, changes, signal));
      if (revision !== undefined) return revision;
      // No response, or somebody wrote `head`: perhaps this write itself.
      const head = await this.#attempt(async () => ({ entry: await keyValues.readHead(signal) }));
      if (head?.entry && Buffer.from(changes[0]?.value ?? []).equals(head.entry.value)) return head.entry.revision;
      if (head && (head.entry?.revision ?? 0n) !== after) return undefined;
      if (head && clock.elapsed() - (this.#fullSince ?? Infinity) > alarmTimeoutMs) throw quotaReached();
      await delay(clock, this.#fullSince === undefined ? retryMs.immediate : retryMs.prompt, signal);
    }
  }

  /** @returns undefined if the call fails. @throws the reason once the journal has ended. */
  async #attempt<T>(call: () => Promise<T>): Promise<T | undefined> {
    try {
      return await call();
    } catch (error) {
      this.#ended.signal.throwIfAborted();
      if (errorText(error).includes('database space exceeded')) this.#fullSince ??= this.#options.clock.elapsed();
      this.#options.logger.debug({ error: errorText(error) }, 'a write to the cluster store has no answer yet');
      return undefined;
    }
  }
}

function lostLeadership(): RpcError {
  return new RpcError('Unavailable', 'raft: failed to process the request: node lost leader status');
}
