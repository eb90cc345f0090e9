/** The overlay driver of a host: it creates, repairs and removes the endpoints of its containers. */
import { join } from 'node:path';
import { NetworkNamespace, RouteSocket } from '@skein/netlink';
import { type EventBus, errorText, type Logger, SkeinError } from '../common/index.ts';
import { TableKeeper } from '../nftables/index.ts';
import type { Member, RuleSet } from '../policy/index.ts';
import { Gateway } from './bridge/gateway.ts';
import { HostGuard } from './bridge/host-guard.ts';
import { defaultGatewayOptions } from './bridge/prepared-gateway.ts';
import {
  gatewayPosition,
  overlayContainer,
  type PlacedEndpoint,
  placedEndpoints,
  planContainer,
  renewContainer,
  withNetworks,
} from './container-plan.ts';
import { Encryption } from './encryption/encryption.ts';
import { type FastPathMode, openFastPath } from './fast-path/index.ts';
import { Enforcement, enforceAll } from './guard/index.ts';
import { foreignSubnets } from './host-routes.ts';
import { hasIpv6 } from './ipv6.ts';
import { type LoadBalancerAddresses, LocalNetworks } from './local-networks.ts';
import {
  gatewayBridgeName,
  isNetworkNamespaceName,
  isOurAlias,
  loadBalancerNamespaceName,
  networkNamespaceName,
} from './names.ts';
import { NamespaceDirectory } from './namespaces.ts';
import { addressesOf } from './node/node-networks.ts';
import type { AddressPool } from './node/pools.ts';
import type { OverlayHost } from './overlay-host.ts';
import { removeTunnels } from './overlay-namespace.ts';
import { SerialQueue } from './serial-queue.ts';
import { OverlayState, type StoredContainer } from './state.ts';
import { hasGrown, validateEndpoint } from './subnets.ts';
import type {
  ClusterAttachment,
  EncryptionKey,
  EncryptionReport,
  EndpointSpec,
  ForwardingReport,
  GatewayNetwork,
  GuardReport,
  HostNetwork,
  LocalNetwork,
  NodeNetworkCreate,
  OverlayContainer,
  OverlayContainerSpec,
  OverlayDriver,
  OverlayNetwork,
  TunnelSpec,
  VerdictCount,
} from './types.ts';
import { linkMtu } from './underlay.ts';
import { Underlay, wireguardMtu } from './wireguard/underlay.ts';

export interface OverlayDriverOptions {
  /** Folder for state that the kernel does not hold. */
  readonly stateDirectory: string;
  /** Folder for namespace files. */
  readonly namespaceDirectory: string;
  readonly logger: Logger;
  readonly events: EventBus;
  /** The host's own namespace. Default: the process's. */
  readonly hostNamespace?: NetworkNamespace;
  /** Shared with the other bridges of this host; by default the driver has its own. */
  readonly guard?: HostGuard;
  /** Pools of subnets for docker_gwbridge; Docker's by default. */
  readonly addressPools?: readonly AddressPool[] | undefined;
  /** @returns the plain addresses of the host's DNS servers, which no new subnet should hide. */
  readonly nameservers?: () => readonly string[];
  /** Default: on if the kernel supports it. */
  readonly fastPath?: FastPathMode;
  /** Milliseconds between two comparisons of the kernel with the records. */
  readonly resyncIntervalMs?: number;
  /** Milliseconds for which rows of an earlier daemon stay without a peer record. */
  readonly adoptionGraceMs?: number;
}

const cannotGuard = "cannot update the rules of this host's forwarding";
const defaultResyncIntervalMs = 10_000;
/** Two bulk syncs of the gossip, which come every 30 s. Records that are still missing do not exist. */
const defaultAdoptionGraceMs = 60_000;

/** @returns the overlay driver of this host. It changes nothing before its methods are called. */
export function createOverlayDriver(options: OverlayDriverOptions): OverlayDriver {
  return new Driver(options);
}

class Driver implements OverlayDriver {
  readonly #host: OverlayHost;
  readonly #ownsHostNamespace: boolean;
  readonly #guard: HostGuard;
  readonly #ownsGuard: boolean;
  readonly #gateway: Gateway;
  readonly #nameservers: OverlayDriverOptions['nameservers'];
  readonly #networks: LocalNetworks;
  readonly #queue = new SerialQueue();
  /** By container ID. BOUNDED by the containers of this host. */
  readonly #containers = new Map<string, StoredContainer>();
  /** Network ID → why this host cannot have its new subnets. BOUNDED by the networks of this host's containers. */
  #refused: ReadonlyMap<string, string> = new Map();
  readonly #tables: TableKeeper;
  readonly #resync: NodeJS.Timeout;

