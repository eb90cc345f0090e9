/** Computes a container's sandbox from its specification. Pure functions. */
import { newHexId } from '../common/index.ts';
import { containerInterfaceName, macOfAddress, vethName } from './names.ts';
import type { StoredEndpoint, StoredSandbox } from './state.ts';
import type { EndpointSpec, EndpointState, OverlayNetwork, SandboxSpec, SandboxState } from './types.ts';

/**
 * @returns the sandbox for a specification. Existing endpoints that still fit keep their IDs.
 * @param gateway returns the endpoint on docker_gwbridge, given the existing one.
 */
export function planSandbox(
  spec: SandboxSpec,
  existing: StoredSandbox | undefined,
  gateway: (existing: StoredEndpoint | undefined) => StoredEndpoint,
): StoredSandbox {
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

function endpointOn(stored: StoredSandbox, networkId: string): StoredEndpoint | undefined {
  return stored.endpoints[stored.spec.endpoints.findIndex(({ network }) => network.id === networkId)];
}

/**
 * @returns the endpoint with a new ID. IDs are the keys of gossip records, and other hosts still attribute the old ones to
 * the earlier daemon.
 */
export const renewEndpoint = (endpoint: StoredEndpoint): StoredEndpoint => ({ ...endpoint, id: newHexId() });
export const renewSandbox = (stored: StoredSandbox): StoredSandbox => ({
  ...stored,
  endpoints: stored.endpoints.map(renewEndpoint),
  gateway: stored.gateway && renewEndpoint(stored.gateway),
});

/** @returns the specification with each network replaced by `current(network)`. */
export function withNetworks(spec: SandboxSpec, current: (network: OverlayNetwork) => OverlayNetwork): SandboxSpec {
  const endpoints = spec.endpoints.map((endpoint) => ({ ...endpoint, network: current(endpoint.network) }));
  return { ...spec, endpoints };
}

/** An endpoint with its network. */
export interface PlacedEndpoint {
  readonly network: OverlayNetwork;
  readonly stored: StoredEndpoint;
  readonly state: EndpointState;
}

export function placedEndpoints({ spec, endpoints }: StoredSandbox): PlacedEndpoint[] {
  return spec.endpoints.flatMap(({ network, aliases, position, ...wanted }, place) => {
    const stored = endpoints[place];
    if (stored === undefined) return [];
    const interfaceName = wanted.interfaceName ?? containerInterfaceName(position ?? place);
    const { id, address, ipv6Address, mac } = stored;
    return [{ network, stored, state: { id, network, address, ipv6Address, mac, interfaceName, aliases } }];
  });
}

/** @returns the interface number on docker_gwbridge. */
export function gatewayPosition({ spec, endpoints }: StoredSandbox): number {
  return spec.gatewayPosition ?? endpoints.length;
}

export function sandboxState(stored: StoredSandbox): SandboxState {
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
