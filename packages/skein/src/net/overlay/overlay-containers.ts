/** Creates, repairs and removes the endpoints of this host's containers. The caller runs one change at a time. */
import { NetworkNamespace, RouteSocket } from '@skein/netlink';
import { errorText } from '../../base/index.ts';
import type { Member } from '../../base/policy/index.ts';
import { isOurAlias, loadBalancerNamespaceName, networkNamespaceName } from '../links/index.ts';
import { addressesOf } from '../local/index.ts';
import {
  gatewayPosition,
  overlayContainer,
  type PlacedEndpoint,
  placedEndpoints,
  planContainer,
  renewContainer,
  withNetworks,
} from './container-plan.ts';
import type { Gateway } from './gateway/gateway.ts';
import type { LocalNetworks } from './local-networks.ts';
import { type OverlayHost, orLog } from './overlay-host.ts';
import type { StoredContainer } from './state.ts';
import { hasGrown } from './subnets.ts';
import type { EndpointSpec, OverlayContainer, OverlayContainerSpec, OverlayNetwork } from './types.ts';
import { removeTunnels } from './vxlan/overlay-namespace.ts';

export class OverlayContainers {
  readonly #host: OverlayHost;
  readonly #networks: LocalNetworks;
  readonly #gateway: Gateway;
  /** By container ID. BOUNDED by the containers of this host. */
  readonly #containers = new Map<string, StoredContainer>();
  /** Network ID → why this host cannot have its new subnets. BOUNDED by the networks of this host's containers. */
  #refused: ReadonlyMap<string, string> = new Map();

  constructor(host: OverlayHost, networks: LocalNetworks, gateway: Gateway) {
    this.#host = host;
    this.#networks = networks;
    this.#gateway = gateway;
  }

  get(containerId: string): OverlayContainer | undefined {
    const stored = this.#containers.get(containerId);
    return stored && overlayContainer(stored);
  }

  list(): OverlayContainer[] {
    return [...this.#containers.values()].map(overlayContainer);
  }

  async attach(wanted: OverlayContainerSpec): Promise<StoredContainer> {
    const existing = this.#containers.get(wanted.containerId);
    const isPresent = ({ network, address }: EndpointSpec): boolean =>
      existing?.spec.endpoints.some((other) => other.network.id === network.id && other.address === address) ?? false;
    // Only new endpoints need the new subnets now. `growAll` adds them for the others.
    for (const { network } of wanted.endpoints.filter((endpoint) => !isPresent(endpoint))) {
      if (wanted.gateway) this.#gateway.refuseOverlap(network);
      await this.#grow(network);
    }
    const spec = withNetworks(wanted, (network) => this.#networks.here(network.id) ?? network);
    const stored = planContainer(spec, existing, (known) =>
      known === undefined ? this.#gateway.allocate(this.gatewayAddresses()) : this.#gateway.complete(known),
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
      if (existing === undefined) this.detach(spec.containerId);
      throw error;
    }
    return stored;
  }

  async adopt(containerIds: ReadonlySet<string>, members: ReadonlyMap<string, Member>): Promise<void> {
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
      orLog(this.#host, { containerId }, 'cannot save the endpoints of a container', () =>
        state.containers.put(containerId, stored),
      );
      await this.#repairAdopted(stored);
    }
    const kept = new Set(adopted.map(({ spec }) => spec.containerId));
    for (const containerId of [...this.#containers.keys()].filter((id) => !kept.has(id))) {
      orLog(this.#host, { containerId }, 'cannot detach a container', () => this.detach(containerId));
    }
    for (const network of [...networks.keys()].filter((id) => !this.#networks.has(id))) {
      orLog(this.#host, { network }, 'cannot forget a network', () => state.networks.delete(network));
    }
    this.#removeUnknownNamespaces();
    this.#host.encryption.retain(this.#networks.ids());
    this.#host.members.retain(this.#networks.ids());
  }

  /** Gives all endpoints the MTU that their networks have now. @returns the failures, which are logged. */
  async repairAll(): Promise<string[]> {
    const failures: string[] = [];
    for (const stored of this.#containers.values()) {
      const { containerName, networkNamespace } = stored.spec;
      const isComplete = !NetworkNamespace.exists(networkNamespace) || (await this.#repairAdopted(stored));
      if (!isComplete)
        failures.push(`cannot change the endpoints of container ${containerName}: the daemon's log says why`);
    }
    return failures;
  }

  gatewayAddresses(): Set<string> {
    return addressesOf([...this.#containers.values()].flatMap(({ gateway }) => gateway ?? []));
  }

  /** @returns the networks that have subnets which this host, or a container on it, does not have yet. */
  outgrown(): OverlayNetwork[] {
    const networks = this.#networks.list().map(({ network }) => network);
    const placed = [...this.#containers.values()].flatMap(({ spec }) => spec.endpoints.map(({ network }) => network));
    const wanted = networks.map((network) => this.#networks.current(network));
    return wanted.filter((network) => [...networks, ...placed].some((here) => hasGrown(here, network)));
  }

  /** Adds new subnets to all networks. A refusal is logged once, and the network stays as it was. */
  async growAll(): Promise<void> {
    const refused = new Map<string, string>();
    for (const network of this.outgrown()) {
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

  detach(containerId: string): void {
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
      orLog(this.#host, { namespace: name }, 'cannot remove an unused namespace', () => {
        if (namespaces.has(name)) {
          using namespace = namespaces.open(name);
          removeTunnels(namespace);
        }
        namespaces.delete(name);
      });
    }
  }
}
