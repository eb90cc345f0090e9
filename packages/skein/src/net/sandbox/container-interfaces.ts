/** Containers' addresses and interfaces on their networks. */
import { NetworkNamespace, RouteSocket, writeSysctl } from '@skein/netlink';
import { errorText, invalid, type Logger, SkeinError } from '../../base/index.ts';
import { ensureIpv4Address, ensureIpv6Address } from '../links/index.ts';
import { addressesOf, endpointSettings, type NodeNetworks } from '../local/index.ts';
import type { EndpointSpec, OverlayContainer, OverlayDriver } from '../overlay/types.ts';
import { twinAddress, withIpv6Twin } from './ingress-twin.ts';
import { interfaceNames, placeInterfaces } from './interface-names.ts';
import { turnsIpv6Off } from './ipv6-switch.ts';
import { memberOf } from './member.ts';
import type { ContainerNamespaces } from './namespaces.ts';
import { byEndpointOrder } from './network-order.ts';
import { gatewayKey, networkIdOf, type SandboxRecord, type SandboxRecords } from './records.ts';
import type { Topology } from './topology.ts';
import type { ContainerNetworkSpec, NodeEndpoint } from './types.ts';

interface InterfacesParts {
  readonly namespaces: ContainerNamespaces;
  readonly overlay: OverlayDriver;
  readonly nodeNetworks: NodeNetworks;
  readonly logger: Logger;
}

export class ContainerInterfaces {
  readonly #parts: InterfacesParts;
  readonly #records: SandboxRecords;
  readonly #topology: Topology;

  constructor(parts: InterfacesParts, records: SandboxRecords, topology: Topology) {
    this.#parts = parts;
    this.#records = records;
    this.#topology = topology;
  }

