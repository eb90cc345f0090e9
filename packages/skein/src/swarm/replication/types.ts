/** The contract between a manager and the replication of its store. */
import type { Duplex } from 'node:stream';
import type { Logger } from '../../base/index.ts';
import type { Sealer, Store } from '../store/index.ts';

/** Byte streams between managers. Whoever provides it checks that the other side is a manager of this cluster. */
export interface PeerNetwork {
  /** @throws Error if the manager cannot be reached, or the signal's reason. */
  connect(nodeId: string, signal: AbortSignal): Promise<Duplex>;
  /** Calls `listener` for each stream that another manager opens. @returns a function that removes the listener. */
  onStream(listener: (nodeId: string, stream: Duplex) => void): () => void;
  /** @returns the addresses that managers have given here, by node ID. */
  learnedAddresses?(): Record<string, string>;
  /** Takes the address that a third manager has learned. */
  suggest?(nodeId: string, address: string): void;
}

/** `alone`: the only manager, which always leads. `leaderless`: too few managers are reachable, or they are electing. */
export type ReplicationState = 'alone' | 'leading' | 'following' | 'leaderless';

export interface ReplicationMember {
  readonly nodeId: string;
  readonly reachable: boolean;
  readonly leader: boolean;
}

/** A manager's etcd, as plain JSON. The doctors of different versions exchange it. */
export type EtcdCondition =
  /** `missing`: it is not installed. `starting`: it has had no leader since its start. `unknown`: it has not answered in time. */
  | { readonly state: 'missing' | 'starting' | 'unknown' }
  /** It ends again and again. `reason` has its exit code and its last lines. */
  | { readonly state: 'failing'; readonly program: string; readonly reason: string }
  /** `processState` is the kernel's letter, as in `ps`. */
  | { readonly state: 'hanging'; readonly pid: number; readonly processState: string }
  | {
      readonly state: 'running';
      readonly hasLeader: boolean;
      /** Bytes of its database, of the data in it, and its limit. */
      readonly size: number;
      readonly used: number;
      readonly quota: number;
      /** Of any member, such as `NOSPACE`. */
      readonly alarms: readonly string[];
      /** Why the manager cannot copy etcd's changes into its store. */
      readonly storeError?: string;
    };

/** The result of `add`, with which the new manager opens. It can be sent as JSON and contains no secrets. */
export interface Invitation {
  /** Grows with each `force-new-cluster`. Managers of different incarnations never talk to each other. */
  readonly incarnation: number;
  /** The node IDs of all managers, the new one among them. */
  readonly managers: readonly string[];
}

export interface ReplicationOptions {
  /** Holds `store.db`, `replication.json` and etcd's files. Created if missing. */
  readonly directory: string;
  /** This manager's node ID. */
  readonly nodeId: string;
  readonly network: PeerNetwork;
  /** Encrypts what is stored, here and in etcd. All managers have the same keys. */
  readonly sealer: Sealer;
  readonly logger: Logger;
  /** Silence of the leader after which this manager wants another one, in milliseconds. The default is four seconds. */
  readonly electionMs?: number | undefined;
  /** Size of etcd's database from which it refuses writes. */
  readonly quotaBytes?: number | undefined;
  /**
   * - `resume` (default): continues with what the directory contains. An empty one becomes the store of a single manager.
   * - `join`: becomes a manager of an existing cluster. The directory's former content is deleted. `remember` makes sure that
   *   this manager resumes after a crash, and is called before its vote counts: the others may need it for their majority.
   *   `signal` ends the attempt.
   * - `force-new`: makes this the only manager, with everything that it knows to be committed.
   */
  readonly begin?:
    | { readonly kind: 'resume' }
    | {
        readonly kind: 'join';
        readonly invitation: Invitation;
        readonly remember?: () => Promise<void>;
        readonly signal?: AbortSignal;
      }
    | { readonly kind: 'force-new' };
  /** Called once if this manager no longer belongs to the cluster: it was removed, or a newer cluster took its place. */
  readonly onExpelled?: (reason: string) => void;
}

export interface CurrentOptions {
  /** For requests that have an answer without a leader, too: they do not wait once there has been none for three seconds. */
  readonly isOptional?: boolean;
}

/** The store of this manager, kept equal on all managers. Disposing of it keeps the membership. */
export interface Replication extends AsyncDisposable {
  readonly store: Store;
  readonly state: ReplicationState;
  /** The leader's node ID, as far as this manager knows. */
  readonly leaderId: string | undefined;
  /** Calls `listener` after each change of `state`, `leaderId` or `members()`. @returns a function that removes it. */
  watch(listener: () => void): () => void;
  /**
   * Runs `lead` whenever this manager starts to lead, and disposes of its result before anybody else can lead. Call it once.
   * @returns when `lead` has returned, if this manager leads now; otherwise at once.
   * @throws what `lead` throws at this first time. Later, a failure passes the leadership on.
   */
  whileLeading(lead: () => Promise<AsyncDisposable>): Promise<void>;
  /**
   * Resolves when the store contains everything that was acknowledged anywhere before this call.
   * @throws RpcError after 20 seconds, with Docker's message if there is no leader; the store's error if it cannot be
   * written; or the signal's reason.
   */
  current(signal: AbortSignal, options?: CurrentOptions): Promise<void>;
  /** Takes at most a second. @returns undefined on a single manager, which has no etcd. */
  etcdCondition(): Promise<EtcdCondition | undefined>;
  /** All managers, this one among them. */
  members(): readonly ReplicationMember[];
  /**
   * On the leader: adds a manager, which then opens its replication with the result. It counts for majorities once its store is
   * complete. If that takes more than a minute, it is removed again.
   * @param knowsTables false for a manager of 0.5.0.
   * @throws NotLeader, or SkeinError FailedPrecondition if this host has no etcd or the new manager cannot open the store,
   * Unavailable while another manager joins.
   */
  add(nodeId: string, signal: AbortSignal, knowsTables?: boolean): Promise<Invitation>;
  /**
   * On the leader: removes another manager, dead or alive. With the last one, this manager is alone again.
   * @throws NotLeader, or SkeinError FailedPrecondition if the rest would have no majority.
   */
  remove(nodeId: string, signal: AbortSignal): Promise<void>;
  /** Passes the leadership to another reachable manager. @throws SkeinError FailedPrecondition if there is none. */
  transfer(): Promise<void>;
}
