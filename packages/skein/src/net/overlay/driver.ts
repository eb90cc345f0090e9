/** The overlay driver of a host: it owns the parts of the data path, and runs their changes one after the other. */

import { join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { NetworkNamespace } from '@skein/netlink';
import { type EventBus, errorText, type Logger, SerialQueue, SkeinError } from '../../base/index.ts';
import type { Member, RuleSet } from '../../base/policy/index.ts';
import { foreignSubnets, gatewayBridgeName, hasIpv6, type LinkWatch } from '../links/index.ts';
import type { AddressPool, NodeNetworkCreate } from '../local/index.ts';
import { HostFirewall } from '../local/index.ts';
import { TableWatch } from '../nftables/index.ts';
import { overlayContainer, placedEndpoints, withNetworks } from './container-plan.ts';
import type { FastPathMode } from './fast-path/index.ts';
import { Gateway } from './gateway/gateway.ts';
import { defaultGatewayOptions } from './gateway/prepared-gateway.ts';
import { enforceAll } from './guard/index.ts';
import { type LoadBalancerAddresses, LocalNetworks } from './local-networks.ts';
import { OverlayContainers } from './overlay-containers.ts';
import { type OverlayHost, openOverlayHost, orLog, resyncIntervalMs } from './overlay-host.ts';
import { OverlayState } from './state.ts';
import { validateEndpoint } from './subnets.ts';
import type {
  ClusterAttachment,
  EncryptionKey,
  EncryptionReport,
  ForwardingReport,
  GatewayNetwork,
  GuardReport,
  HostNetwork,
  LocalNetwork,
  OverlayContainer,
  OverlayContainerSpec,
  OverlayDriver,
  OverlayNetwork,
  PathProbe,
  ProbeSpec,
  TunnelEnd,
  VerdictCount,
  WireguardSpec,
} from './types.ts';
import { openProbe } from './vxlan/probe.ts';
import { linkMtu } from './vxlan/underlay.ts';
import { wireguardMtu } from './wireguard/underlay.ts';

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
  readonly hostFirewall?: HostFirewall;
  /** Pools of subnets for docker_gwbridge; Docker's by default. */
  readonly addressPools?: readonly AddressPool[] | undefined;
  /** @returns the plain addresses of the host's DNS servers, which no new subnet should hide. */
  readonly nameservers?: () => readonly string[];
  /** Restores the links that other programs change. Without it, only the next change of their network does. */
  readonly links?: LinkWatch;
  /** Default: on if the kernel supports it. */
  readonly fastPath?: FastPathMode;
  /** Whether the flow cache is set to be on. Then the fast path also carries the first SYN of the mesh's connections. */
  readonly cachesFlows?: boolean;
  /** Milliseconds between two comparisons of the kernel with the records. */
  readonly resyncIntervalMs?: number;
  /** Milliseconds for which rows of an earlier daemon stay without a peer record. */
  readonly adoptionGraceMs?: number;
}

const cannotUpdateFirewall = "cannot update the rules of this host's forwarding";
/** Two bulk syncs of the gossip, which come every 30 s. Records that are still missing do not exist. */
const defaultAdoptionGraceMs = 60_000;

/** @returns the overlay driver of this host. It changes nothing before its methods are called. */
export function createOverlayDriver(options: OverlayDriverOptions): OverlayDriver {
  return new Driver(options);
}

class Driver implements OverlayDriver {
  readonly #host: OverlayHost;
  readonly #ownsHostNamespace: boolean;
  readonly #hostFirewall: HostFirewall;
  readonly #ownsFirewall: boolean;
  readonly #gateway: Gateway;
  readonly #nameservers: OverlayDriverOptions['nameservers'];
  readonly #networks: LocalNetworks;
  readonly #containers: OverlayContainers;
  /** Calls to the kernel are synchronous, and removing a link takes tens of milliseconds. Other work runs between them. */
  readonly #queue = new SerialQueue("this host's networks", turn);
  readonly #tables: TableWatch;
  readonly #resync: NodeJS.Timeout;
  /** Networks have other ends, and endpoints may still have the MTU of the former ones. */
  #hasMoved = false;

