/**
 * One overlay network while it exists on this host: its namespace with bridges and tunnels, this host's endpoints, and the
 * load balancer's address. Callers must not run two methods at once.
 */
import { isDeepStrictEqual } from 'node:util';
import { familyOf, type NetworkNamespace } from '@skein/netlink';
import { errorText } from '../../base/index.ts';
import type { Member } from '../../base/policy/index.ts';
import {
  bridgeName,
  containerInterfaceName,
  ensureEndpoint,
  ingressSandboxId,
  linkAlias,
  loadBalancerNamespaceName,
  networkNamespaceName,
  removeEndpoint,
} from '../links/index.ts';
import { carriesBroadcast } from './broadcast/index.ts';
import { newEndpoint, renewEndpoint } from './container-plan.ts';
import { defaultLargestSegment, usesLargeSegments } from './fast-path/index.ts';
import { type GuardedEndpoint, NetworkGuard } from './guard/index.ts';
import { IngressFilter } from './ingress/ingress-filter.ts';
import { NetworkLinks } from './network-links.ts';
import { type OverlayHost, orLog } from './overlay-host.ts';
import { RecentCheck } from './recent-check.ts';
import type { StoredEndpoint, StoredNetwork } from './state.ts';
import { hasGrown, subnetOf, subnetRoutes } from './subnets.ts';
import type { EndpointState, OverlayNetwork, TunnelEnd, TunnelEnds } from './types.ts';
import { asSent, endsOf, espStage, plainEnds, usesEsp } from './vxlan/ends.ts';
import { ForwardingTables } from './vxlan/forwarding-tables.ts';
import { ensureOverlayNamespace, removeTunnels } from './vxlan/overlay-namespace.ts';
import { hasAddress, type OverlayMtu, overlayMtu, withSpareMtu } from './vxlan/underlay.ts';

/** An endpoint of this host. */
export interface LocalEndpoint {
  readonly containerId: string;
  readonly containerName: string;
  readonly endpoint: EndpointState;
  readonly member: Member | undefined;
  /** nsfs file of the container. */
  readonly networkNamespace: string;
}

/** Stands for a container ID in the aliases of the load balancer's links. */
const loadBalancerOwner = 'load-balancer';
/** The port learns MACs that the container makes up, but gets no frames for unknown MACs. */
const containerPort = { learning: true, unicastFlood: false } as const;

export class LocalOverlay {
  readonly created: Date;
  readonly tables: ForwardingTables;
  readonly guard: NetworkGuard;
  /** By endpoint ID. BOUNDED by the containers of this host. */
  readonly endpoints = new Map<string, LocalEndpoint>();
  /** Endpoint ID → name of its port on the bridge. BOUNDED by the containers of this host. */
  readonly #ports = new Map<string, string>();
  readonly #host: OverlayHost;
  readonly #links: NetworkLinks;
  /** Only on the ingress network. */
  readonly #ingress: IngressFilter | undefined;
  readonly #namespaceName: string;
  /** `#tunnel` may override its encryption. */
  #network: OverlayNetwork;
  #tunnel: TunnelEnds;
  /** 0 = not known yet. */
  #mtu = 0;
  #routeMtu: number | undefined;
  #largestSegment: number = defaultLargestSegment;
  readonly #check = new RecentCheck();
  #loadBalancer: StoredEndpoint | undefined;
  #isClosed = false;