  constructor(options: OverlayDriverOptions) {
    const { stateDirectory, namespaceDirectory, logger, events } = options;
    this.#ownsHostNamespace = options.hostNamespace === undefined;
    this.#tables = new TableKeeper(logger);
    const namespace = options.hostNamespace ?? NetworkNamespace.current();
    const state = new OverlayState(stateDirectory, logger);
    this.#host = {
      namespace,
      fastPath: openFastPath(namespace, options.fastPath ?? 'auto', logger),
      enforcement: new Enforcement(options.fastPath === 'clsact' ? 'clsact' : undefined),
      encryption: new Encryption(namespace, state, this.#tables, logger),
      underlay: new Underlay(namespace, namespaceDirectory, logger),
      namespaces: new NamespaceDirectory(namespaceDirectory, isNetworkNamespaceName),
      state,
      logger,
      repairs: { isPaused: false },
    };
    this.#ownsGuard = options.guard === undefined;
    this.#guard =
      options.guard ?? new HostGuard({ host: namespace, stateDirectory: join(stateDirectory, 'guard'), logger });
    this.#gateway = new Gateway(this.#host.namespace, this.#host.state, this.#guard, options);
    this.#nameservers = options.nameservers;
    this.#tables.keep(this.#gateway.firewall, `of ${gatewayBridgeName}`);
    this.#networks = new LocalNetworks(this.#host, events, options.adoptionGraceMs ?? defaultAdoptionGraceMs);
    this.#resync = setInterval(() => this.#resynchronize(), options.resyncIntervalMs ?? defaultResyncIntervalMs);
    this.#resync.unref();
  }

  get fastPath(): string {
    return this.#host.fastPath.status;
  }

