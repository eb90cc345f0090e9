/**
 * The overlay networks on this host and their gossip. A network exists here from its first endpoint to its last. Callers
 * must not run two methods at once.
 */
import { type Family, familyOf, type NetworkNamespace } from '@skein/netlink';
import { type EventBus, errorText, SkeinError } from '../../base/index.ts';
import type { PlacedEndpoint } from './container-plan.ts';
import type { NetworkGuard } from './guard/index.ts';
import { LocalOverlay } from './local-overlay.ts';
import type { OverlayHost } from './overlay-host.ts';
import { PeerExchange } from './peers/peer-exchange.ts';
import type { StoredNetwork } from './state.ts';
import { hasGrown } from './subnets.ts';
import type {
  ClusterAttachment,
  ForwardingReport,
  LocalNetwork,
  OverlayContainerSpec,
  OverlayNetwork,
  TunnelEnd,
  TunnelEnds,
} from './types.ts';
import { isInWireguard, plainEnds } from './vxlan/ends.ts';
import { ethernetMtu } from './vxlan/underlay.ts';

/** This node's load-balancer address by network ID. */
export type LoadBalancerAddresses = ReadonlyMap<string, { readonly network: OverlayNetwork; readonly address: string }>;

export class LocalNetworks {
  readonly #host: OverlayHost;
  readonly #events: EventBus;
  readonly #adoptionGraceMs: number;
  /** By network ID. BOUNDED by the networks of this host's containers. */
  readonly #networks = new Map<string, LocalOverlay>();
  /** Undefined until the manager has sent them. */
  #loadBalancers: LoadBalancerAddresses | undefined;
  #cluster: { attachment: ClusterAttachment; exchange: PeerExchange } | undefined;
  #confirmation: NodeJS.Timeout | undefined;

  constructor(host: OverlayHost, events: EventBus, adoptionGraceMs: number) {
    this.#host = host;
    this.#events = events;
    this.#adoptionGraceMs = adoptionGraceMs;
  }

