/** Computes a container's endpoints from its specification. Pure functions. */
import { newHexId } from '../../base/index.ts';
import { containerInterfaceName, macOfAddress, vethName } from '../links/index.ts';
import type { StoredContainer, StoredEndpoint } from './state.ts';
import type { EndpointSpec, EndpointState, OverlayContainer, OverlayContainerSpec, OverlayNetwork } from './types.ts';

/**
 * @returns the endpoints for a specification. Existing endpoints that still fit keep their IDs.
 * @param gateway returns the endpoint on docker_gwbridge, given the existing one.
 */
export function planContainer(
  spec: OverlayContainerSpec,
  existing: StoredContainer | undefined,
  gateway: (existing: StoredEndpoint | undefined) => StoredEndpoint,
): StoredContainer {
  const endpoints = spec.endpoints.map((wanted) => {
    const known = existing && endpointOn(existing, wanted.network.id);
    return known !== undefined && isAsWanted(known, wanted) ? known : newEndpoint(wanted);
  });
  return {
    spec,
    endpoints,
    gateway: spec.gateway ? gateway(existing?.gateway) : undefined,
  };
}

/** Addresses in CIDR notation. Without a MAC, the endpoint gets Docker's for the IPv4 address. */
type EndpointAddresses = Pick<EndpointSpec, 'address' | 'ipv6Address' | 'mac'>;

/** @returns an endpoint with a new ID. */
export function newEndpoint(wanted: EndpointAddresses): StoredEndpoint {
  const id = newHexId();
  const { address, ipv6Address } = wanted;
  return { id, address, ipv6Address, mac: macOf(wanted), portName: vethName(id) };
}

function isAsWanted(known: StoredEndpoint, wanted: EndpointAddresses): boolean {
  const { address, ipv6Address, mac } = known;
  return address === wanted.address && ipv6Address === wanted.ipv6Address && mac === macOf(wanted);
}

function macOf({ address, mac }: EndpointAddresses): string {
  return (mac ?? macOfAddress(address)).toLowerCase();
}

function endpointOn(stored: StoredContainer, networkId: string): StoredEndpoint | undefined {
  return stored.endpoints[stored.spec.endpoints.findIndex(({ network }) => network.id === networkId)];
}

/**
 * @returns the endpoint with a new ID. IDs are the keys of gossip records, and other hosts still attribute the old ones to
 * the earlier daemon.
 */
export const renewEndpoint = (endpoint: StoredEndpoint): StoredEndpoint => ({ ...endpoint, id: newHexId() });
export const renewContainer = (stored: StoredContainer): StoredContainer => ({
  ...stored,
  endpoints: stored.endpoints.map(renewEndpoint),
  gateway: stored.gateway && renewEndpoint(stored.gateway),
});

/** @returns the specification with each network replaced by `current(network)`. */
export function withNetworks(
  spec: OverlayContainerSpec,
  current: (network: OverlayNetwork) => OverlayNetwork,
): OverlayContainerSpec {
  const endpoints = spec.endpoints.map((endpoint) => ({ ...endpoint, network: current(endpoint.network) }));
  return { ...spec, endpoints };
}

/** An endpoint with its network. */
export interface PlacedEndpoint {
  readonly network: OverlayNetwork;
  readonly stored: StoredEndpoint;
  readonly state: EndpointState;
}

export function placedEndpoints({ spec, endpoints }: StoredContainer): PlacedEndpoint[] {
  return spec.endpoints.flatMap(({ network, aliases, position, ...wanted }, place) => {
    const stored = endpoints[place];
    if (stored === undefined) return [];
    const interfaceName = wanted.interfaceName ?? containerInterfaceName(position ?? place);
    const { id, address, ipv6Address, mac } = stored;
    return [{ network, stored, state: { id, network, address, ipv6Address, mac, interfaceName, aliases } }];
  });
}

/** @returns the interface number on docker_gwbridge. */
export function gatewayPosition({ spec, endpoints }: StoredContainer): number {
  return spec.gatewayPosition ?? endpoints.length;
}

export function overlayContainer(stored: StoredContainer): OverlayContainer {
  const { spec, gateway } = stored;
  return {
    containerId: spec.containerId,
    containerName: spec.containerName,
    networkNamespace: spec.networkNamespace,
    ...(spec.member && { member: spec.member }),
    endpoints: placedEndpoints(stored).map(({ state }) => state),
    gateway: gateway && {
      id: gateway.id,
      address: gateway.address,
      ipv6Address: gateway.ipv6Address,
      mac: gateway.mac,
      interfaceName: containerInterfaceName(gatewayPosition(stored)),
    },
  };
}