  /** @returns the record for the spec. Existing endpoints keep their addresses and interfaces. */
  plan(wanted: ContainerNetworkSpec, before: SandboxRecord | undefined): SandboxRecord {
    const { nodeNetworks } = this.#parts;
    const bridgeEndpoints: Record<string, NodeEndpoint> = {};
    for (const place of wanted.networks) {
      if (place.kind !== 'bridge') continue;
      const network =
        nodeNetworks.find(place.networkId) ??
        (place.definition && nodeNetworks.create(place.definition, place.networkId));
      if (!network) throw new SkeinError('NotFound', `network ${place.networkId} not found`);
      const used = addressesOf(this.#records.onNodeNetwork(network.id).map(({ endpoint }) => endpoint));
      bridgeEndpoints[network.id] =
        before?.bridgeEndpoints[network.id] ?? nodeNetworks.allocate(network, place.request, used);
    }
    const spec = continued({ ...wanted, networks: this.#topology.sorted(wanted, byEndpointOrder) }, before?.spec);
    const interfaces = this.#topology.interfaces(spec);
    const positions = placeInterfaces(interfaces, before?.positions ?? {});
    const names = interfaceNames(interfaces, positions);
    for (const place of spec.networks) {
      const id = networkIdOf(place);
      const endpoint = bridgeEndpoints[id];
      if (endpoint && turnsIpv6Off(spec, place, names.get(id)))
        bridgeEndpoints[id] = { ...endpoint, ipv6Address: undefined };
    }
    return { spec, positions, bridgeEndpoints, ports: before?.ports ?? [] };
  }

  /** Creates or repairs the namespace and its interfaces. @returns those of the overlay driver, if there are any. */
  async ensure(record: SandboxRecord): Promise<OverlayContainer | undefined> {
    const { namespaces, nodeNetworks } = this.#parts;
    const { spec, bridgeEndpoints } = record;
    using namespace = namespaces.ensure(spec.containerId);
    const names = interfaceNames(this.#topology.interfaces(spec), record.positions);
    const attached = await this.#buildOverlays(record, names);
    const [ipv4, ipv6] = [this.#topology.wayOut(spec, 'ipv4')?.id, this.#topology.wayOut(spec, 'ipv6')?.id];
    for (const [id, endpoint] of Object.entries(bridgeEndpoints)) {
      const network = nodeNetworks.get(id);
      if (network === undefined) continue;
      const isWayOut = { ipv4: id === ipv4, ipv6: id === ipv6 && endpoint.ipv6Address !== undefined };
      const place = { interfaceName: names.get(id) ?? '', isWayOut, owner: spec.containerId };
      nodeNetworks.attach(namespace, network, endpoint, place);
    }
    addLinkLocalAddresses(namespace, spec, names);
    setInterfaces(namespace, spec, names);
    return attached;
  }

  /** Removes the container's interfaces on these networks of the host. */
  remove({ spec: { containerId }, bridgeEndpoints }: SandboxRecord, networkIds: readonly string[]): void {
    const path = this.#parts.namespaces.path(containerId);
    using namespace = NetworkNamespace.exists(path) ? NetworkNamespace.open(path) : undefined;
    for (const id of networkIds) {
      const endpoint = bridgeEndpoints[id];
      if (endpoint !== undefined) this.#parts.nodeNetworks.detach(namespace, id, endpoint, containerId);
    }
  }

  /** Removes those of the swarm's networks that no container of this host uses any more. */
  removeUnusedNetworks(): void {
    const { nodeNetworks, logger } = this.#parts;
    for (const network of nodeNetworks.list()) {
      if (!network.isOfSwarm || this.#records.onNodeNetwork(network.id).length > 0) continue;
      try {
        nodeNetworks.remove(network);
      } catch (error) {
        logger.error(
          { network: network.name, error: errorText(error) },
          'cannot remove an unused network of the swarm',
        );
      }
    }
  }

  async #buildOverlays(
    record: SandboxRecord,
    names: ReadonlyMap<string, string>,
  ): Promise<OverlayContainer | undefined> {
    const { namespaces, overlay } = this.#parts;
    const { containerId, containerName } = record.spec;
    const endpoints = this.#overlayEndpoints(record, names);
    const gatewayPosition = record.positions[gatewayKey];
    if (endpoints.length === 0 && gatewayPosition === undefined) {
      await overlay.detach(containerId);
      return undefined;
    }
    return overlay.attach({
      containerId,
      containerName,
      member: memberOf(record.spec),
      networkNamespace: namespaces.path(containerId),
      endpoints,
      gateway: gatewayPosition !== undefined,
      ...(gatewayPosition !== undefined && { gatewayPosition }),
    });
  }

  #overlayEndpoints({ spec, positions }: SandboxRecord, names: ReadonlyMap<string, string>): EndpointSpec[] {
    const hasIpv6 = this.#parts.overlay.hasIpv6();
    return spec.networks.flatMap((place) => {
      if (place.kind !== 'overlay') return [];
      const { address, mac, aliases } = place;
      const network = hasIpv6 ? withIpv6Twin(place.network) : place.network;
      const ipv6Address = network.ingress ? twinAddress(network, address) : place.ipv6Address;
      const numbered = { position: positions[network.id] ?? 0, interfaceName: names.get(network.id) };
      return [{ network, address, ipv6Address, aliases, ...numbered, ...(mac && { mac }) }];
    });
  }
}

/**
 * @returns the spec with the choices that a running container's connections depend on, also if an earlier release made them.
 * Its default gateway only changes together with its networks.
 */
function continued(spec: ContainerNetworkSpec, before: ContainerNetworkSpec | undefined): ContainerNetworkSpec {
  if (before === undefined) return spec;
  const places = new Map(spec.networks.map((place) => [networkIdOf(place), place]));
  const kept = before.networks.flatMap((place) => places.get(networkIdOf(place)) ?? []);
  const isUnchanged = kept.length === spec.networks.length && kept.length === before.networks.length;
  const { service } = spec;
  return {
    ...spec,
    networks: isUnchanged ? kept : spec.networks,
    filtersPackets: spec.filtersPackets || before.filtersPackets,
    service: service && { ...service, hidesClients: before.service?.hidesClients ?? service.hidesClients },
  };
}

function addLinkLocalAddresses(
  namespace: NetworkNamespace,
  { networks }: ContainerNetworkSpec,
  names: ReadonlyMap<string, string>,
): void {
  for (const place of networks) {
    for (const address of (place.kind === 'bridge' ? place.request : place).linkLocalAddresses ?? []) {
      using route = RouteSocket.open(namespace);
      const link = route.links.get(names.get(networkIdOf(place)) ?? '');
      if (link === undefined) throw new SkeinError('Internal', `the interface for ${address} has disappeared`);
      if (address.includes(':')) ensureIpv6Address(namespace, route, link, `${address}/64`);
      else ensureIpv4Address(route, link.index, `${address}/16`);
    }
  }
}

/** Applies the sysctls that the endpoints' driver options contain. @throws SkeinError InvalidArgument if one does not work. */
function setInterfaces(
  namespace: NetworkNamespace,
  { networks }: ContainerNetworkSpec,
  names: ReadonlyMap<string, string>,
): void {
  for (const place of networks) {
    const { sysctls } = endpointSettings(place.kind === 'bridge' ? place.request.options : place.options);
    for (const { name, value } of sysctls) {
      // A string would expand `$&` in the interface's name.
      const setting = name.replace('IFNAME', () => names.get(networkIdOf(place)) ?? '');
      try {
        writeSysctl(namespace, setting, value);
      } catch (cause) {
        throw invalid(`cannot set ${setting}=${value}: ${errorText(cause)}`, cause);
      }
    }
  }
}
