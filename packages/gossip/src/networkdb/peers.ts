import type { Clock, Counters } from '../runtime/index.ts';
import { type Address, formatAddress } from '../wire/index.ts';
import { MAX_NETWORK_ID, type NetworkEntry, type NetworkEvent, type NodeEvent } from './codec.ts';
import type { NetworkDBConfig } from './config.ts';

/** `failed`: memberlist lost it, and it may come back. `left`: it said goodbye, or another node has its address. */
export type PeerState = 'alive' | 'failed' | 'left';

/** Whether a node is on a network. */
export interface Attachment {
  lTime: number;
  leaving: boolean;
  /** Clock time, in ms, of the last event. */
  since: number;
}

/** Another node of the cluster. */
export interface Peer {
  readonly name: string;
  address: Address;
  /** The peer publishes this data about itself. */
  meta: Uint8Array;
  state: PeerState;
  /** Whether memberlist sees it alive, whatever node events say. */
  isMember: boolean;
  /** Lamport time of its last node event. */
  lTime: number;
  /** Clock time, in ms, of the last change of `state`. */
  since: number;
  /** When it came back after a failure, in ms since 1970. BOUNDED by `MAX_RETURNS`. */
  returned: readonly number[];
  /** Clock time, in ms, of its last bulk sync by network. BOUNDED by the networks that this node is on. */
  readonly syncedAt: Map<string, number>;
  /** NO_NETWORKS until it joins one: most nodes of a large cluster never do. */
  networks: Map<string, Attachment>;
}

export interface PeerEvents {
  /** The peer failed or came back; `peer.state` tells which. */
  reachability(peer: Peer): void;
  /** The peer left the cluster for good. */
  gone(peer: Peer): void;
  attached(peer: Peer, networkId: string): void;
  detached(peer: Peer, networkId: string): void;
}

export interface PeerTableOptions {
  readonly self: string;
  readonly clock: Clock;
  readonly drops: Counters;
  readonly config: Pick<NetworkDBConfig, 'maxAttachments' | 'maxPeers'>;
  /** Whether this node is on a network, or left it recently. */
  isOwnNetwork(networkId: string): boolean;
}

const NOBODY: readonly Peer[] = [];
const NEVER: readonly number[] = [];
/** Later returns replace earlier ones. */
const MAX_RETURNS = 20;
const NO_NETWORKS = new Map<string, Attachment>();

const IGNORE: PeerEvents = { reachability() {}, gone() {}, attached() {}, detached() {} };

/** The other nodes and their networks. BOUNDED by `maxPeers` and `maxAttachments`. */
export class PeerTable {
  readonly #options: PeerTableOptions;
  #events = IGNORE;
  readonly #peers = new Map<string, Peer>();
  readonly #byNetwork = new Map<string, Set<Peer>>();
  /** Cache of the living peers per network. */
  readonly #activeOn = new Map<string, readonly Peer[]>();
  /** The last name learned for each address; a living peer's, if there is one. */
  readonly #byAddress = new Map<string, string>();
  /** Peers that are or were on a network. */
  readonly #attached = new Set<Peer>();
  readonly #failed = new Set<Peer>();
  /** Called when a peer stops being alive. BOUNDED by the callers of `NetworkDB.onPeerLost`. */
  readonly lossListeners = new Set<() => void>();
  #attachments = 0;
  #alive = 0;

  constructor(options: PeerTableOptions) {
    this.#options = options;
  }

  /** Sets the only subscriber. */
  subscribe(events: PeerEvents): void {
    this.#events = events;
  }

  get(name: string): Peer | undefined {
    return this.#peers.get(name);
  }

