import type { Address } from '../wire/index.ts';
import { formatAddress, WireError } from '../wire/index.ts';
import type { BulkSyncer } from './bulk-sync.ts';
import type { ClusterLink } from './cluster-link.ts';
import {
  type BulkSync,
  MAX_NETWORK_ID,
  type NetworkEvent,
  type NetworkPushPull,
  type NodeEvent,
  type TableEvent,
} from './codec.ts';
import { type Context, NEVER } from './context.ts';
import type { EntryWriter } from './entry-writer.ts';
import type { LamportClock } from './lamport.ts';
import type { Newcomers } from './newcomers.ts';
import { keepEarly, type OwnNetwork } from './own-network.ts';
import type { Peer } from './peers.ts';
import type { TableGossip } from './table-gossip.ts';

/** Table events arrive in a compound. Nobody sends a compound within another. */
const MAX_NESTING = 2;

/** The parts that act on what arrives. */
export interface InboxParts {
  readonly link: ClusterLink;
  readonly bulk: BulkSyncer;
  readonly gossip: TableGossip;
  readonly writer: EntryWriter;
  readonly newcomers: Newcomers;
}

/** Handles what the other nodes send: node, network and table events, bulk syncs and push/pull states. */
export class Inbox {
  readonly #context: Context;
  readonly #parts: InboxParts;

  constructor(context: Context, parts: InboxParts) {
    this.#context = context;
    this.#parts = parts;
  }

  /** Handles a user message of memberlist. */
  receive(data: Uint8Array, from: Address): void {
    this.#attempt(formatAddress(from), () => this.#handle(data, from, 0));
  }

  /**
   * Counts and drops what breaks the rules. Each part of a message is tried by itself: honest nodes pass on bad parts.
   */
  /** Tells the listeners of `NetworkDB.onSender`. */
  heard(name: string, host: string): void {
    for (const listener of this.#context.senderListeners) this.#attempt(host, () => listener(name, host));
  }

  #attempt(from: string, handle: () => void): void {
    try {
      handle();
    } catch (error) {
      this.#context.drops.add(error instanceof WireError ? error.code : 'failed');
      this.#context.logger.debug('gossip dropped', { from, error });
    }
  }

  #handle(data: Uint8Array, from: Address, depth: number): void {
    const { body, type } = this.#context.codec.decode(data);
    switch (type) {
      case 'node':
        if (this.#nodeEvent(body)) this.#broadcast(`node ${body.nodeName}`, data);
        return;
      case 'network':
        if (this.#networkEvent(body)) this.#broadcast(`network ${body.networkId} ${body.nodeName}`, data);
        return;
      case 'table':
        this.#tableEvent(body, data, false);
        return;
      case 'bulkSync':
        this.#bulkSync(body, from);
        return;
      case 'compound':
        if (depth >= MAX_NESTING) throw new WireError('malformed', `compounds nested deeper than ${MAX_NESTING}`);
        for (const part of body) this.#attempt(formatAddress(from), () => this.#handle(part, from, depth + 1));
        return;
      default:
        throw new WireError('unsupported', `${type} as a user message`);
    }
  }

  /** Passes news on to the whole cluster. */
  #broadcast(name: string, data: Uint8Array): void {
    this.#parts.link.memberlist.queueBroadcast(name, data);
  }