  constructor(options: OverlayDriverOptions) {
    const { stateDirectory, namespaceDirectory, logger, events } = options;
    this.#ownsHostNamespace = options.hostNamespace === undefined;
    this.#tables = new TableWatch(logger);
    const namespace = options.hostNamespace ?? NetworkNamespace.current();
    const state = new OverlayState(stateDirectory, logger);
    const { fastPath = 'auto', cachesFlows = false, adoptionGraceMs: graceMs = defaultAdoptionGraceMs } = options;
    const tables = this.#tables;
    const repairing = { links: options.links, inTurn: (check: () => Promise<void>) => this.#checkInTurn(check) };
    this.#host = openOverlayHost({
      ...repairing,
      namespace,
      namespaceDirectory,
      state,
      fastPath,
      cachesFlows,
      tables,
      graceMs,
      logger,
    });
    this.#ownsFirewall = options.hostFirewall === undefined;
    this.#hostFirewall =
      options.hostFirewall ??
      new HostFirewall({ host: namespace, stateDirectory: join(stateDirectory, 'guard'), logger });
    this.#gateway = new Gateway(this.#host.namespace, this.#host.state, this.#hostFirewall, options);
    this.#nameservers = options.nameservers;
    this.#tables.keep(this.#gateway.firewall, `of ${gatewayBridgeName}`);
    this.#networks = new LocalNetworks(this.#host, events, graceMs);
    this.#containers = new OverlayContainers(this.#host, this.#networks, this.#gateway);
    this.#resync = setInterval(() => this.#resynchronize(), options.resyncIntervalMs ?? resyncIntervalMs);
    this.#resync.unref();
  }

  get fastPath(): string {
    return this.#host.fastPath.status;
  }

  setCachesFlows(isOn: boolean): void {
    this.#host.fastPath.setCachesFlows?.(isOn);
  }

  async adopt(containerIds: ReadonlySet<string>, members: ReadonlyMap<string, Member> = new Map()): Promise<void> {
    await this.#queue.run(async () => {
      await this.#host.enforcement.whileAdopting(() => this.#containers.adopt(containerIds, members));
      this.#networks.enforce();
    });
  }

  async setRules(rules: RuleSet): Promise<void> {
    await this.#queue.run(async () => {
      const hadRules = this.#host.enforcement.rules !== undefined;
      this.#host.enforcement.rules = rules;
      await enforceAll(this.#networks.guards());
      // Without its saved rules, this host could not publish the load balancer of a guarded network.
      if (!hadRules && this.#networks.isInCluster) this.#networks.ensureLoadBalancers();
    });
  }

  setNodes(addresses: readonly string[]): void {
    if (this.#host.members.setNodes(addresses)) this.#networks.resynchronize();
  }

  takeVerdicts(): VerdictCount[] {
    for (const guard of this.#networks.guards()) guard.collect();
    return this.#host.enforcement.takeCounts();
  }

  guards(): GuardReport[] {
    return this.#networks.guards().flatMap((guard) => guard.inspect() ?? []);
  }

  joinCluster(attachment: ClusterAttachment): Promise<string[]> {
    return this.#queue.run(async () => {
      const { dataPathPort, spare } = attachment;
      orLog(this.#host, {}, cannotUpdateFirewall, () =>
        this.#hostFirewall.enterSwarm(dataPathPort, spare?.dataPathPort),
      );
      this.#repairGateway();
      this.#hasMoved ||= this.#networks.wouldMove(attachment);
      const failures = await this.#networks.join(attachment);
      if (this.#hasMoved) failures.push(...(await this.#containers.repairAll()));
      this.#hasMoved &&= failures.length > 0;
      return failures;
    });
  }

  get underlay(): NetworkNamespace {
    return this.#host.underlay.namespaceOf(this.#networks.ends);
  }

  underlayOf(end: TunnelEnd): NetworkNamespace {
    return this.#host.underlay.namespaceOf(end);
  }

  openProbe(spec: ProbeSpec): Promise<PathProbe> {
    return this.#queue.run(() => openProbe(this.#host, spec));
  }

  async requireWireguard(port: number): Promise<void> {
    await this.#host.underlay.requireWireguard(port);
  }

  async setWireguard(specs: readonly WireguardSpec[], options?: { keepsOthers: boolean }): Promise<void> {
    await this.#queue.run(() => {
      const taken = new Set(this.#networks.plainEnds().map(({ dataPathPort }) => dataPathPort));
      const wanted = specs.map((spec) => (taken.has(spec.port) ? { ...spec, sharesPort: true } : spec));
      this.#host.underlay.apply(wanted, options);
    });
  }

  async setEncryptionKeys(keys: readonly EncryptionKey[]): Promise<void> {
    await this.#queue.run(() => this.#host.encryption.setKeys(keys));
  }

  encryption(): EncryptionReport {
    return { ...this.#host.encryption.report(), tunnels: this.#host.underlay.tunnels(this.#networks.ends) };
  }

  requireEncryption(network: Pick<OverlayNetwork, 'name'>): void {
    if (this.#host.underlay.tunnels(this.#networks.ends) === undefined)
      this.#host.encryption.requireKernel(network, this.#networks.family);
  }

  async leaveCluster({ removeGateway }: { removeGateway: boolean }): Promise<void> {
    await this.#queue.run(() => {
      this.#networks.leave();
      if (removeGateway) orLog(this.#host, {}, cannotUpdateFirewall, () => this.#hostFirewall.leaveSwarm());
      const isNeeded = this.#containers.gatewayAddresses().size > 0 || this.#gateway.stored?.prepared !== undefined;
      if (removeGateway && !isNeeded) this.#gateway.remove();
    });
  }

  createGateway(request: NodeNetworkCreate): Promise<string> {
    return this.#queue.run(() => this.#gateway.prepare(request).id);
  }

  async removeGateway(): Promise<void> {
    await this.#queue.run(() => {
      const id = this.#gateway.stored?.id;
      const isUsed = this.#containers.gatewayAddresses().size > 0;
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
    const built = await this.#queue.run(() => this.#containers.attach(wanted));
    await Promise.all(placedEndpoints(built).map((endpoint) => this.#networks.spread(endpoint)));
    return overlayContainer(built);
  }

  async detach(containerId: string): Promise<void> {
    await this.#queue.run(() => this.#containers.detach(containerId));
  }

  container(containerId: string): OverlayContainer | undefined {
    return this.#containers.get(containerId);
  }

  containers(): readonly OverlayContainer[] {
    return this.#containers.list();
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

  flush(): void {
    this.#networks.flush();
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
      address,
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
      await this.#containers.growAll();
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
    this.#host.members[Symbol.dispose]();
    this.#host.underlay[Symbol.dispose]();
    this.#gateway[Symbol.dispose]();
    if (this.#ownsFirewall) this.#hostFirewall[Symbol.dispose]();
    if (this.#ownsHostNamespace) this.#host.namespace[Symbol.dispose]();
  }

  /**
   * Repairs rows and rules that other programs changed, and adds subnets that could not be added before. Failures are
   * logged, and the next run tries again.
   */
  #resynchronize(): void {
    this.#host.underlay.resynchronize();
    this.#networks.resynchronize();
    if (!this.#host.repairs.isPaused) this.#host.encryption.resynchronize();
    orLog(this.#host, {}, cannotUpdateFirewall, () => this.#hostFirewall.refresh());
    if (this.#gateway.stored !== undefined) this.#repairGateway();
    if (this.#containers.outgrown().length === 0) return;
    this.#queue
      .run(() => this.#containers.growAll())
      .catch((error: unknown) =>
        this.#host.logger.error({ error: errorText(error) }, 'cannot add subnets to networks'),
      );
  }

  /** A host outside of the cluster may have no underlay for its tunnels. */
  async #checkInTurn(check: () => Promise<void>): Promise<void> {
    await this.#queue.run(() => (this.#networks.isInCluster && !this.#host.repairs.isPaused ? check() : undefined));
  }

  /** Logs a failure: only containers that need docker_gwbridge fail then. */
  #repairGateway(): void {
    orLog(this.#host, {}, `cannot repair ${gatewayBridgeName}`, () => this.#gateway.ensure());
  }
}
