/** The part of etcd that the managers' common journal needs. Tests replace it with one that loses responses. */
import type { KeyChange } from './entries.ts';

export interface KeyEntry {
  readonly value: Uint8Array;
  /** The revision that wrote it. */
  readonly revision: bigint;
}

/** All changes of one transaction. */
export interface Revision {
  readonly revision: bigint;
  readonly changes: readonly KeyChange[];
}

export interface KeyValues {
  /**
   * Makes all changes together, if `head` was last written by revision `after` (0: never).
   * @returns the new revision, or undefined if somebody else wrote `head`.
   * @throws Error if it is unknown whether the changes were made.
   */
  write(after: bigint, changes: readonly KeyChange[], signal: AbortSignal): Promise<bigint | undefined>;
  /** @returns `head` as the majority has it now. */
  readHead(signal: AbortSignal): Promise<KeyEntry | undefined>;
  /**
   * Like `readHead`, for a member that was just elected. Until it has committed something, etcd drops other reads, and repeats them
   * after half a second.
   */
  readHeadAfterElection(signal: AbortSignal): Promise<KeyEntry | undefined>;
  /** @returns `head` as this member has it, perhaps a little late. */
  readOwnHead(signal: AbortSignal): Promise<KeyEntry | undefined>;
  /** @returns everything as this member has it, perhaps a little late. */
  readAll(signal: AbortSignal): Promise<Revision>;
  /** Yields each revision after `after`, in order. @throws NoHistory */
  watch(after: bigint, signal: AbortSignal): AsyncIterable<Revision>;
}

/** The revisions are not available one by one, because they were removed or this member is joining: read everything instead. */
export class NoHistory extends Error {
  override readonly name = 'NoHistory';
}
