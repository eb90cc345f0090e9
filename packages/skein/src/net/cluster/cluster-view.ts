import type { Socket } from 'node:net';
import { type NetworkDBStats, type PeerInfo as Peer, parseAddress } from '@skein/gossip';
import { dialTcpIn } from '@skein/netlink';
import { type IdleState, idleStateIn, isKeeperName } from '../discovery/index.ts';
import type { OverlayDriver } from '../overlay/types.ts';
import type { DataPathPlan } from './data-path.ts';
import { type ClusterAddresses, gossipPort } from './gossip.ts';
import type { Gossips } from './gossips.ts';

/** Another node, for diagnosis. */
export interface PeerInfo extends Peer {
  /** Its daemon runs, but its swarm node is locked or fails to start. */
  readonly swarmState?: IdleState;
}

/** State and counters of this host's gossip, for diagnosis. */
export interface GossipReport extends Pick<NetworkDBStats, 'drops' | 'localHealth' | 'entries'> {
  readonly nodeName: string;
  readonly peers: readonly PeerInfo[];
  /** IDs of the networks that this host is on. */
  readonly networks: readonly string[];
  /** Table events received since the start, by network. */
  readonly tableEvents: Readonly<Record<string, number>>;
}

/** The other hosts and their records as this host sees them, for the manager and for diagnosis. */
export class ClusterView {
  readonly #gossips: Gossips;
  readonly #plan: () => DataPathPlan;
  readonly #overlay: OverlayDriver;

  constructor(gossips: Gossips, plan: () => DataPathPlan, overlay: OverlayDriver) {
    this.#gossips = gossips;
    this.#plan = plan;
    this.#overlay = overlay;
  }

  /** UDP port of VXLAN in this cluster. */
  get dataPathPort(): number {
    return this.#plan().paths.sending.port;
  }

  /** With WireGuard, gossip and VXLAN only use the address inside the tunnel. */
  get addresses(): ClusterAddresses {
    return this.#plan().addressesOn(this.#plan().paths.gossip);
  }

  /** @returns where hosts outside of the swarm reach a node. @param address as in gossip. */
  outerAddress(address: string): string {
    return this.#plan().endpointOf(address) ?? address;
  }

  /** @returns undefined before the first keys. */
  report(): GossipReport | undefined {
    const gossip = this.#gossips.current;
    if (!gossip) return undefined;
    const { tableEventsReceived: tableEvents, drops, localHealth, entries } = gossip.stats();
    return {
      nodeName: gossip.nodeName,
      peers: gossip
        .peers()
        .filter(({ address }) => this.#isMember(address))
        .map(asDaemon),
      networks: gossip.networks(),
      tableEvents,
      drops,
      localHealth,
      entries,
    };
  }

  /** @returns the records of a network in a table of gossip, with the names of the nodes that wrote them. */
  records(table: string, networkId: string): Iterable<{ key: string; value: Uint8Array; owner: string }> {
    return this.#gossips.current?.entries(table, networkId) ?? [];
  }

  /**
   * Creates or deletes a record of this node in gossip, without telling the component that owns it. For labs.
   * @returns the value before.
   */
  editRecord(table: string, networkId: string, key: string, value: Uint8Array | undefined): Uint8Array | undefined {
    const before = this.#gossips.current?.getEntry(table, networkId, key);
    if (value === undefined) this.#gossips.current?.deleteEntry(table, networkId, key);
    else this.#gossips.current?.createEntry(table, networkId, key, value);
    return before;
  }

  /** @returns whether the daemon on a host answers gossip over UDP. Never rejects. */
  async answersPing(address: string): Promise<boolean> {
    return (await this.#gossips.current?.answersPing(address)) ?? false;
  }

  /** @returns the hosts that gossip considers dead. */
  lost(): readonly string[] {
    return this.#gossips.current?.failedHosts() ?? [];
  }

  /** Calls `listener` when `lost` may have grown. @returns a function that ends the calls. */
  onLost(listener: () => void): () => void {
    return this.#gossips.onLost(listener);
  }

  /** Connects to the gossip port of another node, also if WireGuard leads there. @param address as in gossip. */
  dial(address: string): Socket {
    const underlay = this.#overlay.underlayOf(this.#plan().endOn(this.#plan().paths.gossip));
    return dialTcpIn(underlay, { address, port: gossipPort });
  }

  /**
   * Waits while this host has no gossip to ask with. A timeout would count as silence, and a leader that has just started
   * would replace the databases of a host that still runs them.
   * @returns whether the host answers a connection, even if it refuses it. Never rejects.
   */
  async answers(address: string): Promise<boolean> {
    for (;;) {
      const gossip = await this.#gossips.whenCurrent();
      if (await gossip.hostAnswers(address)) return true;
      // A gossip that was closed meanwhile could not hear the answer.
      if (gossip === this.#gossips.current) return false;
    }
  }

  /** A node that was removed is cut off from the tunnel, and cannot tell the gossip that it leaves. */
  #isMember(address: string): boolean {
    const plan = this.#plan();
    return !plan.paths.gossip.wireguard || plan.endpointOf(parseAddress(address, gossipPort).host) !== undefined;
  }
}

/** A keeper gossips, but answers no questions. For diagnosis, its host's daemon has failed. */
function asDaemon(peer: Peer): PeerInfo {
  if (!isKeeperName(peer.name) || peer.state === 'left' || peer.state === 'failed') return peer;
  const swarmState = idleStateIn(peer.name);
  return { ...peer, state: 'failed', ...(swarmState && { swarmState }) };
}
