import { Limiter, shuffle, type Timer } from '../runtime/index.ts';
import type { Address } from '../wire/index.ts';
import type { ClusterLink } from './cluster-link.ts';
import type { BulkSync } from './codec.ts';
import type { Context } from './context.ts';
import type { Peer } from './peers.ts';

type Settle = (answered: boolean) => void;

/** Networks that a peer asked for before it was known, and when (clock time in ms). */
interface EarlyRequest {
  readonly networkIds: readonly string[];
  readonly since: number;
}
const MAX_EARLY_REQUESTS = 64;
/** Peers served at a time: each takes a socket and an encoded copy of the entries. */
const MAX_SENDING = 32;

/**
 * Exchanges all entries of a network with single peers: when this node joins, every 30 s, and after something was
 * missed.
 */
export class BulkSyncer {
  readonly #context: Context;
  readonly #link: ClusterLink;
  /** Callers that wait for a peer's answer. BOUNDED by the peers times the callers' own bounds. */
  readonly #waiting = new Map<string, Set<Settle>>();
  /** By name, the oldest first. BOUNDED by MAX_EARLY_REQUESTS. */
  readonly #early = new Map<string, EarlyRequest>();
  readonly #sending = new Limiter(MAX_SENDING);
  /** Networks that a peer has asked for and not been sent yet. BOUNDED by the peers and this node's networks. */
  readonly #asked = new Map<Peer, Set<string>>();
  #timer: Timer | undefined;
  #closed = false;

  constructor(context: Context, link: ClusterLink) {
    this.#context = context;
    this.#link = link;
  }

  start(): void {
    this.#schedule(this.#context.random.next());
  }