  private constructor(host: OverlayHost, stored: StoredNetwork, adopted: boolean) {
    this.#host = host;
    this.#network = stored.network;
    this.created = new Date(stored.created);
    this.#tunnel = endsOf(stored.network, stored);
    this.#loadBalancer = stored.loadBalancer;
    this.#namespaceName = networkNamespaceName(stored.network.id);
    this.#links = new NetworkLinks(host, stored.network, () => this.#restore());
    this.#ingress = stored.network.ingress ? new IngressFilter(host, this.#namespaceName) : undefined;
    this.tables = new ForwardingTables(host, adopted, this.#tunnel, () => ({
      network: this.network,
      tunnel: this.#tunnel,
      mtu: this.#mtu,
      endpoints: [...this.endpoints.values()].map(({ endpoint }) => endpoint),
      ports: this.#ports,
      entranceId: this.endpoints.values().find(({ containerId }) => containerId === ingressSandboxId)?.endpoint.id,
      loadBalancer: this.#loadBalancer,
      guard: this.guard,
      links: this.#links,
    }));
    this.guard = new NetworkGuard(host, adopted, {
      network: () => this.#network,
      endpoints: () => this.#guardedEndpoints(),
      peers: () => this.tables.members(),
    });
  }

  /** Creates a network that is not on this host yet. @throws SkeinError FailedPrecondition if it cannot be encrypted. */
  static async build(host: OverlayHost, network: OverlayNetwork, tunnel: TunnelEnds): Promise<LocalOverlay> {
    if (usesEsp(asSent(network, tunnel), tunnel)) {
      host.encryption.requireKernel(network, familyOf(tunnel.vtep));
      host.encryption.requireKeys(network);
    }
    const stored = { network, created: new Date().toISOString(), ...endsOf(network, tunnel), loadBalancer: undefined };
    const overlay = new LocalOverlay(host, stored, false);
    try {
      await overlay.ensure(tunnel);
      return overlay;
    } catch (error) {
      overlay.remove();
      throw error;
    }
  }

  /** Takes over a network of an earlier daemon. Its peer rows stay until `tables.confirmPeers`. */
  static async adopt(host: OverlayHost, stored: StoredNetwork): Promise<LocalOverlay> {
    const loadBalancer = stored.loadBalancer && renewEndpoint(stored.loadBalancer);
    const overlay = new LocalOverlay(host, { ...stored, loadBalancer }, true);
    try {
      host.members.adopt(overlay.tables.presentVteps());
      await overlay.ensure(overlay.#tunnel);
      if (overlay.#loadBalancer !== undefined) overlay.#ensureLoadBalancer(overlay.#loadBalancer);
    } catch (error) {
      // Its containers are running, so what still works stays. Joining the cluster tries again.
      host.logger.error({ network: stored.network.name, error: errorText(error) }, 'cannot repair an adopted network');
    }
    return overlay;
  }

  get network(): OverlayNetwork {
    return asSent(this.#network, this.#tunnel);
  }

  /** Adds subnets that the manager has given the network. `attach` then adds the endpoints' routes to them. */
  async grow(grown: OverlayNetwork): Promise<void> {
    if (!hasGrown(this.#network, grown)) return;
    const network = { ...grown, mtu: this.#network.mtu, encrypted: this.#network.encrypted };
    await this.#make(asSent(network, this.#tunnel));
    this.#store(network);
    this.#network = network;
    this.tables.rebuild();
    for (const [id, local] of this.endpoints)
      this.endpoints.set(id, { ...local, endpoint: { ...local.endpoint, network: this.network } });
    if (this.#loadBalancer !== undefined) this.#ensureLoadBalancer(this.#loadBalancer);
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  get loadBalancer(): StoredEndpoint | undefined {
    return this.#loadBalancer;
  }

  /** @returns whether `ensure` has found everything complete a moment ago. */
  isCompleteFor(ends: TunnelEnds): boolean {
    return this.#check.isValid && this.hasEnds(ends);
  }

  hasEnds(ends: TunnelEnds): boolean {
    return isDeepStrictEqual(this.#tunnel, endsOf(this.#network, ends));
  }

  get ends(): TunnelEnds {
    return this.#tunnel;
  }

  /** Makes namespace, bridges and tunnels, or repairs them. With another MTU, the endpoints need another `attach`. */
  async ensure(ends: TunnelEnds): Promise<void> {
    const [mtuBefore, isMoving] = [this.#mtu, !this.hasEnds(ends)];
    const network = asSent(this.#network, ends);
    // The fast path cannot encrypt. It stops before the record says so, because the next daemon would not stop it.
    if (network.encrypted && !this.network.encrypted) this.tables.leaveFastPath();
    ({ link: this.#mtu, route: this.#routeMtu } = this.#mtuOf(network, ends));
    this.#largestSegment = usesLargeSegments(network)
      ? this.#host.fastPath.largestSegment(ends.vtep)
      : defaultLargestSegment;
    // The first call completes a move during which an earlier daemon died.
    const restoreRows = isMoving || mtuBefore === 0 ? this.tables.saveUnknownRows() : undefined;
    // The last stage becomes part of the network's record, where the last release finds it, too.
    const recorded = espStage(this.#network, ends) === 'only' ? network : this.#network;
    // In this order: if the disk is full, the next call has to see that the tables have yet to move.
    this.#store(recorded, ends);
    [this.#network, this.#tunnel] = [recorded, endsOf(recorded, ends)];
    const hasNewTunnel = await this.#make(network).finally(() => isMoving && this.tables.moveTo(this.#tunnel));
    if (hasNewTunnel) restoreRows?.();
    if (isMoving) this.tables.flush();
    else if (hasNewTunnel || mtuBefore !== this.#mtu) this.tables.rebuild();
    this.#check.passed();
  }

  /** Makes the endpoint's link into the container's namespace. */
  attach(container: NetworkNamespace, endpoint: StoredEndpoint, interfaceName: string, owner: string): void {
    using overlay = this.#host.namespaces.open(this.#namespaceName);
    this.#ports.set(endpoint.id, endpoint.portName);
    const plan = {
      interfaceName,
      portName: endpoint.portName,
      bridge: bridgeName(subnetOf(this.network, endpoint.address)),
      address: endpoint.address,
      ipv6Address: endpoint.ipv6Address,
      mac: endpoint.mac,
      mtu: this.#mtu || undefined,
      routeMtu: this.#routeMtu ?? 0,
      largestSegment: this.#largestSegment,
      alias: linkAlias(this.network.id, owner),
      port: containerPort,
      routes: subnetRoutes(this.network, endpoint),
      takesMulticast: carriesBroadcast(this.network),
      beforeUp: () => {
        this.guard.enforce();
        if (owner !== ingressSandboxId && owner !== loadBalancerOwner) this.#ingress?.add(endpoint);
      },
    };
    ensureEndpoint(container, overlay, plan);
    this.#links.keepPort(plan, owner === loadBalancerOwner ? () => this.#ensureLoadBalancer(endpoint) : undefined);
    this.tables.touch(endpoint);
  }

  /** Removes the endpoint's link. */
  detach(endpoint: StoredEndpoint): void {
    this.#ports.delete(endpoint.id);
    this.#links.releasePort(endpoint.portName);
    this.tables.touch(endpoint);
    if (!this.#host.namespaces.has(this.#namespaceName)) return;
    using overlay = this.#host.namespaces.open(this.#namespaceName);
    removeEndpoint(overlay, endpoint.portName);
    this.#ingress?.delete(endpoint.portName);
  }

  /** Applies the rules that have to know all endpoints of this host. Failures are logged. */
  enforceOrLog(): void {
    this.guard.enforceOrLog();
    orLog(this.#host, {}, 'cannot filter the ingress network', () => this.#ingress?.apply());
  }

  /** Gives the load balancer this address (CIDR) in a namespace of its own. undefined removes it. */
  setLoadBalancer(address: string | undefined): void {
    if (address === this.#loadBalancer?.address) {
      if (this.#loadBalancer !== undefined) this.#ensureLoadBalancer(this.#loadBalancer);
      return;
    }
    if (this.#loadBalancer !== undefined) this.#removeLoadBalancer();
    if (address !== undefined) {
      this.#loadBalancer = newEndpoint({ address });
      this.#store();
      this.#ensureLoadBalancer(this.#loadBalancer);
    }
    this.tables.rebuild();
  }

  /** Removes everything of this network from the host. Safe to repeat. */
  remove(): void {
    this.guard.collect();
    this.close();
    this.#host.fastPath.forget(this.network.id);
    this.#removeLoadBalancer();
    if (this.#host.namespaces.has(this.#namespaceName)) {
      using overlay = this.#host.namespaces.open(this.#namespaceName);
      removeTunnels(overlay);
    }
    this.#host.namespaces.delete(this.#namespaceName);
    this.#host.encryption.forget(this.network.id);
    this.#host.members.forget(this.network.id);
    this.#host.state.networks.delete(this.network.id);
  }

  /** Stops working on the network, which stays as it is. */
  close(): void {
    this.#isClosed = true;
    this.tables.close();
    this.guard.close();
    this.#ingress?.close();
    this.#links[Symbol.dispose]();
  }

  /** A tunnel that was down has lost its rows. */
  async #restore(): Promise<void> {
    await this.ensure(this.#tunnel);
    this.tables.rebuild();
    this.tables.flush();
  }

  #mtuOf(network: OverlayNetwork, ends: TunnelEnds): OverlayMtu {
    const mtuAt = (end: TunnelEnd, encrypted = network.encrypted) =>
      overlayMtu(this.#host.underlay.namespaceOf(end), { ...network, encrypted }, end);
    if (ends.spare) return withSpareMtu(mtuAt(ends), mtuAt(ends.spare));
    return espStage(this.#network, ends) === 'sends' ? withSpareMtu(mtuAt(ends), mtuAt(ends, false)) : mtuAt(ends);
  }

  #guardedEndpoints(): GuardedEndpoint[] {
    const containers = [...this.endpoints.values()].flatMap(({ endpoint, member, networkNamespace }) => {
      const portName = this.#ports.get(endpoint.id);
      return portName === undefined ? [] : [{ ...endpoint, portName, member, networkNamespace }];
    });
    return this.#loadBalancer === undefined ? containers : [...containers, this.#loadBalancer];
  }

  /** @returns whether a tunnel was created. */
  async #make(network: OverlayNetwork): Promise<boolean> {
    const { encryption, members, underlay, namespaces } = this.#host;
    const ends = this.#tunnel;
    const isProtected = espStage(network, ends) !== 'off' && plainEnds(ends).length > 0;
    if (isProtected) encryption.protect(network, ends);
    members.protect(network, ends, { keepsPorts: true });
    using overlay = namespaces.ensure(this.#namespaceName);
    const planned = (end: TunnelEnd) => {
      const namespace = underlay.namespaceOf(end);
      // The security associations are those of the VTEP's address.
      return { ...end, underlay: namespace, isTranslated: !usesEsp(network, end) && !hasAddress(namespace, end.vtep) };
    };
    const sending = planned(ends);
    const hasNewTunnel = await ensureOverlayNamespace(sending.underlay, overlay, {
      ...sending,
      network,
      mtu: this.#mtu,
      spare: ends.spare && planned(ends.spare),
      beforeUp: () => this.guard.enforce(),
    });
    this.#links.keepDevices(network, this.#mtu);
    // Only now: a device outside of WireGuard would accept plaintext without the rules.
    if (!isProtected) encryption.forget(network.id);
    members.protect(network, ends, { keepsPorts: false });
    return hasNewTunnel;
  }

  #ensureLoadBalancer(endpoint: StoredEndpoint): void {
    using namespace = this.#host.namespaces.ensure(loadBalancerNamespaceName(this.network.id));
    this.attach(namespace, endpoint, containerInterfaceName(0), loadBalancerOwner);
  }

  #removeLoadBalancer(): void {
    if (this.#loadBalancer !== undefined) this.detach(this.#loadBalancer);
    this.#host.namespaces.delete(loadBalancerNamespaceName(this.network.id));
    if (this.#loadBalancer === undefined) return;
    this.#loadBalancer = undefined;
    // A network has to go also on a full disk.
    if (!this.#isClosed) this.#store();
  }

  #store(network = this.#network, ends = this.#tunnel): void {
    this.#host.state.networks.put(network.id, {
      network,
      created: this.created.toISOString(),
      ...endsOf(network, ends),
      loadBalancer: this.#loadBalancer,
    });
  }
}
