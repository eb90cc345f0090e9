import type { NetworkDBConfig } from './config.ts';
import type { DeleteReason, TableChange } from './watch.ts';

/** One key of one table of one network. */
export interface Entry {
  readonly owner: string;
  readonly lTime: number;
  readonly value: Uint8Array;
  /** A tombstone, kept so that older events do not bring the entry back. */
  readonly deleted: boolean;
  /** Clock time, in ms, at which a tombstone expires. */
  readonly reapAt: number;
  /** This node's own value, which the owner has overwritten. */
  readonly displaced?: Uint8Array;
  /**
   * A tombstone that has arrived while its owner was unreachable. Docker 20.10 makes up such tombstones. So the watchers hear of
   * it only later, and with the reason `left`.
   */
  readonly isUntold?: boolean;
}

export interface Row extends Entry {
  readonly table: string;
  readonly networkId: string;
  readonly key: string;
}

type Tables = Map<string, Map<string, Entry>>;

interface Usage {
  entries: number;
  bytes: number;
}
/** Memory that an entry takes beyond its table, key and value, in bytes. */
const ENTRY_OVERHEAD = 256;

function sizeOf(table: string, key: string, value: Uint8Array): number {
  return ENTRY_OVERHEAD + table.length + key.length + value.length;
}

/** Watchers may keep an entry whose owner is unreachable. */
const mayBeKept = ({ deleted, isUntold = false }: Entry): boolean => !deleted || isUntold;

export interface TableStoreOptions {
  /** This node's name. */
  readonly self: string;
  readonly config: Pick<NetworkDBConfig, 'maxBytesPerNetwork' | 'maxValueSize'>;
  isReachable(owner: string): boolean;
  emit(change: TableChange): void;
}

/**
 * The entries of the networks that this node is on. An entry is visible if it is not a tombstone and its owner is
 * reachable. Watchers get an event when an entry becomes visible, changes, or stops being visible.
 * BOUNDED by config.maxBytesPerNetwork, if the caller uses `makeRoom` before `set`.
 */
export class TableStore {
  readonly #networks = new Map<string, Tables>();
  readonly #usage = new Map<string, Usage>();
  readonly #options: TableStoreOptions;

  constructor(options: TableStoreOptions) {
    this.#options = options;
  }

  get(networkId: string, table: string, key: string): Entry | undefined {
    return this.#networks.get(networkId)?.get(table)?.get(key);
  }

  isVisible(entry: Entry): boolean {
    return !entry.deleted && this.#options.isReachable(entry.owner);
  }

