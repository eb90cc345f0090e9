/** A journal makes the commits of several managers safe. A single manager has none: its file is enough. */
import type { StoredChange } from './file.ts';
import type { Note, Store, StoreEvent } from './types.ts';

/** One committed transaction. `changes` are the encoded `events`, in the same order. */
export interface Commit {
  readonly version: bigint;
  readonly events: readonly StoreEvent[];
  readonly changes: readonly StoredChange[];
  readonly notes: readonly NoteChange[];
}

export interface NoteChange extends Note {
  readonly previous: string | undefined;
}

/** Orders commits and makes them safe. */
export interface Journal {
  /** Called before each transaction. @throws NotLeader, or SkeinError Unavailable while too many commits wait. */
  admit(): void;
  /** Takes a commit, in order. @throws SkeinError if the transaction must be rolled back. */
  append(commit: Commit): void;
  /** Resolves when every commit so far is safe. @throws SkeinError Unavailable if one of them was lost. */
  settled(): Promise<void>;
}

/** Changes that a journal has made safe, from this manager or another one. */
export interface ReplicaChanges {
  /** The store's version after the changes. */
  readonly version: bigint;
  /** The journal's own counter, which the file remembers. */
  readonly revision: bigint;
  readonly changes: readonly StoredChange[];
  readonly notes: readonly Note[];
}

/** A store whose commits another journal can order. Only `swarm/replication` uses more than `Store`. */
export interface ReplicaStore extends Store {
  /** The revision of the last changes in the file. */
  readonly revision: bigint;
  /** Hands all further commits to `journal`. undefined: to the file, where each is safe at once. */
  useJournal(journal: Journal | undefined): void;
  /** Makes changes of another manager, which are safe already. @throws SkeinError Internal if one cannot be read. */
  apply(changes: ReplicaChanges): void;
  /** Writes own commits to the file that the journal has made safe, and tells those who watch settled commits. */
  settle(changes: ReplicaChanges, commits: readonly Commit[]): void;
  /**
   * Moves the packed rows to their tables, in several transactions. Call it once no manager runs 0.5.0. If it is interrupted, the
   * next transaction of any leader completes it first. @throws like `update`.
   */
  convert(): void;
  /** Makes sure that the file is on disk. */
  sync(): void;
  /** Reverses the last commits, which are lost. `commits` are in their original order. */
  lose(commits: readonly Commit[]): void;
  /** The content of the file: everything that is settled. */
  stored(): { readonly changes: readonly StoredChange[]; readonly notes: readonly Note[] };
}
