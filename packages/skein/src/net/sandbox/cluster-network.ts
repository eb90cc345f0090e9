import { randomBytes } from 'node:crypto';
import type { Socket } from 'node:net';
import { type NetworkDB, type NetworkDBStats, type PeerInfo, parseAddress } from '@skein/gossip';
import { dialTcpIn } from '@skein/netlink';
import { errorText, type Logger, SkeinError } from '../../base/index.ts';
import type { LoadBalancer } from '../balancer/types.ts';
import { isKeeperName } from '../discovery/index.ts';
import type { Discovery } from '../discovery/types.ts';
import { plainAddress } from '../links/index.ts';
import type { OverlayDriver } from '../overlay/types.ts';
import { type ClusterKey, keysFor } from './cluster-keys.ts';
import { ClusterTunnel, type TunnelNode } from './cluster-tunnel.ts';
import {
  type ClusterAddresses,
  createGossip,
  type GossipAnnouncement,
  type GossipPlace,
  gossipKeys,
  gossipPort,
} from './gossip.ts';
import { IngressEntrance } from './ingress-entrance.ts';
import type { ContainerNamespaces } from './namespaces.ts';
import type { NodeAttachment } from './types.ts';

/** UDP port of VXLAN unless the cluster sets another (RFC 7348). */
export const defaultDataPathPort = 4789;

/** A manager as the dispatcher lists it (swarmkit WeightedPeer). */
export interface ManagerPeer {
  readonly peer?: { readonly nodeId: string; readonly addr: string } | undefined;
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

/**
 * This host's membership in the cluster's gossip. It starts with the first keys from the manager, and follows the
 * rotation of the keys and the list of managers. The overlay driver, DNS and the load balancer share the gossip.
 */
export class ClusterNetwork implements AsyncDisposable {
  readonly #nodeId: string;
  readonly #hostAddresses: ClusterAddresses;
  readonly #tunnel: ClusterTunnel;
  readonly #overlay: OverlayDriver;
  readonly #discovery: Discovery;
  readonly #balancer: LoadBalancer;
  readonly #entrance: IngressEntrance;
  readonly #logger: Logger;
  readonly #announcement: GossipAnnouncement;
  /** BOUNDED by the one manager of this host. */
  readonly #lossListeners = new Set<() => void>();
  #gossip: NetworkDB | undefined;
  readonly #placeChanged: (place: GossipPlace | undefined) => void;
  #keys: readonly ClusterKey[] = [];
  #keyTimes = '';
  #isRestarting = false;
  #managers: readonly ManagerPeer[] = [];
  #joined = Promise.withResolvers<void>();
  #dataPathPort = defaultDataPathPort;

  constructor(options: {
    nodeId: string;
    addresses: ClusterAddresses;
    /** This node's private key for WireGuard. */
    tunnelKey?: Uint8Array | undefined;
    overlay: OverlayDriver;
    discovery: Discovery;
    balancer: LoadBalancer;
    namespaces: ContainerNamespaces;
    logger: Logger;
    announcement?: GossipAnnouncement;
    /** Called with undefined when the host leaves the swarm. */
    placeChanged?: (place: GossipPlace | undefined) => void;
  }) {
    this.#nodeId = options.nodeId;
    this.#hostAddresses = options.addresses;
    const outerAddress = plainAddress(options.addresses.dataPath);
    const own = { nodeId: options.nodeId, privateKey: options.tunnelKey, outerAddress };
    this.#tunnel = new ClusterTunnel(options.overlay, own);
    this.#overlay = options.overlay;
    this.#discovery = options.discovery;
    this.#balancer = options.balancer;
    this.#logger = options.logger;
    this.#announcement = options.announcement ?? {};
    this.#placeChanged = options.placeChanged ?? (() => undefined);
    this.#entrance = new IngressEntrance({ ...options, joined: (signal) => this.joined(signal) });
  }

  /** UDP port of VXLAN in this cluster. */
  get dataPathPort(): number {
    return this.#dataPathPort;
  }

  /** With WireGuard, gossip and VXLAN only use the address inside the tunnel. */
  get addresses(): ClusterAddresses {
    const own = this.#tunnel.addressOf(this.#nodeId);
    return own === undefined ? this.#hostAddresses : { bind: own, advertise: own, dataPath: own };
  }

  /** @returns where hosts outside of the swarm reach a node. @param address as in gossip. */
  outerAddress(address: string): string {
    return this.#tunnel.endpointOf(address) ?? address;
  }