  /**
   * A reachable owner wins over an unreachable one: a daemon that returns with another address has a new name and a new
   * clock. Otherwise the later write wins, and at the same Lamport time the greater name. The protocol has no rule for
   * that, and without one the nodes would disagree forever.
   */
  isReplacedBy(known: Entry, { owner, lTime }: Pick<Entry, 'owner' | 'lTime'>): boolean {
    const isReachable = this.#options.isReachable(owner);
    if (isReachable !== this.#options.isReachable(known.owner)) return isReachable;
    return lTime > known.lTime || (lTime === known.lTime && owner > known.owner);
  }

  /**
   * Makes room for an entry. A full network loses entries of the owner that takes most, so that one owner cannot keep
   * the others from writing. Returns false if the value is too large, or this node's own entries fill the network.
   */
  makeRoom(networkId: string, table: string, key: string, value: Uint8Array): boolean {
    const { maxBytesPerNetwork, maxValueSize } = this.#options.config;
    if (value.length > maxValueSize) return false;
    for (;;) {
      const before = this.get(networkId, table, key);
      const added = sizeOf(table, key, value) - (before ? sizeOf(table, key, before.value) : 0);
      if ((this.#usage.get(networkId)?.bytes ?? 0) + added <= maxBytesPerNetwork) return true;
      if (!this.#trim(networkId)) return false;
    }
  }

  /**
   * Removes the newer half of the entries of the owner that takes most. Keeps this node's own entries, but not its
   * tombstones.
   */
  #trim(networkId: string): boolean {
    const owners = new Map<string, { bytes: number; keys: string[] }>();
    for (const { owner, deleted, table, key, value } of this.rows(networkId)) {
      if (owner === this.#options.self && !deleted) continue;
      const usage = owners.getOrInsertComputed(owner, () => ({ bytes: 0, keys: [] }));
      usage.bytes += sizeOf(table, key, value);
      usage.keys.push(`${table} ${key}`);
    }
    const [largest] = [...owners.values()].sort((a, b) => b.bytes - a.bytes);
    if (!largest) return false;
    const removed = new Set(largest.keys.slice(Math.floor(largest.keys.length / 2)));
    this.remove(networkId, 'deleted', ({ table, key }) => removed.has(`${table} ${key}`));
    return true;
  }

  /** Number of entries of a network, including tombstones and hidden ones. */
  size(networkId: string): number {
    return this.#usage.get(networkId)?.entries ?? 0;
  }

  #account(networkId: string, entries: number, bytes: number): void {
    const usage = this.#usage.getOrInsertComputed(networkId, () => ({ entries: 0, bytes: 0 }));
    usage.entries += entries;
    usage.bytes += bytes;
  }

  set(networkId: string, table: string, key: string, entry: Entry, reason: DeleteReason = 'deleted'): void {
    const tables = this.#networks.getOrInsertComputed(networkId, (): Tables => new Map());
    const entries = tables.getOrInsertComputed(table, () => new Map<string, Entry>());
    const before = entries.get(key);
    const isUntold =
      entry.deleted && before !== undefined && mayBeKept(before) && !this.#options.isReachable(entry.owner);
    entries.set(key, isUntold ? { ...entry, isUntold } : entry);
    const replaced = before ? sizeOf(table, key, before.value) : 0;
    this.#account(networkId, before ? 0 : 1, sizeOf(table, key, entry.value) - replaced);
    this.#tell({ networkId, table, key, ...entry }, before, this.isVisible(entry), reason);
  }

  #tell(row: Row, before: Entry | undefined, isVisible: boolean, reason: DeleteReason): void {
    const { table, networkId, key, owner, value } = row;
    const wasVisible = before !== undefined && this.isVisible(before);
    const change = { table, networkId, key, owner };
    if (wasVisible && !isVisible) this.#options.emit({ ...change, type: 'delete', value: before.value, reason });
    else if (!wasVisible && isVisible) this.#options.emit({ ...change, type: 'create', value });
    else if (wasVisible && isVisible) this.#options.emit({ ...change, type: 'update', value, previous: before.value });
    // Watchers may know the entry from elsewhere, even if it was never visible here.
    else if (row.deleted && !before?.deleted && this.#options.isReachable(owner)) {
      this.#options.emit({ ...change, type: 'delete', value, reason });
    }
  }

  /**
   * All entries of a network, including tombstones and hidden ones. The current one may be deleted during the
   * iteration.
   */
  *rows(networkId: string): Generator<Row> {
    for (const [table, entries] of this.#networks.get(networkId) ?? []) {
      for (const [key, entry] of entries) yield { networkId, table, key, ...entry };
    }
  }

  /** The visible entries of a table. */
  *visible(networkId: string, table: string): Generator<Row> {
    for (const [key, entry] of this.#networks.get(networkId)?.get(table) ?? []) {
      if (this.isVisible(entry)) yield { networkId, table, key, ...entry };
    }
  }

  networks(): string[] {
    return [...this.#networks.keys()];
  }

  tables(networkId: string): string[] {
    return [...(this.#networks.get(networkId)?.keys() ?? [])];
  }

  /** Tells the watchers that an owner failed or came back. Call it after `isReachable` has changed. */
  ownerChanged(owner: string): void {
    const isReachable = this.#options.isReachable(owner);
    for (const networkId of this.networks()) {
      for (const row of this.rows(networkId)) {
        if (row.owner !== owner) continue;
        const { table, key, value, lTime, deleted, reapAt } = row;
        const change = { table, networkId, key, value, owner };
        if (isReachable && row.isUntold) {
          this.set(networkId, table, key, { owner, lTime, value, deleted, reapAt });
          this.#options.emit({ ...change, type: 'delete', reason: 'left' });
        } else if (!deleted)
          this.#options.emit(
            isReachable ? { ...change, type: 'create' } : { ...change, type: 'delete', reason: 'unreachable' },
          );
      }
    }
  }

  /**
   * Removes the entries that `matches` selects. Watchers get an event for those that `isTold` selects: visible ones by
   * default.
   */
  remove(
    networkId: string,
    reason: DeleteReason,
    matches: (row: Row) => boolean,
    isTold = (row: Row): boolean => this.isVisible(row),
  ): void {
    const tables = this.#networks.get(networkId);
    for (const row of [...this.rows(networkId)]) {
      if (!matches(row)) continue;
      const { table, key, value, owner } = row;
      const entries = tables?.get(table);
      if (!entries?.delete(key)) continue;
      if (entries.size === 0) tables?.delete(table);
      this.#account(networkId, -1, -sizeOf(table, key, value));
      if (isTold(row)) this.#options.emit({ type: 'delete', table, networkId, key, value, owner, reason });
    }
    if (tables?.size === 0) {
      this.#networks.delete(networkId);
      this.#usage.delete(networkId);
    }
  }

  /**
   * Removes an owner's entries on every network, or on those that it has left. Watchers get an event for hidden entries
   * as well: they may have kept them when the owner became unreachable.
   */
  removeOwner(owner: string, reason: 'deleted' | 'left', networkIds: readonly string[] = this.networks()): void {
    for (const networkId of networkIds) {
      this.remove(networkId, reason, (row) => row.owner === owner, mayBeKept);
    }
  }

  /** Removes expired tombstones. */
  reap(now: number): void {
    for (const networkId of this.networks()) {
      let due = false;
      for (const entries of this.#networks.get(networkId)?.values() ?? []) {
        for (const entry of entries.values()) due ||= entry.deleted && entry.reapAt <= now;
      }
      if (due) this.remove(networkId, 'left', (row) => row.deleted && row.reapAt <= now, mayBeKept);
    }
  }
}