  all(): Peer[] {
    return [...this.#peers.values()];
  }

  /** Peers that failed and have not come back. */
  failed(): Peer[] {
    return [...this.#failed];
  }

  /** Hosts of failed peers where no other peer is alive. */
  failedHosts(): string[] {
    if (this.#failed.size === 0) return [];
    const alive = new Set(this.all().flatMap((peer) => (peer.state === 'alive' ? peer.address.host : [])));
    return [...new Set(this.failed().map(({ address }) => address.host))].filter((host) => !alive.has(host));
  }

  isReachable(name: string): boolean {
    return name === this.#options.self || this.#peers.get(name)?.state === 'alive';
  }

  get aliveCount(): number {
    return this.#alive;
  }

  /** Whether a living peer is at `host:port`. */
  isAliveAt(address: string): boolean {
    const name = this.#byAddress.get(address);
    return name !== undefined && this.#peers.get(name)?.state === 'alive';
  }

  isOn(name: string, networkId: string): boolean {
    const attachment = this.#peers.get(name)?.networks.get(networkId);
    return attachment !== undefined && !attachment.leaving;
  }

  /** Every known (node, network) pair, for a push/pull. */
  *attachments(): Generator<NetworkEntry> {
    for (const { name, networks } of this.#attached) {
      for (const [networkId, { lTime, leaving }] of networks) yield { networkId, lTime, nodeName: name, leaving };
    }
  }

  /** Living peers on a network. */
  activeOn(networkId: string): readonly Peer[] {
    let active = this.#activeOn.get(networkId);
    if (!active) {
      const peers = this.#byNetwork.get(networkId);
      active = peers ? [...peers].filter((peer) => peer.state === 'alive') : NOBODY;
      if (peers) this.#activeOn.set(networkId, active);
    }
    return active;
  }

  /**
   * Call it when memberlist reports a living node.
   * @returns whether another peer had its address: the same daemon before or after a restart, as news may arrive out of order.
   */
  memberJoined({ name, address, meta }: Pick<Peer, 'name' | 'address' | 'meta'>): boolean {
    const place = formatAddress(address);
    const tenant = this.#byAddress.get(place);
    this.#byAddress.set(place, name);
    const peer = this.#peers.get(name);
    if (peer) {
      peer.address = address;
      peer.meta = meta;
      peer.isMember = true;
      this.#setState(peer, 'alive');
    } else {
      if (this.#peers.size >= this.#options.config.maxPeers) this.#forgetOneGone();
      const since = this.#options.clock.now();
      this.#peers.set(name, {
        name,
        address,
        meta,
        state: 'alive',
        isMember: true,
        lTime: 0,
        since,
        returned: NEVER,
        syncedAt: new Map(),
        networks: NO_NETWORKS,
      });
      this.#alive++;
    }
    return tenant !== undefined && tenant !== name;
  }

  /**
   * Call it when memberlist lost a node. If another living peer has its address, it will not come back.
   * @returns that other peer.
   */
  memberFailed(name: string): Peer | undefined {
    const peer = this.#peers.get(name);
    if (peer) peer.isMember = false;
    if (peer?.state !== 'alive') return undefined;
    const successor = this.#otherAt(peer);
    this.#setState(peer, successor ? 'left' : 'failed');
    return successor;
  }

  /** The other names at a peer's address. Those that have left may still be members. */
  othersAt({ name, address: { host, port } }: Peer): Peer[] {
    return this.all().filter(
      (other) => other.address.host === host && other.address.port === port && other.name !== name,
    );
  }

  /** Another living peer at a peer's address. */
  #otherAt(peer: Peer): Peer | undefined {
    return this.othersAt(peer).find(({ state }) => state === 'alive');
  }

  /** A node is gone for good. */
  left(name: string): void {
    const peer = this.#peers.get(name);
    if (!peer) return;
    peer.isMember = false;
    this.#setState(peer, 'left');
  }

  #setState(peer: Peer, state: PeerState): void {
    if (peer.state === state) return;
    const before = peer.state;
    if (peer.state === 'alive') this.#alive--;
    if (state === 'alive') this.#alive++;
    peer.state = state;
    peer.since = this.#options.clock.now();
    if (before === 'failed' && state === 'alive')
      peer.returned = [...peer.returned, this.#options.clock.date()].slice(-MAX_RETURNS);
    if (state === 'failed') this.#failed.add(peer);
    else this.#failed.delete(peer);
    for (const networkId of peer.networks.keys()) this.#activeOn.delete(networkId);
    if (state === 'left') {
      const successor = this.#otherAt(peer);
      if (successor) this.#byAddress.set(formatAddress(peer.address), successor.name);
      this.#forgetAttachments(peer);
      this.#events.gone(peer);
    } else if (before !== 'left') this.#events.reachability(peer);
    if (before === 'alive') for (const listener of this.lossListeners) listener();
  }

  #forgetAttachments(peer: Peer): void {
    for (const networkId of peer.networks.keys()) this.#unlink(peer, networkId);
    this.#attachments -= peer.networks.size;
    peer.networks = NO_NETWORKS;
    this.#attached.delete(peer);
  }

