import { randomInteger, shuffle, type Timer } from '../runtime/index.ts';
import { formatAddress } from '../wire/index.ts';
import type { BulkSyncer } from './bulk-sync.ts';
import type { ClusterLink } from './cluster-link.ts';
import type { Context } from './context.ts';
import type { OwnNetwork } from './own-network.ts';
import type { Peer } from './peers.ts';

const isAlive = ({ state }: Peer): boolean => state === 'alive';

/** Syncs new, returning and late-discovered peers with this node: their networks and their entries. */
export class Newcomers {
  readonly #context: Context;
  readonly #link: ClusterLink;
  readonly #bulk: BulkSyncer;
  /** Peers that came back recently. BOUNDED by the peers. */
  readonly #returned = new Set<Peer>();
  #returnTimer: Timer | undefined;
  /** Peers that were discovered recently. BOUNDED by the peers. */
  readonly #met = new Set<Peer>();
  #metTimer: Timer | undefined;
  #closed = false;

  constructor(context: Context, link: ClusterLink, bulk: BulkSyncer) {
    this.#context = context;
    this.#link = link;
    this.#bulk = bulk;
  }

  /**
   * Peers that believed this node dead may have forgotten its networks and entries, as dockerd does. Syncs with some of
   * them.
   */
  declaredDead(): void {
    const { peers, random, config } = this.#context;
    const candidates = peers.all().filter((peer) => peer.state === 'alive' && this.#bulk.common(peer).length > 0);
    shuffle(random, candidates);
    for (const peer of candidates.slice(0, config.syncedOnReturn)) this.returned(peer);
  }

  /**
   * Call it when a failed peer, or its restarted daemon, is back. dockerd forgets the networks of a failed node, and
   * drops table events until it learns them again. So this node first announces its networks, and asks for the peer's a
   * little later.
   */
  returned(peer: Peer): void {
    this.#returned.add(peer);
    this.#returnTimer ??= this.#later(() => this.#announceAgain());
  }

  /**
   * Several names at one address are a daemon before and after its restarts. An older name may have been learned last, so
   * the one that answers is taken for the newest. A starting daemon may be too busy for that, so all are asked
   * again until one of them answers or only one is left.
   */
  async resolveSharedAddress(peer: Peer): Promise<void> {
    const others = this.#context.peers.othersAt(peer);
    const rivals = others.filter(isAlive);
    const newest = rivals.length === 0 ? peer : await this.#firstToAnswer([peer, ...rivals]);
    if (this.#closed) return;
    if (newest === undefined) {
      this.#later(() => {
        const [first, second] = [peer, ...rivals].filter(isAlive);
        if (first && second) void this.resolveSharedAddress(first);
      });
      return;
    }
    for (const each of [peer, ...others]) if (each !== newest) this.#end(each);
    if (newest === peer) this.returned(peer);
  }

  async #firstToAnswer(peers: readonly Peer[]): Promise<Peer | undefined> {
    for (const peer of peers) if (await this.#link.memberlist.answers(peer.name, peer.address)) return peer;
    return undefined;
  }

  #end(peer: Peer): void {
    this.#context.peers.left(peer.name);
    this.#link.memberlist.declareDead(peer.name);
  }

  /** A new peer may have announced its networks before this node knew it. If it stays silent, a few nodes ask it. */
  met(peer: Peer): void {
    this.#met.add(peer);
    this.#metTimer ??= this.#later(() => {
      this.#metTimer = undefined;
      const { random, peers, config, attached } = this.#context;
      const met = [...this.#met];
      this.#met.clear();
      const [network] = attached();
      if (!network) return;
      for (const peer of met) {
        const isAsked = random.next() * peers.aliveCount < config.newPeerAskers;
        if (isAsked && peer.state === 'alive' && peer.networks.size === 0) void this.#exchangeStates(peer);
      }
    });
  }

  /**
   * Call it when a peer is on a network of this node. Asks the peer for entries that were missed, unless the peer asks
   * first. Asking at once would cross the peer's own request: dockerd mistakes the answer, and its task then waits 30
   * s.
   */
  attached(peer: Peer, networkId: string, hadEarlyEvents: boolean): void {
    const { networks, clock, config } = this.#context;
    const network = networks.get(networkId);
    if (!network || network.leaving || peer.state !== 'alive') return;
    const wasComplete = network.hasSynced && !hadEarlyEvents;
    network.hasSynced = true;
    const since = clock.now() - (wasComplete ? config.newcomerDelay : 0);
    this.#later(() => {
      if (network.leaving || (peer.syncedAt.get(networkId) ?? 0) >= since) return;
      void this.#bulk.request(peer, [networkId]).then((answered) => {
        if (!answered) network.hasSynced = false;
      });
    });
  }

  /**
   * Call it for the first event of an owner that is not known to be on the network. If that news does not follow, this
   * node exchanges states with the owner, or with a peer that may know it.
   */
  sentEarly(network: OwnNetwork, owner: string): void {
    const { peers, random } = this.#context;
    this.#later(() => {
      if (!network.early.has(owner)) return;
      const others = peers.activeOn(network.id);
      const peer = peers.get(owner) ?? others[randomInteger(random, others.length)];
      if (peer) void this.#exchangeStates(peer);
    });
  }

  close(): void {
    this.#closed = true;
    for (const timer of [this.#returnTimer, this.#metTimer]) if (timer) this.#context.clock.clearTimeout(timer);
  }

  #announceAgain(): void {
    for (const network of this.#context.attached()) {
      network.lTime = this.#context.networkClock.increment();
      this.#link.announceNetwork(network);
    }
    this.#returnTimer = this.#later(() => {
      this.#returnTimer = undefined;
      const peers = [...this.#returned];
      this.#returned.clear();
      for (const peer of peers) if (peer.state === 'alive') void this.#syncWith(peer);
    });
  }

  /** Syncs with a peer; asks for its networks first if none are known. */
  async #syncWith(peer: Peer): Promise<void> {
    const [someNetwork] = this.#context.attached();
    if (this.#bulk.common(peer).length === 0 && someNetwork) await this.#exchangeStates(peer);
    if (!this.#closed) await this.#bulk.request(peer, this.#bulk.common(peer));
  }

  async #exchangeStates({ name, address }: Peer): Promise<void> {
    try {
      await this.#link.memberlist.join([formatAddress(address)]);
    } catch (error) {
      this.#context.logger.debug('could not learn the networks of a peer', { peer: name, error });
    }
  }

  /** Runs `action` after the time in which a newcomer does the same by itself. */
  #later(action: () => void): Timer {
    return this.#context.clock.setTimeout(() => {
      if (!this.#closed) action();
    }, this.#context.config.newcomerDelay);
  }
}
