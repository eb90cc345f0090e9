/** The contract of the store: the cluster's objects with transactions, versions and events, crash-safe on disk. */
import type { TimelineEntry } from '../../base/engine-api/index.ts';
import type {
  Cluster,
  Config,
  DataPathChange,
  DataWriter,
  Grant,
  NameRecord,
  Network,
  Node,
  NodeDrain,
  RebalanceQueue,
  Restore,
  Revocations,
  Secret,
  Service,
  Task,
  VolumeClaim,
  VolumeMove,
} from '../../base/swarmkit/gen/objects_pb.js';

/** swarmkit's tables and their objects (objects.proto). */
export interface Tables {
  cluster: Cluster;
  node: Node;
  service: Service;
  task: Task;
  network: Network;
  secret: Secret;
  config: Config;
}
export type TableName = keyof Tables;
/** The tables whose objects can have addresses on networks. */
export type AttachedTable = 'node' | 'service' | 'task';

/** Skein's own tables and their rows. */
export interface Rows {
  claim: VolumeClaim;
  writer: DataWriter;
  grant: Grant;
  certificate: NameRecord;
  event: TimelineEntry;
  /** The moves under way, and the last ones that have ended. */
  move: VolumeMove;
  /** For each node: the drain under way, or the last one. */
  drain: NodeDrain;

  // Each of the following tables has at most one row. That of an operation stays until the next one begins.
  rebalancing: RebalanceQueue;
  dataPathChange: DataPathChange;
  restore: Restore;
  revocations: Revocations;
  /** A private key as PEM. */
  acmeAccount: { readonly key: string };
  /** `failure` says why the last message did not arrive. */
  webhook: { readonly address: string; readonly failure: string };
  /** `observe/alarms` has its shape. */
  alarms: object;
  conversion: { readonly isComplete: boolean };
}
export type RowTable = keyof Rows;

export interface Row<T extends RowTable = RowTable> {
  readonly id: string;
  readonly value: Rows[T];
}

/** The content of all tables, as events have it. */
export type Items = Tables & { [T in RowTable]: Row<T> };
export type AnyTable = keyof Items;

/** A consistent view. Clone objects before changing them. */
export interface ReadTransaction {
  get<T extends TableName>(table: T, id: string): Tables[T] | undefined;
  /** Exact name (spec.annotations.name; a task's annotations.name). */
  findByName<T extends TableName>(table: T, name: string): Tables[T] | undefined;
  list<T extends TableName>(table: T): Tables[T][];
  tasksByNode(nodeId: string): Task[];
  tasksByService(serviceId: string): Task[];
  /** The tasks that have not reached the state ASSIGNED, oldest first. */
  unassignedTasks(): Task[];
  /** The nodes or tasks that are attached to a network, or the services with a virtual IP on it. Includes ended tasks. */
  onNetwork<T extends AttachedTable>(table: T, networkId: string): Tables[T][];
  /** The networks for which `onNetwork` finds something. Some may have been removed. */
  networksInUse(table: AttachedTable): string[];
  /** The rows in their order. It is the same list until the table changes. */
  rows<T extends RowTable>(table: T): readonly Rows[T][];
}

export interface WriteTransaction extends ReadTransaction {
  /**
   * Whether the transaction has changed 500 objects or 2 MiB. Work without a limit of its own stops then, and continues in the next
   * transaction: several managers cannot store much more at once. Rows count only by their size, since their tables have limits.
   */
  readonly isFull: boolean;
  /** Sets meta (version, created, updated). @throws RpcError AlreadyExists `name conflicts with an existing object: …`. */
  create<T extends TableName>(table: T, object: Tables[T]): void;
  /**
   * Replaces an object. `meta.version` must be the stored one. @throws RpcError NotFound, Unknown `update out of
   * sequence`.
   */
  update<T extends TableName>(table: T, object: Tables[T]): void;
  delete<T extends TableName>(table: T, id: string): void;
  /** Makes these the table's rows, and writes only the difference. The store keeps the values, so never change them afterwards. */
  setRows<T extends RowTable>(table: T, values: readonly Rows[T][]): void;
}

export interface StoreEvent<T extends AnyTable = AnyTable> {
  readonly action: 'create' | 'update' | 'delete';
  readonly table: T;
  readonly object: Items[T];
  readonly previous: Items[T] | undefined;
}

/** A short text under a key, stored together with a commit. undefined removes it. */
export interface Note {
  readonly key: string;
  readonly value: string | undefined;
}

export interface Store extends Disposable {
  /** The number of committed transactions. An object's `meta.version.index` is the version of its last change. */
  readonly version: bigint;
  view<R>(read: (transaction: ReadTransaction) => R): R;
  /**
   * Runs a synchronous transaction. Commits if `change` returns and rolls back if it throws. Events follow the commit, in
   * order. The commit is safe when `settled()` resolves.
   * @throws NotLeader on a manager that does not lead.
   */
  update<R>(change: (transaction: WriteTransaction) => R): R;
  /** Grows whenever commits are lost, which only happens to a manager that stops leading. */
  readonly losses: number;
  /**
   * Resolves when every commit so far is safe. With one manager, that is at once. Await it before anything that depends on
   * the store leaves this manager.
   * @param since `losses` at the beginning of the work. Default: now.
   * @throws SkeinError Unavailable if a commit was lost since then.
   */
  settled(since?: number): Promise<void>;
  /**
   * Calls `listener` with the events of each commit. If commits are lost, events that reverse them follow.
   * @returns a function that removes the listener.
   */
  watch(listener: (events: readonly StoreEvent[]) => void): () => void;
  /** Like `watch`, but after each commit is safe, for what the outside may see. Several commits may arrive as one. */
  watchSettled(listener: (events: readonly StoreEvent[]) => void): () => void;
  /**
   * Calls `note` with the events before each commit. The returned notes are stored together with the commit.
   * @returns a function that removes the callback.
   */
  annotate(note: (events: readonly StoreEvent[]) => readonly Note[]): () => void;
  /** All stored notes. */
  notes(): ReadonlyMap<string, string>;
  /** Encrypts this manager's file again, after the sealer got a new key. */
  reseal(): void;
  /** On the leader of several managers: encrypts again what they share. @throws like `update` and `settled`. */
  rewrite(): Promise<void>;
  /** Writes a consistent copy of the store's file, which must not exist yet. */
  copyTo(path: string): void;
}