  async adopt(containerIds: ReadonlySet<string>, members: ReadonlyMap<string, Member> = new Map()): Promise<void> {
    await this.#queue.run(async () => {
      await this.#host.enforcement.whileAdopting(() => this.#adopt(containerIds, members));
      for (const guard of this.#networks.guards()) guard.enforceOrLog();
    });
  }

  async setRules(rules: RuleSet): Promise<void> {
    await this.#queue.run(() => {
      this.#host.enforcement.rules = rules;
      return enforceAll(this.#networks.guards());
    });
  }

  takeVerdicts(): VerdictCount[] {
    for (const guard of this.#networks.guards()) guard.collect();
    return this.#host.enforcement.takeCounts();
  }

  guards(): GuardReport[] {
    return this.#networks.guards().flatMap((guard) => guard.inspect() ?? []);
  }

  async joinCluster(attachment: ClusterAttachment): Promise<void> {
    await this.#queue.run(async () => {
      this.#orLog({}, cannotGuard, () => this.#guard.enterSwarm(attachment.dataPathPort));
      this.#repairGateway(true);
      await this.#networks.join(attachment);
    });
  }

  get underlay(): NetworkNamespace {
    return this.#host.underlay.namespace;
  }

  async requireWireguard(port: number): Promise<void> {
    await this.#host.underlay.requireWireguard(port);
  }

  async setTunnel(spec: TunnelSpec | undefined): Promise<void> {
    await this.#queue.run(() => this.#host.underlay.apply(spec));
  }

  async setEncryptionKeys(keys: readonly EncryptionKey[]): Promise<void> {
    await this.#queue.run(() => this.#host.encryption.setKeys(keys));
  }

  encryption(): EncryptionReport {
    return { ...this.#host.encryption.report(), tunnels: this.#host.underlay.tunnels() };
  }

  requireEncryption(network: Pick<OverlayNetwork, 'name'>): void {
    if (this.#host.underlay.tunnels() === undefined)
      this.#host.encryption.requireKernel(network, this.#networks.family);
  }

  async leaveCluster({ removeGateway }: { removeGateway: boolean }): Promise<void> {
    await this.#queue.run(() => {
      this.#networks.leave();
      if (removeGateway) this.#orLog({}, cannotGuard, () => this.#guard.leaveSwarm());
      const isNeeded = this.#gatewayAddresses().size > 0 || this.#gateway.stored?.prepared !== undefined;
      if (removeGateway && !isNeeded) this.#gateway.remove();
    });
  }

  createGateway(request: NodeNetworkCreate): Promise<string> {
    return this.#queue.run(() => this.#gateway.prepare(request).id);
  }

  async removeGateway(): Promise<void> {
    await this.#queue.run(() => {
      const id = this.#gateway.stored?.id;
      const isUsed = this.#gatewayAddresses().size > 0;
      if (id !== undefined && (isUsed || this.#networks.isInCluster)) {
        const why = isUsed ? 'has active endpoints' : 'is needed until this node leaves the swarm';
        const message = `error while removing network: network ${gatewayBridgeName} id ${id} ${why}`;
        throw new SkeinError('PermissionDenied', message);
      }
      this.#gateway.remove();
    });
  }

  async attach(given: OverlayContainerSpec): Promise<OverlayContainer> {
    const wanted = withNetworks(given, (network) => this.#networks.current(network));
    for (const endpoint of wanted.endpoints) validateEndpoint(endpoint);
    const built = await this.#queue.run(async () => {
      const existing = this.#containers.get(given.containerId);
      const isPresent = ({ network, address }: EndpointSpec): boolean =>
        existing?.spec.endpoints.some((other) => other.network.id === network.id && other.address === address) ?? false;
      // Only new endpoints need the new subnets now. `growAll` adds them for the others.
      for (const { network } of wanted.endpoints.filter((endpoint) => !isPresent(endpoint))) {
        if (wanted.gateway) this.#gateway.refuseOverlap(network);
        await this.#grow(network);
      }
      const spec = withNetworks(wanted, (network) => this.#networks.here(network.id) ?? network);
      const stored = planContainer(spec, existing, (known) =>
        known === undefined ? this.#gateway.allocate(this.#gatewayAddresses()) : this.#gateway.complete(known),
      );
      this.#containers.set(spec.containerId, stored);
      this.#host.state.containers.put(spec.containerId, stored);
      try {
        if (existing !== undefined) {
          this.#gateway.distrust();
          this.#detachDropped(existing, stored);
        }
        await this.#build(stored, false);
      } catch (error) {
        if (existing === undefined) this.#remove(spec.containerId);
        throw error;
      }
      return stored;
    });
    await Promise.all(placedEndpoints(built).map((endpoint) => this.#networks.spread(endpoint)));
    return overlayContainer(built);
  }

  async detach(containerId: string): Promise<void> {
    await this.#queue.run(() => this.#remove(containerId));
  }

  container(containerId: string): OverlayContainer | undefined {
    const stored = this.#containers.get(containerId);
    return stored && overlayContainer(stored);
  }

  containers(): readonly OverlayContainer[] {
    return [...this.#containers.values()].map(overlayContainer);
  }

  networks(): readonly LocalNetwork[] {
    return this.#networks.list();
  }

  gatewayNetwork(): GatewayNetwork | undefined {
    const stored = this.#gateway.stored;
    if (stored === undefined) return undefined;
    const { prepared = { labels: {}, options: defaultGatewayOptions }, created, ...addresses } = stored;
    const endpoints = this.containers().flatMap(({ containerId, gateway: endpoint }) =>
      endpoint === undefined ? [] : [{ containerId, endpoint }],
    );
    return { ...addresses, ...prepared, name: gatewayBridgeName, created: new Date(created), endpoints };
  }

  pauseRepairs(isPaused: boolean): void {
    this.#host.repairs.isPaused = isPaused;
    if (!isPaused) this.#networks.resynchronize();
    this.#networks.flush();
  }

  inspect(): ForwardingReport[] {
    return this.#networks.inspect();
  }

  hostNetwork(address: string): HostNetwork {
    const { namespace } = this.#host;
    return {
      subnets: [...new Set([...(this.#nameservers?.() ?? []), ...foreignSubnets(namespace)])],
      gatewaySubnet: this.#gateway.subnet() ?? '',
      mtu: linkMtu(namespace, address) ?? 0,
      wireguardMtu: wireguardMtu(namespace, address) ?? 0,
    };
  }

  hasIpv6(): boolean {
    return hasIpv6(this.#host.namespace);
  }

  async setLoadBalancerAddresses(addresses: LoadBalancerAddresses): Promise<void> {
    await this.#queue.run(async () => {
      this.#networks.setLoadBalancers(addresses);
      await this.#growAll();
      this.#networks.ensureLoadBalancers();
    });
  }

  /** Stops all work. Everything in the kernel stays as it is for the next daemon. */
  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#resync);
    await this.#queue.run(() => this.#networks.close());
    this.#host.fastPath[Symbol.dispose]();
    this.#tables[Symbol.dispose]();
    this.#host.encryption[Symbol.dispose]();
    this.#host.underlay[Symbol.dispose]();
    this.#gateway[Symbol.dispose]();
    if (this.#ownsGuard) this.#guard[Symbol.dispose]();
    if (this.#ownsHostNamespace) this.#host.namespace[Symbol.dispose]();
  }

  async #adopt(containerIds: ReadonlySet<string>, members: ReadonlyMap<string, Member>): Promise<void> {
    const { state } = this.#host;
    const networks = state.networks.all();
    const adopted: StoredContainer[] = [];
    for (const [containerId, stored] of state.containers.all()) {
      // The network's own record has its subnets on this host. The container's copy may have fewer or more.
      const spec = withNetworks(stored.spec, (network) => networks.get(network.id)?.network ?? network);
      const renewed = renewContainer({ ...stored, spec: { ...spec, member: spec.member ?? members.get(containerId) } });
      this.#containers.set(containerId, renewed);
      const isWhole = stored.spec.endpoints.every(({ network }) => networks.has(network.id));
      const isRunning = containerIds.has(containerId) && NetworkNamespace.exists(stored.spec.networkNamespace);
      if (isRunning && isWhole) adopted.push(renewed);
    }
    // Adopt before removing, so that no network seems to lose its last endpoint.
    for (const stored of adopted) {
      for (const { network } of stored.spec.endpoints) {
        const known = networks.get(network.id);
        if (known !== undefined) await this.#networks.adopt(known);
      }
      const { containerId } = stored.spec;
      this.#orLog({ containerId }, 'cannot save the endpoints of a container', () =>
        state.containers.put(containerId, stored),
      );
      await this.#repairAdopted(stored);
    }
    const kept = new Set(adopted.map(({ spec }) => spec.containerId));
    for (const containerId of [...this.#containers.keys()].filter((id) => !kept.has(id))) {
      this.#orLog({ containerId }, 'cannot detach a container', () => this.#remove(containerId));
    }
    for (const network of [...networks.keys()].filter((id) => !this.#networks.has(id))) {
      this.#orLog({ network }, 'cannot forget a network', () => state.networks.delete(network));
    }
    this.#removeUnknownNamespaces();
    this.#host.encryption.retain(this.#networks.ids());
  }

  /** Logs a failure that must not stop the daemon. A later run or the next start tries again. */
  #orLog(subject: Readonly<Record<string, string>>, what: string, action: () => void): void {
    try {
      action();
    } catch (error) {
      this.#host.logger.error({ ...subject, error: errorText(error) }, what);
    }
  }

  /**
   * Repairs rows and rules that other programs changed, and adds subnets that could not be added before. Failures are
   * logged, and the next run tries again.
   */
  #resynchronize(): void {
    this.#host.underlay.resynchronize();
    this.#networks.resynchronize();
    if (!this.#host.repairs.isPaused) this.#host.encryption.resynchronize();
    this.#orLog({}, cannotGuard, () => this.#guard.refresh());
    this.#repairGateway(this.#gateway.stored !== undefined);
    if (this.#outgrown().length === 0) return;
    this.#queue
      .run(() => this.#growAll())
      .catch((error: unknown) =>
        this.#host.logger.error({ error: errorText(error) }, 'cannot add subnets to networks'),
      );
  }

  /** Logs a failure: only containers that need docker_gwbridge fail then. */
  #repairGateway(isWanted: boolean): void {
    try {
      if (isWanted) this.#gateway.ensure();
    } catch (error) {
      this.#host.logger.error({ error: errorText(error) }, `cannot repair ${gatewayBridgeName}`);
    }
  }

  #gatewayAddresses(): Set<string> {
    return addressesOf([...this.#containers.values()].flatMap(({ gateway }) => gateway ?? []));
  }

  /** @returns the networks that have subnets which this host, or a container on it, does not have yet. */
  #outgrown(): OverlayNetwork[] {
    const networks = this.#networks.list().map(({ network }) => network);
    const placed = [...this.#containers.values()].flatMap(({ spec }) => spec.endpoints.map(({ network }) => network));
    const wanted = networks.map((network) => this.#networks.current(network));
    return wanted.filter((network) => [...networks, ...placed].some((here) => hasGrown(here, network)));
  }

  /** Adds new subnets to all networks. A refusal is logged once, and the network stays as it was. */
  async #growAll(): Promise<void> {
    const refused = new Map<string, string>();
    for (const network of this.#outgrown()) {
      try {
        await this.#grow(network);
      } catch (error) {
        const reason = errorText(error);
        refused.set(network.id, reason);
        if (this.#refused.get(network.id) === reason) continue;
        this.#host.logger.error({ network: network.name, error: reason }, 'cannot add new subnets to a network');
      }
    }
    this.#refused = refused;
  }

  /**
   * Adds new subnets to a network on this host and to the containers on it, while they run.
   * @throws SkeinError if this host cannot have the subnets. Nothing has changed then.
   */
  async #grow(network: OverlayNetwork): Promise<void> {
    await this.#networks.grow(network);
    for (const [containerId, stored] of this.#containers) {
      if (!stored.spec.endpoints.some((endpoint) => hasGrown(endpoint.network, network))) continue;
      const spec = withNetworks(stored.spec, (before) => (hasGrown(before, network) ? network : before));
      const grown = { ...stored, spec };
      if (!(await this.#repairAdopted(grown))) continue;
      this.#containers.set(containerId, grown);
      this.#host.state.containers.put(containerId, grown);
    }
  }

  /** Creates the container's endpoints and publishes them, or repairs them. */
  async #build(stored: StoredContainer, isKnown: boolean): Promise<void> {
    using container = NetworkNamespace.open(stored.spec.networkNamespace);
    for (const endpoint of placedEndpoints(stored)) {
      await this.#networks.attach(container, stored.spec, endpoint, isKnown);
    }
    if (stored.gateway === undefined) return;
    this.#gateway.attach(container, stored.gateway, gatewayPosition(stored), stored.spec.containerId);
  }

  /** Logs a failure, because the container is running. @returns whether its endpoints are complete. */
  async #repairAdopted(stored: StoredContainer): Promise<boolean> {
    try {
      await this.#build(stored, true);
      return true;
    } catch (error) {
      const { containerId } = stored.spec;
      this.#host.logger.error(
        { containerId, error: errorText(error) },
        'cannot repair the endpoints of a running container',
      );
      return false;
    }
  }

  #remove(containerId: string): void {
    const stored = this.#containers.get(containerId);
    if (stored === undefined) return;
    this.#removeLinks(stored);
    for (const endpoint of placedEndpoints(stored)) this.#networks.detach(containerId, endpoint);
    if (stored.gateway !== undefined) this.#gateway.detach(stored.gateway);
    this.#host.state.containers.delete(containerId);
    this.#containers.delete(containerId);
  }

  /** Removes all links of the container in one step, because the kernel waits once per step. */
  #removeLinks(stored: StoredContainer): void {
    const { networkNamespace } = stored.spec;
    if (!NetworkNamespace.exists(networkNamespace)) return;
    using container = NetworkNamespace.open(networkNamespace);
    using route = RouteSocket.open(container);
    const links = route.links.list().filter(({ alias }) => isOurAlias(alias));
    route.links.deleteAll(links.map(({ index }) => index));
  }

  /** Removes endpoints that the container no longer has. */
  #detachDropped(before: StoredContainer, after: StoredContainer): void {
    const isKept = ({ stored }: PlacedEndpoint): boolean => after.endpoints.some(({ id }) => id === stored.id);
    for (const endpoint of placedEndpoints(before)) {
      if (!isKept(endpoint)) this.#networks.detach(before.spec.containerId, endpoint);
    }
    if (before.gateway !== undefined && after.gateway === undefined) this.#gateway.detach(before.gateway);
  }

  /** Removes namespaces that a killed daemon left and nothing uses. */
  #removeUnknownNamespaces(): void {
    const { namespaces, logger } = this.#host;
    const names = this.#networks.ids().flatMap((id) => [networkNamespaceName(id), loadBalancerNamespaceName(id)]);
    const known = new Set(names);
    for (const name of namespaces.list().filter((candidate) => !known.has(candidate))) {
      logger.info({ namespace: name }, 'removing an unused namespace');
      this.#orLog({ namespace: name }, 'cannot remove an unused namespace', () => {
        if (namespaces.has(name)) {
          using namespace = namespaces.open(name);
          removeTunnels(namespace);
        }
        namespaces.delete(name);
      });
    }
  }
}
