import type { Logger } from '../runtime/index.ts';

/** A change in a table, as this node sees it. */
export interface TableChange {
  readonly type: 'create' | 'update' | 'delete';
  readonly table: string;
  readonly networkId: string;
  readonly key: string;
  /** The new value; for a delete, the last one. */
  readonly value: Uint8Array;
  /** Name of the node that wrote it, which may be this node. */
  readonly owner: string;
  /** The value before an update. */
  readonly previous?: Uint8Array;
  /** Why an entry was deleted. Set for deletes only. */
  readonly reason?: DeleteReason;
}
/**
 * - `deleted`: by its owner, or because the owner left the network. The entry may never have been reported before.
 * - `unreachable`: the owner failed. A `create` follows if it returns.
 * - `left`: the owner left the cluster, or the entry was deleted while its owner was unreachable.
 * - `detached`: this node left the network.
 */
export type DeleteReason = 'deleted' | 'unreachable' | 'left' | 'detached';
export type WatchHandler = (change: TableChange) => void;

interface Watcher {
  readonly table: string | undefined;
  readonly networkId: string | undefined;
  readonly handler: WatchHandler;
}

/** Handlers of table changes. If one throws, the error is logged and the others still run. */
export class Watchers {
  readonly #watchers = new Set<Watcher>();
  readonly #logger: Logger;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Adds a handler; undefined means any table or any network. Returns a function that removes it. */
  add(table: string | undefined, networkId: string | undefined, handler: WatchHandler): () => void {
    const watcher = { table, networkId, handler };
    this.#watchers.add(watcher);
    return () => this.#watchers.delete(watcher);
  }

  emit(change: TableChange): void {
    for (const { table, networkId, handler } of this.#watchers) {
      if ((table ?? change.table) !== change.table || (networkId ?? change.networkId) !== change.networkId) continue;
      this.call(handler, change);
    }
  }

  call(handler: WatchHandler, change: TableChange): void {
    try {
      handler(change);
    } catch (error) {
      this.#logger.warn('table watcher failed', { table: change.table, key: change.key, error });
    }
  }

  clear(): void {
    this.#watchers.clear();
  }
}