  #schedule(stagger: number): void {
    if (this.#closed) return;
    this.#timer = this.#context.clock.setTimeout(() => {
      this.#round().catch((error: unknown) => this.#context.logger.warn('bulk sync round failed', { error }));
      this.#schedule(1);
    }, this.#context.config.bulkSyncInterval * stagger);
  }

  /**
   * Syncs each network with one random peer, or with a second one if the first fails. One sync covers all common
   * networks.
   */
  async #round(): Promise<void> {
    const covered = new Set<string>();
    for (const network of [...this.#context.attached()]) {
      if (covered.has(network.id)) continue;
      const peers = [...this.#context.peers.activeOn(network.id)];
      shuffle(this.#context.random, peers);
      for (const peer of peers.slice(0, 2)) {
        const common = this.common(peer);
        if (!(await this.#send(peer, () => common, true))) continue;
        for (const id of common) covered.add(id);
        break;
      }
    }
  }

  /** Networks that both this node and the peer are on. */
  common(peer: Peer): string[] {
    const { attached, peers } = this.#context;
    return [...attached()].map(({ id }) => id).filter((id) => peers.isOn(peer.name, id));
  }

  /**
   * Sends a peer this node's entries and asks for the peer's. Resolves to false if no answer arrives in time; never
   * rejects.
   */
  request(peer: Peer, networkIds: readonly string[]): Promise<boolean> {
    if (networkIds.length === 0 || this.#closed) return Promise.resolve(false);
    const { clock, config } = this.#context;
    return new Promise((resolve) => {
      const waiting = this.#waiting.getOrInsertComputed(peer.name, () => new Set<Settle>());
      const settle = (answered: boolean): void => {
        clock.clearTimeout(timer);
        waiting.delete(settle);
        if (waiting.size === 0 && this.#waiting.get(peer.name) === waiting) this.#waiting.delete(peer.name);
        resolve(answered);
      };
      const timer = clock.setTimeout(() => settle(false), config.bulkSyncTimeout);
      waiting.add(settle);
      this.#send(peer, () => networkIds, true).then(
        (sent) => sent || settle(false),
        () => settle(false),
      );
    });
  }

  /**
   * Handles a bulk sync after its events were applied: answers a request, or passes an answer to those who wait for it.
   */
  received(message: BulkSync, from: Address): void {
    const { attached, peers, clock, logger } = this.#context;
    const peer = peers.get(message.nodeName);
    const own = new Set([...attached()].map(({ id }) => id));
    const wanted = [...new Set(message.networks)].filter((id) => own.has(id));
    if (peer) for (const id of wanted) peer.syncedAt.set(id, clock.now());
    if (!message.unsolicited) {
      for (const settle of [...(this.#waiting.get(message.nodeName) ?? [])]) settle(true);
      return;
    }
    if (peer) this.#answer(peer, wanted);
    else {
      logger.debug('bulk sync of an unknown node', { name: message.nodeName, from });
      this.#keepEarly(message.nodeName, wanted);
    }
  }

  #keepEarly(name: string, networkIds: readonly string[]): void {
    const known = this.#early.get(name)?.networkIds ?? [];
    const [oldest] = this.#early.keys();
    if (oldest !== undefined && this.#early.size >= MAX_EARLY_REQUESTS) this.#early.delete(oldest);
    this.#early.set(name, { networkIds: [...new Set([...known, ...networkIds])], since: this.#context.clock.now() });
  }

  /** Answers what a new peer asked for before it was known, if it still waits. */
  met(peer: Peer): void {
    const early = this.#early.get(peer.name);
    this.#early.delete(peer.name);
    const { clock, config } = this.#context;
    if (early && clock.now() - early.since < config.bulkSyncTimeout) this.#answer(peer, early.networkIds);
  }

  /** Answers a peer. Requests that arrive before the answer is sent are answered together. */
  #answer(peer: Peer, networkIds: readonly string[]): void {
    const asked = this.#asked.get(peer);
    if (asked) {
      for (const id of networkIds) asked.add(id);
      return;
    }
    this.#asked.set(peer, new Set(networkIds));
    const take = (): string[] => {
      const ids = [...(this.#asked.get(peer) ?? [])];
      this.#asked.delete(peer);
      return ids;
    };
    this.#send(peer, take, false).catch((error: unknown) => {
      this.#context.logger.warn('could not answer bulk sync', { peer: peer.name, error });
    });
  }

  /** Sends the entries of some networks when it is the peer's turn. Resolves to false if they did not arrive. */
  #send(peer: Peer, networkIds: () => readonly string[], unsolicited: boolean): Promise<boolean> {
    return this.#sending.run(async () => {
      const ids = networkIds();
      return !this.#closed && peer.state === 'alive' && (await this.#sendNow(peer, ids, unsolicited));
    });
  }

  /** Splits the entries into messages of limited size. Only the last message asks for an answer. */
  async #sendNow(peer: Peer, ids: readonly string[], unsolicited: boolean): Promise<boolean> {
    const { self, tableClock, codec, logger } = this.#context;
    const chunks = this.#chunks(ids);
    try {
      for (const [index, events] of chunks.entries()) {
        const asks = unsolicited && index === chunks.length - 1;
        const head = { lTime: tableClock.increment(), unsolicited: asks, nodeName: self, networks: ids };
        const data = codec.encode({ type: 'bulkSync', body: { ...head, events } });
        await this.#link.memberlist.sendUserStream(peer.address, data);
      }
      return true;
    } catch (error) {
      logger.debug('could not send bulk sync', { peer: peer.name, error });
      return false;
    }
  }

  #chunks(networkIds: readonly string[]): Uint8Array[][] {
    const { store, codec, clock, config } = this.#context;
    const now = clock.now();
    let chunk: Uint8Array[] = [];
    const chunks = [chunk];
    let size = 0;
    for (const networkId of networkIds) {
      for (const row of store.rows(networkId)) {
        const event = codec.encode({
          type: 'table',
          body: {
            type: row.deleted ? 'delete' : 'create',
            lTime: row.lTime,
            nodeName: row.owner,
            networkId,
            tableName: row.table,
            key: row.key,
            value: row.value,
            residualReapTime: row.deleted ? Math.max(1, Math.ceil((row.reapAt - now) / 1_000)) : 0,
          },
        });
        if (size + event.length > config.bulkSyncChunk && chunk.length > 0) {
          chunk = [];
          chunks.push(chunk);
          size = 0;
        }
        chunk.push(event);
        size += event.length;
      }
    }
    return chunks;
  }

  close(): void {
    this.#closed = true;
    if (this.#timer) this.#context.clock.clearTimeout(this.#timer);
    for (const waiting of [...this.#waiting.values()]) for (const settle of [...waiting]) settle(false);
  }
}