  /** Every Lamport time of another node passes here before its message has any effect. */
  #witness(clock: LamportClock, lTime: number): void {
    if (!clock.witness(lTime)) throw new WireError('lamport-time', `the Lamport time ${lTime} is impossible`);
  }

  /** Applies a node event; true if it is news. */
  #nodeEvent(event: NodeEvent): boolean {
    const { networkClock, peers, self } = this.#context;
    this.#witness(networkClock, event.lTime);
    if (event.nodeName !== self) return peers.nodeEvent(event);
    const { link, newcomers } = this.#parts;
    if (event.type === 'leave' && !link.isLeaving) {
      link.announceNode('join');
      newcomers.declaredDead();
    }
    return false;
  }

  /** Applies a network event; true if it is news. Corrects what others say about this node. */
  #networkEvent(event: NetworkEvent): boolean {
    const { networkClock, networks, peers, self } = this.#context;
    this.#witness(networkClock, event.lTime);
    if (event.nodeName !== self) return peers.networkEvent(event);
    const network = networks.get(event.networkId);
    const isWrong = network !== undefined && network.leaving !== (event.type === 'leave');
    if (isWrong && event.lTime >= network.lTime) {
      network.lTime = networkClock.increment();
      this.#parts.link.announceNetwork(network);
    }
    return false;
  }

  #bulkSync(message: BulkSync, from: Address): void {
    this.heard(message.nodeName, from.host);
    this.#witness(this.#context.tableClock, message.lTime);
    for (const data of message.events) {
      this.#attempt(formatAddress(from), () => {
        const { type, body } = this.#context.codec.decode(data);
        if (type !== 'table') throw new WireError('unsupported', `${type} in a bulk sync`);
        this.#tableEvent(body, data, true);
      });
    }
    this.#parts.bulk.received(message, from);
  }

  #tableEvent(event: TableEvent, data: Uint8Array, isBulkSync: boolean): void {
    const { received, networks, drops, self, peers, clock, tableClock, config } = this.#context;
    const { networkId, nodeName, tableName, key } = event;
    if (networkId.length > MAX_NETWORK_ID) throw new WireError('malformed', 'a network ID that is too long');
    received.add(networkId);
    const network = networks.get(networkId);
    if (!network || network.leaving) {
      drops.add('other-network');
      return;
    }
    if (nodeName !== self && !peers.isOn(nodeName, networkId)) {
      drops.add('owner-not-on-network');
      if (keepEarly(network, event, clock.now())) this.#parts.newcomers.sentEarly(network, nodeName);
      return;
    }
    this.#witness(tableClock, event.lTime);
    if (nodeName === self) {
      this.#defend(network, event);
      return;
    }
    if (!this.#apply(event)) return;
    if (!network.inSync || (isBulkSync && network.relayed.size > config.maxRelayedOnSync)) return;
    this.#parts.gossip.queue(network, `${tableName} ${key}`, data, false);
  }

  /**
   * Handles the events that arrived before their owner was known to be on a network. Returns whether there were any.
   */
  replayEarly(owner: Peer, networkId: string): boolean {
    const network = this.#context.networks.get(networkId);
    const early = network?.early.get(owner.name);
    if (!network || network.leaving || owner.state !== 'alive' || !early) return false;
    network.early.delete(owner.name);
    for (const event of early.events) {
      const data = this.#context.codec.encode({ type: 'table', body: event });
      this.#attempt(owner.name, () => this.#tableEvent(event, data, false));
    }
    return true;
  }

  /**
   * Stores an event if it replaces the known entry; returns whether it did.
   */
  #apply({ type, networkId, tableName, key, lTime, nodeName, value, residualReapTime }: TableEvent): boolean {
    const { store, drops, clock, config, self } = this.#context;
    const known = store.get(networkId, tableName, key);
    if (known && !store.isReplacedBy(known, { owner: nodeName, lTime })) return false;
    if (!store.makeRoom(networkId, tableName, key, value)) {
      drops.add('network-full');
      return false;
    }
    const deleted = type === 'delete';
    const residual = residualReapTime > 0 ? Math.min(residualReapTime * 1_000, config.reapEntry) : config.reapEntry;
    const reapAt = deleted ? clock.now() + residual : NEVER;
    // A copy: `value` refers to the whole message, of up to 40 MiB.
    const entry = { owner: nodeName, lTime, value: new Uint8Array(value), deleted, reapAt };
    const displaced = known?.owner === self && !known.deleted ? known.value : known?.displaced;
    store.set(networkId, tableName, key, displaced && !deleted ? { ...entry, displaced } : entry);
    return true;
  }

  /**
   * Corrects an event in this node's name that differs from its own entry. Docker 20.10 makes such tombstones when it
   * loses sight of an owner. The entry is written again with a newer time.
   */
  #defend(network: OwnNetwork, { type, tableName, key, lTime, value }: TableEvent): void {
    const { store, self } = this.#context;
    const { writer } = this.#parts;
    const known = store.get(network.id, tableName, key);
    if (known && (known.owner !== self || lTime < known.lTime)) return;
    if (known && !known.deleted) {
      const isSame = type !== 'delete' && Buffer.compare(value, known.value) === 0;
      if (!isSame) writer.write('create', network, tableName, key, writer.live(known.value));
    } else if (type !== 'delete' && store.makeRoom(network.id, tableName, key, value)) {
      writer.write('delete', network, tableName, key, writer.tombstone(new Uint8Array(value)));
    }
  }

  /** The user state of a push/pull: which node is on which network, as far as this node knows. */
  localState(join: boolean): Uint8Array {
    const { attached, networks: own, networkClock, peers, self: nodeName, codec } = this.#context;
    if (join) for (const network of attached()) network.lTime = networkClock.increment();
    const networks: NetworkPushPull['networks'] = [
      ...[...own.values()].map(({ id, lTime, leaving }) => ({ networkId: id, lTime, nodeName, leaving })),
      ...peers.attachments(),
    ];
    return codec.encode({ type: 'pushPull', body: { lTime: networkClock.time, nodeName, networks } });
  }

  /**
   * Applies the user state of a peer's push/pull. News is broadcast, unless `quiet`: when two groups of nodes meet,
   * only two of them exchange states.
   */
  mergeState(state: Uint8Array, quiet: boolean): void {
    this.#attempt('push/pull', () => {
      const { type, body } = this.#context.codec.decode(state);
      if (type !== 'pushPull') throw new WireError('unsupported', `${type} as push/pull state`);
      const { lTime, nodeName, networks } = body;
      this.#attempt(nodeName, () => this.#nodeEvent({ type: 'join', lTime, nodeName }));
      for (const { leaving, ...entry } of networks)
        this.#attempt(nodeName, () => {
          const event = { type: leaving ? 'leave' : 'join', ...entry } as const;
          if (!this.#networkEvent(event) || quiet) return;
          const data = this.#context.codec.encode({ type: 'network', body: event });
          this.#broadcast(`network ${entry.networkId} ${entry.nodeName}`, data);
        });
    });
  }
}