  /** @returns undefined before the first keys. */
  report(): GossipReport | undefined {
    const gossip = this.#gossip;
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
    return this.#gossip?.entries(table, networkId) ?? [];
  }

  /**
   * Creates or deletes a record of this node in gossip, without telling the component that owns it. For labs.
   * @returns the value before.
   */
  editRecord(table: string, networkId: string, key: string, value: Uint8Array | undefined): Uint8Array | undefined {
    const before = this.#gossip?.getEntry(table, networkId, key);
    if (value === undefined) this.#gossip?.deleteEntry(table, networkId, key);
    else this.#gossip?.createEntry(table, networkId, key, value);
    return before;
  }

  /** @returns whether the daemon on a host answers gossip over UDP. Never rejects. */
  async answersPing(address: string): Promise<boolean> {
    return (await this.#gossip?.answersPing(address)) ?? false;
  }

  /** @returns the hosts that gossip considers dead. */
  lost(): readonly string[] {
    return this.#gossip?.failedHosts() ?? [];
  }

  /** Calls `listener` when `lost` may have grown. @returns a function that ends the calls. */
  onLost(listener: () => void): () => void {
    this.#lossListeners.add(listener);
    return () => void this.#lossListeners.delete(listener);
  }

  /** Connects to the gossip port of another node, also if WireGuard leads there. @param address as in gossip. */
  dial(address: string): Socket {
    return dialTcpIn(this.#overlay.underlay, { address, port: gossipPort });
  }

  /** @returns whether the host answers a connection, even if it refuses it. Never rejects. */
  async answers(address: string): Promise<boolean> {
    return (await this.#gossip?.hostAnswers(address)) ?? false;
  }

  /** Resolves once the host has joined the gossip. @throws SkeinError Unavailable if `signal` aborts earlier. */
  async joined(signal: AbortSignal): Promise<void> {
    const aborted = Promise.withResolvers<never>();
    const abort = (): void => {
      const why = errorText(this.#tunnel.error ?? 'no network keys from a manager yet');
      const message = `the node is not in the cluster's gossip: ${why}`;
      aborted.reject(new SkeinError('Unavailable', message, { cause: signal.reason }));
    };
    if (signal.aborted) abort();
    signal.addEventListener('abort', abort, { once: true });
    try {
      await Promise.race([this.#joined.promise, aborted.promise]);
    } finally {
      signal.removeEventListener('abort', abort);
    }
  }

  /** Applies the manager's settings for this node. @param dataPathPort UDP port of VXLAN; 0 = 4789. */
  async configure(dataPathPort: number, attachments: readonly NodeAttachment[]): Promise<void> {
    this.#dataPathPort = dataPathPort || defaultDataPathPort;
    // On the ingress network, the entrance to the routing mesh has the address.
    const others = attachments.filter(({ network }) => !network.ingress);
    await this.#overlay.setLoadBalancerAddresses(new Map(others.map((each) => [each.network.id, each])));
    this.#entrance.configure(attachments.find(({ network }) => network.ingress));
  }

  /** From now on, the gossip finds its peers through the other managers' hosts. Does not wait for them: some may be dead. */
  setManagers(managers: readonly ManagerPeer[]): void {
    const before = this.#managerHosts();
    this.#managers = managers;
    const hosts = this.#managerHosts();
    const isConnected = this.#gossip
      ?.peers()
      .some(({ address, state }) => state === 'alive' && hosts.includes(parseAddress(address, gossipPort).host));
    const hasChanged = hosts.join() !== before.join();
    if (hasChanged) this.#tellPlace();
    if (!isConnected || hasChanged) void this.#bootstrap();
  }

  /**
   * Sends the traffic between nodes through WireGuard, or follows changes of the nodes. An empty list removes the tunnel.
   * @throws SkeinError FailedPrecondition if this host cannot have the tunnel.
   */
  async setTunnel(nodes: readonly TunnelNode[]): Promise<void> {
    const before = this.#managerHosts().join();
    await this.#tunnel.apply(nodes, this.#dataPathPort);
    if (this.#managerHosts().join() !== before) this.#tellPlace();
  }

  /** Takes new keys. The first ones start the gossip. @throws Error unless there are three keys for each subsystem. */
  async setKeys(keys: readonly ClusterKey[]): Promise<void> {
    const times = keysFor('networking:gossip', keys)
      .map((key) => key.lamportTime)
      .join();
    await this.#overlay.setEncryptionKeys(keysFor('networking:ipsec', keys));
    if (times === this.#keyTimes) return;
    this.#keys = keys;
    const { keys: all, primary } = gossipKeys(keys);
    if (this.#gossip) this.#gossip.setKeys(all, primary);
    else await this.#start();
    this.#keyTimes = times;
    this.#tellPlace();
  }

  /** Leaves the swarm. Removes the entrance to the routing mesh, and docker_gwbridge unless containers use it. */
  async leave(): Promise<void> {
    this.#placeChanged(undefined);
    await this.#entrance.remove();
    await using gossip = this.#gossip;
    this.#gossip = undefined;
    this.#keyTimes = '';
    this.#joined = Promise.withResolvers<void>();
    this.#discovery.leaveCluster();
    this.#balancer.leaveCluster();
    try {
      await this.#overlay.leaveCluster({ removeGateway: true });
    } finally {
      await gossip?.leave();
      await this.#overlay.setTunnel(undefined);
    }
  }

  /** Asks the other hosts to keep this host's containers in their names and load balancers while the daemon restarts. */
  async announceRestart(): Promise<void> {
    this.#isRestarting = true;
    this.#tellPlace();
    await this.#gossip?.announceRestart();
  }

  /** Changes nothing in the kernel: containers stay connected while no daemon runs. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#entrance[Symbol.asyncDispose]();
    const gossip = this.#gossip;
    this.#gossip = undefined;
    await gossip?.[Symbol.asyncDispose]();
  }

  #place(): GossipPlace {
    return {
      addresses: this.addresses,
      dataPathPort: this.#dataPathPort,
      usesTunnel: this.#tunnel.isUsed,
      keys: this.#keys,
      managers: this.#managerHosts(),
      meta: this.#announcement.meta ?? '',
      isRestarting: this.#isRestarting,
    };
  }

  #tellPlace(): void {
    if (this.#gossip) this.#placeChanged(this.#place());
  }

  async #start(): Promise<void> {
    const { dataPath } = this.addresses;
    const gossip = createGossip(this.#place(), {
      ...this.#announcement,
      nodeName: randomBytes(6).toString('hex'),
      underlay: this.#overlay.underlay,
      logger: this.#logger,
    });
    gossip.onPeerLost(() => {
      for (const listener of this.#lossListeners) listener();
    });
    try {
      await gossip.start();
      this.#gossip = gossip;
      await this.#bootstrap();
      await this.#overlay.joinCluster({ gossip, vtep: plainAddress(dataPath), dataPathPort: this.#dataPathPort });
      this.#discovery.joinCluster(gossip);
      this.#balancer.joinCluster(gossip);
      this.#joined.resolve();
    } catch (error) {
      this.#gossip = undefined;
      await gossip[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** A node that was removed is cut off from the tunnel, and cannot tell the gossip that it leaves. */
  #isMember(address: string): boolean {
    return !this.#tunnel.isUsed || this.#tunnel.endpointOf(parseAddress(address, gossipPort).host) !== undefined;
  }

  /** @returns undefined for this host, and for a manager that is not in the tunnel yet. */
  #gossipAddressOf(peer: ManagerPeer['peer']): string | undefined {
    if (peer === undefined || peer.nodeId === this.#nodeId || peer.addr === '') return undefined;
    return this.#tunnel.isUsed ? this.#tunnel.addressOf(peer.nodeId) : hostOf(peer.addr);
  }

  #managerHosts(): string[] {
    return this.#managers.flatMap(({ peer }) => this.#gossipAddressOf(peer) ?? []);
  }

  async #bootstrap(): Promise<void> {
    const managers = this.#managerHosts();
    if (!this.#gossip || managers.length === 0) return;
    try {
      await this.#gossip.bootstrap(managers);
    } catch (error) {
      // Gossip keeps trying on its own. The log tells the user why there are no peers yet.
      this.#logger.warn({ err: error, managers }, 'no manager answers gossip yet; retrying');
    }
  }
}

/** A keeper gossips, but answers no questions. For diagnosis, its host's daemon has failed. */
const asDaemon = (peer: PeerInfo): PeerInfo =>
  isKeeperName(peer.name) && peer.state !== 'left' ? { ...peer, state: 'failed' } : peer;

function hostOf(address: string): string {
  return address.replace(/:\d+$/, '').replace(/^\[|\]$/g, '');
}
