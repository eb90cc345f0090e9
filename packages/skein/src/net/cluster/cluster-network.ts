import { randomBytes } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { create } from '@bufbuild/protobuf';
import { type NetworkDB, parseAddress } from '@skein/gossip';
import { errorText, everyTick, type Logger, SkeinError } from '../../base/index.ts';
import { SessionMessageSchema } from '../../base/swarmkit/gen/dispatcher_pb.js';
import { type Node, DataPathChange_Phase as Phase } from '../../base/swarmkit/gen/objects_pb.js';
import type { WeightedPeer } from '../../base/swarmkit/gen/types_pb.js';
import type { LoadBalancer } from '../balancer/types.ts';
import type { Discovery } from '../discovery/types.ts';
import type { LinkWatch } from '../links/index.ts';
import type { ClusterAttachment, OverlayDriver } from '../overlay/types.ts';
import { IngressEntrance } from '../sandbox/ingress-entrance.ts';
import type { ContainerNamespaces } from '../sandbox/namespaces.ts';
import type { NodeAttachment } from '../sandbox/types.ts';
import { type ClusterKey, keysFor } from './cluster-keys.ts';
import { ClusterView } from './cluster-view.ts';
import { DataPathPlan, type DataPathSettings, type Path, type WireguardKey } from './data-path.ts';
import { DataPathProgress } from './data-path-progress.ts';
import {
  type ClusterAddresses,
  createGossip,
  type GossipAnnouncement,
  type GossipPlace,
  gossipPort,
  type PlaceStore,
} from './gossip.ts';
import { Gossips } from './gossips.ts';

/** UDP port of VXLAN unless the cluster sets another (RFC 7348). */
export const defaultDataPathPort = 4789;
/** How often the stored peers are compared with the gossip's. */
const peersCheckMs = 10_000;

/** Where this node keeps its key for WireGuard. */
export interface WireguardKeyStore {
  /** @returns the key, which it creates if there is none. */
  ensure(): WireguardKey;
  /** The swarm does not use WireGuard. */
  retire(): void;
}

/**
 * This host's membership in the cluster's gossip. It starts with the first keys from the leader, or with `resume`. It follows the
 * rotation of the keys, the list of managers and the data path. The overlay driver, DNS and the load balancer share the gossip.
 */
export class ClusterNetwork implements AsyncDisposable {
  readonly progress: DataPathProgress;
  readonly view: ClusterView;
  readonly #nodeId: string;
  readonly #hostAddresses: ClusterAddresses;
  readonly #wireguardKeys: WireguardKeyStore;
  readonly #overlay: OverlayDriver;
  readonly #discovery: Discovery;
  readonly #balancer: LoadBalancer;
  readonly #entrance: IngressEntrance;
  readonly #logger: Logger;
  readonly #announcement: GossipAnnouncement;
  readonly #gossips = new Gossips();
  /** The last one that the overlay driver applied completely. */
  #attachment: ClusterAttachment | undefined;
  #plan: DataPathPlan;
  /** Why this host does not have its data path. */
  #pathError: unknown;
  readonly #places: PlaceStore | undefined;
  #keys: readonly ClusterKey[] = [];
  /** The keys are those of an earlier daemon, and no leader has sent any yet. */
  #isResumed = false;
  #node: Node | undefined;
  /** As in `Resumption`. */
  #peers: readonly string[] = [];
  #peersCheck: Disposable | undefined;
  #isRestarting = false;
  #managers: readonly WeightedPeer[] = [];
  #joined = Promise.withResolvers<void>();
  #gotKeys = Promise.withResolvers<void>();