  /** Applies a node event; true if it is news. */
  nodeEvent({ type, lTime, nodeName }: NodeEvent): boolean {
    const peer = this.#peers.get(nodeName);
    if (!peer || lTime <= peer.lTime) return false;
    peer.lTime = lTime;
    // Only a member can come back, because memberlist is what notices when it is lost again.
    if (!peer.isMember || (type === 'leave') === (peer.state === 'left')) return false;
    this.#setState(peer, type === 'leave' ? 'left' : 'alive');
    return true;
  }

  /** Applies a network event; true if it is news. */
  networkEvent({ type, lTime, nodeName, networkId }: NetworkEvent): boolean {
    const peer = this.#peers.get(nodeName);
    const known = peer?.networks.get(networkId);
    if (!peer || (!known && (type === 'leave' || peer.state === 'left'))) return false;
    if (networkId.length > MAX_NETWORK_ID) {
      this.#options.drops.add('malformed');
      return false;
    }
    const { config, isOwnNetwork, drops } = this.#options;
    if (!known && this.#attachments >= config.maxAttachments && !isOwnNetwork(networkId)) {
      drops.add('too-many-attachments');
      return false;
    }
    if (known && lTime <= known.lTime) return false;
    const attachment = { lTime, leaving: type === 'leave', since: this.#options.clock.now() };
    if (peer.networks === NO_NETWORKS) {
      peer.networks = new Map();
      this.#attached.add(peer);
    }
    peer.networks.set(networkId, attachment);
    if (!known) this.#attachments++;
    const wasOn = known !== undefined && !known.leaving;
    if (attachment.leaving && wasOn) {
      this.#unlink(peer, networkId);
      this.#events.detached(peer, networkId);
    } else if (!attachment.leaving && !wasOn) {
      this.#link(peer, networkId);
      this.#events.attached(peer, networkId);
    }
    return true;
  }

  #link(peer: Peer, networkId: string): void {
    this.#byNetwork.getOrInsertComputed(networkId, () => new Set<Peer>()).add(peer);
    this.#activeOn.delete(networkId);
  }

  #unlink(peer: Peer, networkId: string): void {
    const peers = this.#byNetwork.get(networkId);
    peers?.delete(peer);
    if (peers?.size === 0) this.#byNetwork.delete(networkId);
    this.#activeOn.delete(networkId);
  }

  /** Removes networks left before `networksBefore` and peers lost before `peersBefore` (clock times in ms). */
  reap(networksBefore: number, peersBefore: number): void {
    for (const peer of this.#peers.values()) {
      for (const [networkId, { leaving, since }] of peer.networks) {
        if (!leaving || since > networksBefore) continue;
        peer.networks.delete(networkId);
        this.#attachments--;
      }
      if (peer.state !== 'alive' && peer.since <= peersBefore) this.#forget(peer);
    }
  }

  #forgetOneGone(): void {
    for (const peer of this.#peers.values()) {
      if (peer.state === 'alive') continue;
      this.#forget(peer);
      return;
    }
  }

  #forget(peer: Peer): void {
    this.left(peer.name);
    this.#peers.delete(peer.name);
    const place = formatAddress(peer.address);
    if (this.#byAddress.get(place) === peer.name) this.#byAddress.delete(place);
  }
}