  /** That of the VTEPs. */
  get family(): Family {
    return familyOf(this.#cluster?.attachment.vtep ?? '0.0.0.0');
  }

  get isInCluster(): boolean {
    return this.#cluster !== undefined;
  }

  /** Undefined outside of the cluster. */
  get ends(): TunnelEnds | undefined {
    return this.#cluster?.attachment;
  }

  /** @returns the ends that networks have in the host's own namespace. */
  plainEnds(): TunnelEnd[] {
    return [...this.#networks.values()].flatMap(({ ends }) => plainEnds(ends));
  }

  /** @returns whether a network has other ends than these. */
  wouldMove(ends: TunnelEnds): boolean {
    return this.#networks.values().some((overlay) => !overlay.hasEnds(ends));
  }

  has(networkId: string): boolean {
    return this.#networks.has(networkId);
  }

  /** @returns the network with its subnets on this host. */
  here(networkId: string): OverlayNetwork | undefined {
    return this.#networks.get(networkId)?.network;
  }

  ids(): string[] {
    return [...this.#networks.keys()];
  }

  /** @returns the network with all subnets known to this host. A task's specification may predate added subnets. */
  current(network: OverlayNetwork): OverlayNetwork {
    const known = [this.#loadBalancers?.get(network.id)?.network, this.#networks.get(network.id)?.network];
    return known.reduce<OverlayNetwork>((most, other) => (other && hasGrown(most, other) ? other : most), network);
  }

  /**
   * Adds new subnets to a network on this host.
   * @throws SkeinError FailedPrecondition if this host cannot have them. The network then stays as it was.
   */
  async grow(network: OverlayNetwork): Promise<void> {
    await this.#networks.get(network.id)?.grow(network);
  }

  list(): LocalNetwork[] {
    return [...this.#networks.values()].map((overlay) => ({
      network: overlay.network,
      created: overlay.created,
      endpoints: [...overlay.endpoints.values()],
      peers: this.#cluster?.exchange.nodes(overlay.network.id) ?? [],
      loadBalancer: overlay.loadBalancer,
    }));
  }

  /** Takes over a network from an earlier daemon. */
  async adopt(stored: StoredNetwork): Promise<void> {
    if (this.has(stored.network.id)) return;
    this.#networks.set(stored.network.id, await LocalOverlay.adopt(this.#host, stored));
  }

  /**
   * Joins the cluster's gossip for all networks. Failures to repair a network are logged, because its containers may still
   * work.
   * @returns these failures.
   */
  async join(attachment: ClusterAttachment): Promise<string[]> {
    this.#host.members.follow(attachment);
    this.#connect(attachment);
    if (!attachment.isResumed) this.#confirmLater();
    const failures: string[] = [];
    if (this.#networks.size === 0) this.#host.fastPath.release(attachment.vtep);
    for (const overlay of this.#networks.values()) {
      try {
        await overlay.ensure(attachment);
      } catch (error) {
        this.#host.logger.error({ network: overlay.network.name, error: errorText(error) }, 'cannot repair a network');
        failures.push(`network ${overlay.network.name}: ${errorText(error)}`);
      }
      this.#announce(overlay);
      this.#tryLoadBalancer(overlay);
    }
    // A daemon that died while it moved may have left the program that receives plaintext.
    if (isInWireguard(attachment)) for (const { vtep } of plainEnds(attachment)) this.#host.fastPath.release(vtep);
    return failures;
  }

  #connect(attachment: ClusterAttachment): void {
    const before = this.#cluster?.attachment;
    if (before?.gossip === attachment.gossip && publishedVtep(before) === publishedVtep(attachment)) {
      this.#cluster = this.#cluster && { ...this.#cluster, attachment };
      return;
    }
    this.#cluster?.exchange.close();
    for (const overlay of this.#networks.values()) overlay.tables.forgetPeersIn(this.#adoptionGraceMs);
    const { gossip } = attachment;
    const { logger, fastPath } = this.#host;
    const own = { vtep: publishedVtep(attachment), takesLargeSegments: fastPath.takesLargeSegments };
    const exchange = new PeerExchange(gossip, own, logger, (networkId, change) =>
      this.#networks.get(networkId)?.tables.apply(change),
    );
    this.#cluster = { attachment, exchange };
    clearTimeout(this.#confirmation);
    this.#confirmation = undefined;
  }

  /** Removes the rows of an earlier daemon that have no record by then. Once for each gossip. */
  #confirmLater(): void {
    this.#confirmation ??= setTimeout(() => {
      for (const overlay of this.#networks.values()) overlay.tables.confirmPeers();
    }, this.#adoptionGraceMs);
    this.#confirmation.unref();
  }

  /** Withdraws all published endpoints. Networks with containers stay. A failure of one network is logged. */
  leave(): void {
    const exchange = this.#cluster?.exchange;
    this.#cluster = undefined;
    clearTimeout(this.#confirmation);
    this.#host.members.follow(undefined);
    this.#loadBalancers = undefined;
    for (const overlay of this.#networks.values()) {
      try {
        if (exchange !== undefined) withdraw(overlay, exchange);
        overlay.setLoadBalancer(undefined);
      } catch (error) {
        const { name } = overlay.network;
        this.#host.logger.error(
          { network: name, error: errorText(error) },
          'cannot withdraw a network from the cluster',
        );
      }
    }
    exchange?.close();
  }

  /** Stores this node's load-balancer addresses for `ensureLoadBalancers`, and the networks' current subnets. */
  setLoadBalancers(addresses: LoadBalancerAddresses): void {
    this.#loadBalancers = addresses;
  }

  ensureLoadBalancers(): void {
    for (const overlay of this.#networks.values()) this.#tryLoadBalancer(overlay);
  }

  /** Creates the endpoint, and its network if needed. `isKnown` means that it existed before this daemon started. */
  async attach(
    container: NetworkNamespace,
    { containerId, containerName, member, networkNamespace }: OverlayContainerSpec,
    { network, stored, state }: PlacedEndpoint,
    isKnown: boolean,
  ): Promise<void> {
    const isRepair = this.#networks.get(network.id)?.endpoints.has(stored.id) ?? false;
    const overlay = await this.#ensure(network, isRepair);
    const isNew = !isKnown && !overlay.endpoints.has(stored.id);
    const endpoint = { ...state, network: overlay.network };
    overlay.endpoints.set(stored.id, { containerId, containerName, endpoint, member, networkNamespace });
    overlay.attach(container, stored, state.interfaceName, containerId);
    this.#cluster?.exchange.publish(network.id, stored, member);
    if (!isNew) return;
    // Otherwise, the first packets to the container would go to the link that had its address before.
    overlay.tables.flush();
    this.#publishEvent('connect', network, { container: containerId });
  }

  /**
   * Lets a container wait until its record has spread, if its packets would be dropped without it. They are on a guarded
   * network, and from a VTEP that the other hosts know only by records.
   */
  async spread({ network, stored }: PlacedEndpoint): Promise<void> {
    const overlay = this.#networks.get(network.id);
    if (overlay === undefined || this.#cluster === undefined) return;
    const { attachment, exchange } = this.#cluster;
    const isNewVtep = overlay.endpoints.size === 1 && publishedVtep(attachment) !== attachment.gossip.address.host;
    if (!overlay.guard.isGuarded && !isNewVtep) return;
    await exchange.spread(network.id, stored.id);
    overlay.tables.flush();
  }

  /** Call it when all endpoints of an earlier daemon are known. Failures are logged. */
  enforce(): void {
    for (const overlay of this.#networks.values()) overlay.enforceOrLog();
  }

  guards(): NetworkGuard[] {
    return [...this.#networks.values()].map(({ guard }) => guard);
  }

  /** Removes the endpoint. A network without endpoints is removed from this host. */
  detach(containerId: string, { network, stored }: PlacedEndpoint): void {
    const overlay = this.#networks.get(network.id);
    if (overlay === undefined) return;
    this.#cluster?.exchange.withdraw(network.id, stored.id);
    overlay.detach(stored);
    const wasThere = overlay.endpoints.delete(stored.id);
    if (wasThere) this.#publishEvent('disconnect', network, { container: containerId });
    if (overlay.endpoints.size === 0) this.#remove(overlay);
  }

  /** Programs pending changes now. */
  flush(): void {
    for (const overlay of this.#networks.values()) overlay.tables.flush();
  }

  /** Compares the kernel's rows with the peer records soon. */
  resynchronize(): void {
    this.#host.members.resynchronize();
    for (const overlay of this.#networks.values()) overlay.tables.rebuild();
  }

  /** Compares the kernel with the peer records. */
  inspect(): ForwardingReport[] {
    return [...this.#networks.values()].map((overlay) => overlay.tables.inspect());
  }

  /** Stops following the gossip. Everything in the kernel stays as it is. */
  close(): void {
    clearTimeout(this.#confirmation);
    this.#cluster?.exchange.close();
    for (const overlay of this.#networks.values()) overlay.close();
  }

  /** @param isRepair compares everything with the kernel, even if it was complete a moment ago. */
  async #ensure(network: OverlayNetwork, isRepair: boolean): Promise<LocalOverlay> {
    const attachment = this.#cluster?.attachment;
    const existing = this.#networks.get(network.id);
    // Its removal failed halfway.
    if (existing?.isClosed) this.#remove(existing);
    else if (existing !== undefined) {
      if (attachment !== undefined && (isRepair || !existing.isCompleteFor(attachment)))
        await existing.ensure(attachment);
      return existing;
    }
    if (attachment === undefined) {
      throw new SkeinError('FailedPrecondition', `cannot join network ${network.name}: this node is not in a swarm`);
    }
    const overlay = await LocalOverlay.build(this.#host, withCommonMtu(network, attachment), attachment);
    this.#networks.set(network.id, overlay);
    this.#publishEvent('create', network, {});
    try {
      this.#announce(overlay);
      this.#ensureLoadBalancer(overlay);
    } catch (error) {
      this.#remove(overlay);
      throw error;
    }
    return overlay;
  }

  #remove(overlay: LocalOverlay): void {
    if (this.#cluster !== undefined) withdraw(overlay, this.#cluster.exchange);
    overlay.remove();
    this.#networks.delete(overlay.network.id);
    this.#publishEvent('destroy', overlay.network, {});
  }

  /** Joins the network's gossip and publishes this host's endpoints. */
  #announce(overlay: LocalOverlay): void {
    const exchange = this.#cluster?.exchange;
    if (exchange === undefined) return;
    exchange.join(overlay.network.id);
    for (const { endpoint, member } of overlay.endpoints.values()) {
      exchange.publish(overlay.network.id, endpoint, member);
    }
  }

  /** Logs failures. The manager's next update, or the next join, tries again. */
  #tryLoadBalancer(overlay: LocalOverlay): void {
    try {
      this.#ensureLoadBalancer(overlay);
    } catch (error) {
      const { name } = overlay.network;
      this.#host.logger.error(
        { network: name, error: errorText(error) },
        'cannot create the load balancer of a network',
      );
    }
  }

  #ensureLoadBalancer(overlay: LocalOverlay): void {
    const { id } = overlay.network;
    const before = overlay.loadBalancer;
    // The load balancer of an earlier daemon stays until the manager has sent the addresses.
    overlay.setLoadBalancer(this.#loadBalancers === undefined ? before?.address : this.#loadBalancers.get(id)?.address);
    const after = overlay.loadBalancer;
    if (before !== undefined && before.id !== after?.id) this.#cluster?.exchange.withdraw(id, before.id);
    if (after !== undefined) this.#cluster?.exchange.publish(id, after);
  }

  #publishEvent(action: string, network: OverlayNetwork, attributes: Record<string, string>): void {
    this.#events.publish({
      type: 'network',
      action,
      actor: { id: network.id, attributes: { ...attributes, name: network.name, type: 'overlay' } },
      scope: 'local',
    });
  }
}

/**
 * Networks of dockerd and of earlier versions of Skein may have no MTU option. dockerd then assumes Ethernet, and those versions
 * take their link's MTU. This host does as its peers do. Only Skein's nodes say something about themselves in the gossip.
 */
function withCommonMtu(network: OverlayNetwork, { gossip }: ClusterAttachment): OverlayNetwork {
  if (network.mtu !== undefined) return network;
  const hasDockerd = gossip
    .peers()
    .some(({ name, state, meta }) => name !== gossip.nodeName && state !== 'left' && !meta);
  return hasDockerd ? { ...network, mtu: ethernetMtu } : network;
}

const publishedVtep = (attachment: ClusterAttachment): string => attachment.publishedVtep ?? attachment.vtep;

function withdraw(overlay: LocalOverlay, exchange: PeerExchange): void {
  const { id } = overlay.network;
  for (const endpointId of overlay.endpoints.keys()) exchange.withdraw(id, endpointId);
  if (overlay.loadBalancer !== undefined) exchange.withdraw(id, overlay.loadBalancer.id);
  exchange.leave(id);
}