  constructor(options: {
    nodeId: string;
    addresses: ClusterAddresses;
    wireguardKeys: WireguardKeyStore;
    overlay: OverlayDriver;
    discovery: Discovery;
    balancer: LoadBalancer;
    namespaces: ContainerNamespaces;
    links?: LinkWatch;
    logger: Logger;
    announcement?: GossipAnnouncement;
    places?: PlaceStore;
  }) {
    this.#nodeId = options.nodeId;
    this.#hostAddresses = options.addresses;
    this.#wireguardKeys = options.wireguardKeys;
    this.#plan = new DataPathPlan(options.nodeId, options.addresses, { tunnel: [] }, defaultDataPathPort);
    this.progress = new DataPathProgress(options.nodeId, options.addresses, options.logger);
    this.view = new ClusterView(this.#gossips, () => this.#plan, options.overlay);
    this.#overlay = options.overlay;
    this.#discovery = options.discovery;
    this.#balancer = options.balancer;
    this.#logger = options.logger;
    this.#announcement = options.announcement ?? {};
    this.#places = options.places;
    this.#entrance = new IngressEntrance({ ...options, joined: (signal) => this.joined(signal) });
  }

  /**
   * Resolves once the host has joined the gossip. @throws SkeinError Unavailable if `signal` aborts earlier.
   * @param needsLeader a resumed gossip is not enough.
   */
  async joined(signal: AbortSignal, { needsLeader = false } = {}): Promise<void> {
    const aborted = Promise.withResolvers<never>();
    const abort = (): void => {
      const why = errorText(this.#pathError ?? 'no network keys from a manager yet');
      const message = this.#isResumed ? why : `the node is not in the cluster's gossip: ${why}`;
      aborted.reject(new SkeinError('Unavailable', message, { cause: signal.reason }));
    };
    if (signal.aborted) abort();
    signal.addEventListener('abort', abort, { once: true });
    try {
      await Promise.race([(needsLeader ? this.#gotKeys : this.#joined).promise, aborted.promise]);
    } finally {
      signal.removeEventListener('abort', abort);
    }
  }

  /** Applies the manager's settings for this node. */
  async configure(node: Node, attachments: readonly NodeAttachment[]): Promise<void> {
    this.#node = node;
    this.#tellPlace();
    // On the ingress network, the entrance to the routing mesh has the address.
    const others = attachments.filter(({ network }) => !network.ingress);
    await this.#overlay.setLoadBalancerAddresses(new Map(others.map((each) => [each.network.id, each])));
    this.#entrance.configure(attachments.find(({ network }) => network.ingress));
  }

  /** From now on, the gossip finds its peers through the other managers' hosts. Does not wait for them: some may be dead. */
  setManagers(managers: readonly WeightedPeer[]): void {
    const before = this.#managerHosts();
    this.#managers = managers;
    const hosts = this.#managerHosts();
    const living = this.#gossips.current
      ?.peers()
      .flatMap(({ address, state }) => (state === 'alive' ? parseAddress(address, gossipPort).host : []))
      .find((host) => hosts.includes(host));
    const hasChanged = hosts.join() !== before.join();
    if (hasChanged) this.#tellPlace();
    if (living === undefined || hasChanged) void this.#bootstrap();
    // That peer may be the manager's former daemon. A ping for its name makes the new one join this node.
    else void this.#gossips.current?.answersPing(living);
  }

  /**
   * Follows the swarm's data path: WireGuard's peers, and each phase of a change. Containers keep running.
   * @throws SkeinError FailedPrecondition if this host cannot have the path.
   */
  async setDataPath(settings: DataPathSettings): Promise<void> {
    const nodePort = this.#node?.vxlanUdpPort || defaultDataPathPort;
    const plan = new DataPathPlan(this.#nodeId, this.#hostAddresses, settings, nodePort);
    const { id, phase } = plan.change ?? {};
    if (phase !== undefined)
      this.#logger.info({ change: id, phase: Phase[phase] }, 'following a change of the data path');
    try {
      this.progress.endProof();
      const key = plan.needsKey ? this.#wireguardKeys.ensure() : undefined;
      this.progress.wireguardKey = key?.publicKey;
      const tunnels = plan.tunnels(key);
      // A running gossip and its networks leave the other tunnels first.
      await this.#overlay.setWireguard(tunnels, { keepsOthers: this.#gossips.current !== undefined });
      if (this.#gossips.current) await this.#enter(plan);
      else this.#plan = plan;
      if (key === undefined && settings.dataPath) this.#wireguardKeys.retire();
      if (this.#gossips.current) await this.#finish(plan);
      this.#pathError = undefined;
    } catch (error) {
      this.#pathError = error;
      this.progress.tell(plan.change, { error });
      throw error;
    }
  }

  /** Takes the leader's keys, and starts the gossip unless it runs. @throws Error unless each subsystem has three keys. */
  async setKeys(keys: readonly ClusterKey[]): Promise<void> {
    const wasResumed = this.#isResumed;
    this.#isResumed = false;
    await this.#useKeys(keys);
    // The stored keys may have been too old for the others.
    if (wasResumed) void this.#bootstrap();
    // The earlier daemon's records begin to expire.
    if (this.#gossips.current) await this.#join(this.#plan, this.#gossips.current);
    this.#gotKeys.resolve();
  }

  /**
   * Joins the gossip with what the leader told an earlier daemon of this node. Call it only before the leader's first message.
   * @param configure applies the node's object. @returns false if nothing is stored for this node.
   */
  async resume(configure: (node: Node) => Promise<void>): Promise<boolean> {
    const { keys = [], managers = [], resumption } = this.#places?.read() ?? {};
    // An only manager leads whenever it runs.
    if (resumption?.message.node?.id !== this.#nodeId || managers.length === 0) return false;
    const { message, peers } = resumption;
    [this.#managers, this.#peers] = [message.managers, peers];
    await configure(resumption.message.node);
    await this.setDataPath(message);
    this.#isResumed = true;
    await this.#useKeys(keys);
    return true;
  }

  async #useKeys(keys: readonly ClusterKey[]): Promise<void> {
    this.#gossips.setKeys(keys);
    await this.#overlay.setEncryptionKeys(keysFor('networking:ipsec', keys));
    this.#keys = keys;
    if (!this.#gossips.current) await this.#start();
    this.#tellPlace();
    this.#peersCheck ??= everyTick(peersCheckMs, () => {
      if (this.#currentPeers().join() !== this.#peers.join()) this.#tellPlace();
    });
  }

  /** Leaves the swarm. Removes the entrance to the routing mesh, and docker_gwbridge unless containers use it. */
  async leave(): Promise<void> {
    this.#stopPeersCheck();
    this.#places?.write(undefined);
    await this.#entrance.remove();
    const gossip = this.#gossips.current;
    await using _gossips = this.#takeGossips();
    this.#joined = Promise.withResolvers<void>();
    this.#gotKeys = Promise.withResolvers<void>();
    this.#discovery.leaveCluster();
    this.#balancer.leaveCluster();
    try {
      await this.#overlay.leaveCluster({ removeGateway: true });
    } finally {
      await gossip?.leave();
      await this.#overlay.setWireguard([]);
    }
  }

  /** Asks the other hosts to keep this host's containers in their names and load balancers while the daemon restarts. */
  async announceRestart(): Promise<void> {
    this.#isRestarting = true;
    this.#tellPlace();
    await this.#gossips.current?.announceRestart();
  }

  /** Changes nothing in the kernel: containers stay connected while no daemon runs. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopPeersCheck();
    await this.#entrance[Symbol.asyncDispose]();
    await this.#takeGossips().disposeAsync();
  }

  /** Ends this host's part in the gossips and in a proof. The caller closes them. */
  #takeGossips(): AsyncDisposableStack {
    const gossips = this.#gossips.take();
    gossips.use(this.progress);
    this.#attachment = undefined;
    return gossips;
  }

  #place(plan = this.#plan, path = plan.paths.gossip): GossipPlace {
    return {
      addresses: plan.addressesOn(path),
      dataPathPort: path.port,
      usesTunnel: path.wireguard,
      ends: plan.ends,
      keys: this.#keys,
      managers: this.#managerHosts(plan, path),
      meta: this.#announcement.meta ?? '',
      isRestarting: this.#isRestarting,
    };
  }

  #tellPlace(): void {
    if (!this.#gossips.current) return;
    this.#peers = this.#currentPeers();
    const { tunnel, dataPath, dataPathChange } = this.#plan.settings;
    const told = { node: this.#node, managers: [...this.#managers], tunnel, dataPath, dataPathChange };
    const resumption = { message: create(SessionMessageSchema, told), peers: this.#peers };
    this.#places?.write({ ...this.#place(), resumption });
  }

  /** A resumed gossip may not have found the others yet, and must not forget where they are. */
  #currentPeers(): readonly string[] {
    return this.#isResumed ? this.#peers : this.#gossips.peerHosts();
  }

  #stopPeersCheck(): void {
    this.#peersCheck?.[Symbol.dispose]();
    this.#peersCheck = undefined;
  }

  async #start(): Promise<void> {
    const plan = this.#plan;
    try {
      this.#gossips.current = await this.#gossipOn(plan, plan.paths.gossip);
      const bootstrap = this.#bootstrap();
      // If no stored host answers, the attempts take ten seconds, and the leader's first message would wait for them.
      if (!this.#isResumed) await bootstrap;
      await this.#join(plan, this.#gossips.current);
      this.#joined.resolve();
    } catch (error) {
      await this.#takeGossips().disposeAsync();
      this.progress.tell(plan.change, { error });
      throw error;
    }
    if (plan.change === undefined) return;
    // The present path works, whatever happens to the change.
    await this.#enter(plan)
      .then(() => this.#finish(plan))
      .catch((error: unknown) => {
        this.#logger.error({ err: error }, 'cannot follow the change of the data path');
        this.progress.tell(plan.change, { error });
      });
  }

  /** Moves the networks and the records to the plan's paths. @throws SkeinError FailedPrecondition if some cannot move. */
  async #enter(plan: DataPathPlan): Promise<void> {
    const former = this.#gossips.current;
    const gossip = await this.#gossipOn(plan, plan.paths.gossip);
    const hasMoved = !isDeepStrictEqual(plan.ends, this.#plan.ends);
    [this.#plan, this.#gossips.current] = [plan, gossip];
    const failures = await this.#join(plan, gossip);
    this.#tellPlace();
    if (gossip !== former) void this.#bootstrap();
    if (failures.length > 0 && (hasMoved || plan.change))
      throw new SkeinError('FailedPrecondition', failures.join('; '));
  }

  /** Closes what the plan does not need, and tells the managers. */
  async #finish(plan: DataPathPlan): Promise<void> {
    await this.#gossips.closeAllBut(plan.open);
    await this.#overlay.setWireguard(plan.tunnels(plan.needsKey ? this.#wireguardKeys.ensure() : undefined));
    for (const path of plan.open) await this.#gossipOn(plan, path);
    const { candidate: path } = plan.paths;
    if (path === undefined) return this.progress.tell(plan.change);
    const gossips = { gossip: this.#gossips.on(path), presentGossip: this.#gossips.current };
    await this.progress.prove({ nodeId: this.#nodeId, plan, path, overlay: this.#overlay, ...gossips });
  }

  /** @returns why some networks do not have the plan's ends. */
  async #join(plan: DataPathPlan, gossip: NetworkDB): Promise<string[]> {
    const isResumed = this.#isResumed;
    const attachment = { ...plan.ends, gossip, isResumed, publishedVtep: plan.endOn(plan.paths.gossip).vtep };
    const before = this.#attachment;
    if (before?.gossip === gossip && isDeepStrictEqual(before, attachment)) return [];
    this.#attachment = undefined;
    const failures = await this.#overlay.joinCluster(attachment);
    this.#discovery.joinCluster(gossip, isResumed);
    this.#balancer.joinCluster(gossip, isResumed);
    if (failures.length === 0) this.#attachment = attachment;
    return failures;
  }

  /** @returns the gossip on a path, which it starts if there is none. */
  async #gossipOn(plan: DataPathPlan, path: Path): Promise<NetworkDB> {
    const known = this.#gossips.on(path);
    if (known !== undefined) return known;
    const gossip = createGossip(this.#place(plan, path), {
      ...this.#announcement,
      nodeName: randomBytes(6).toString('hex'),
      underlay: this.#overlay.underlayOf(plan.endOn(path)),
      logger: this.#logger,
    });
    return await this.#gossips.start(path, gossip);
  }

  /** Leaves out this host, and a manager that is not in the tunnel yet. */
  #managerHosts(plan = this.#plan, path = plan.paths.gossip): string[] {
    return this.#managers.flatMap(({ peer }) => {
      if (peer === undefined || peer.nodeId === this.#nodeId || peer.addr === '') return [];
      return path.wireguard ? (plan.innerAddress(peer.nodeId) ?? []) : hostOf(peer.addr);
    });
  }

  async #bootstrap(): Promise<void> {
    const hosts = [...this.#managerHosts(), ...(this.#isResumed ? this.#peers : [])];
    if (!this.#gossips.current || hosts.length === 0) return;
    try {
      await this.#gossips.current.bootstrap(hosts);
    } catch (error) {
      // Gossip keeps trying on its own. The log tells the user why there are no peers yet.
      this.#logger.warn({ err: error, hosts }, 'no manager answers gossip yet; retrying');
    }
  }
}

function hostOf(address: string): string {
  return address.replace(/:\d+$/, '').replace(/^\[|\]$/g, '');
}
