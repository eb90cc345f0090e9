import type { TableEvent } from './codec.ts';
import { type Context, NEVER } from './context.ts';
import type { OwnNetwork } from './own-network.ts';
import type { TableGossip } from './table-gossip.ts';
import type { Entry } from './tables.ts';
import type { DeleteReason } from './watch.ts';

/** Writes this node's own entries: to the local store first, then to the network. */
export class EntryWriter {
  readonly #context: Context;
  readonly #gossip: TableGossip;

  constructor(context: Context, gossip: TableGossip) {
    this.#context = context;
    this.#gossip = gossip;
  }

  /** An entry of this node with a new Lamport time. */
  live(value: Uint8Array): Entry {
    const { self, tableClock } = this.#context;
    return { owner: self, lTime: tableClock.increment(), value, deleted: false, reapAt: NEVER };
  }

  /**
   * A deletion by this node with a new Lamport time. It keeps the value, because dockerd reads there what to remove.
   */
  tombstone(value: Uint8Array): Entry {
    const { self, tableClock, clock, config } = this.#context;
    const reapAt = clock.now() + config.reapEntry;
    return { owner: self, lTime: tableClock.increment(), value, deleted: true, reapAt };
  }

  /**
   * Runs `lose`, which hides or removes an owner's entries, and then writes again those of this node that it had overwritten.
   * After a change of address, this node's former name may still count as alive, and its clock is ahead.
   */
  reclaimFrom(owner: string, lose: () => void): void {
    const { store, attached } = this.#context;
    const own: { network: OwnNetwork; table: string; key: string; value: Uint8Array }[] = [];
    for (const network of attached())
      for (const { owner: writer, table, key, displaced } of store.rows(network.id))
        if (displaced && writer === owner) own.push({ network, table, key, value: displaced });
    lose();
    for (const { network, table, key, value } of own) this.write('create', network, table, key, this.live(value));
  }

  write(
    type: TableEvent['type'],
    network: OwnNetwork,
    table: string,
    key: string,
    entry: Entry,
    reason: DeleteReason = 'deleted',
  ): void {
    const { store, config, codec } = this.#context;
    store.set(network.id, table, key, entry, reason);
    const residualReapTime = entry.deleted ? Math.ceil(config.reapEntry / 1_000) : 0;
    const { lTime, owner: nodeName, value } = entry;
    const body = { type, lTime, nodeName, networkId: network.id, tableName: table, key, value, residualReapTime };
    this.#gossip.queue(network, `${table} ${key}`, codec.encode({ type: 'table', body }), true);
  }
}
