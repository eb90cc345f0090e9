import type { Memberlist } from '../memberlist/index.ts';
import type { Context } from './context.ts';
import { NetworkDBError } from './options.ts';
import type { OwnNetwork } from './own-network.ts';
import type { Peer } from './peers.ts';

/** The connection to the other nodes: memberlist, and the events that this node broadcasts about itself. */
export class ClusterLink {
  /** Set before this node says goodbye. From then on it does not contradict peers that report it gone. */
  isLeaving = false;
  readonly #context: Context;
  #memberlist: Memberlist | undefined;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Called once, by `NetworkDB.start`. */
  open(memberlist: Memberlist): void {
    this.#memberlist = memberlist;
  }

  get isOpen(): boolean {
    return this.#memberlist !== undefined;
  }

  /** Throws `NetworkDBError` 'not-running' before `open`. */
  get memberlist(): Memberlist {
    if (!this.#memberlist) throw new NetworkDBError('not-running', 'the gossip has not been started');
    return this.#memberlist;
  }

  /** Broadcasts that this node joins or leaves the cluster. `onDone` runs when the event was sent often enough. */
  announceNode(type: 'join' | 'leave', onDone?: () => void): void {
    const { self, codec, networkClock } = this.#context;
    const body = { type, lTime: networkClock.increment(), nodeName: self };
    this.memberlist.queueBroadcast(`node ${self}`, codec.encode({ type: 'node', body }), onDone);
  }

  /**
   * Broadcasts that this node joins or leaves a network. Before `open` it does nothing: the first push/pull tells it.
   */
  announceNetwork(network: OwnNetwork): void {
    this.#memberlist?.queueBroadcast(`network ${network.id} ${this.#context.self}`, this.#networkEvent(network));
  }

  /** Sends a table event to each peer of its network over TCP. Resolves when each has it or has failed. */
  async sendToPeers(network: OwnNetwork, event: Uint8Array): Promise<void> {
    const { peers, codec } = this.#context;
    // A peer takes no event from a node that it does not know to be on the network.
    const message = codec.encode({ type: 'compound', body: [this.#networkEvent(network), event] });
    await Promise.all(peers.activeOn(network.id).map((peer) => this.#deliver(peer, message)));
  }

  #networkEvent({ id, lTime, leaving }: OwnNetwork): Uint8Array {
    const { self, codec } = this.#context;
    const body = { type: leaving ? 'leave' : 'join', lTime, nodeName: self, networkId: id } as const;
    return codec.encode({ type: 'network', body });
  }

  /** Sends a message to a peer over TCP, in the background. */
  send(peer: Peer, data: Uint8Array): void {
    void this.#deliver(peer, data);
  }

  #deliver(peer: Peer, data: Uint8Array): Promise<void> {
    return this.memberlist.sendUserStream(peer.address, data).catch((error: unknown) => {
      this.#context.logger.debug('could not deliver message', { peer: peer.name, error });
    });
  }
}
