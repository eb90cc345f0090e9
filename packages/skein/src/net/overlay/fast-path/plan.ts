/** Computes the fast path's view of a network. Pure functions. */
import { isIPv4 } from 'node:net';
import { plainAddress } from '../../links/index.ts';
import type { PeerRows, PeerTable } from '../peers/peers.ts';
import { subnetOf } from '../subnets.ts';
import type { EndpointState, OverlayNetwork } from '../types.ts';
import type { RemoteEndpoint } from './records.ts';
import type { PlannedEndpoint } from './types.ts';

export const takesFastPath = ({ encrypted }: OverlayNetwork): boolean => !encrypted;

/** Only the programs can receive segments of more than 64 KB, and they receive none on the ingress network. */
export const usesLargeSegments = (network: OverlayNetwork): boolean => takesFastPath(network) && !network.ingress;

type PeerHosts = Pick<PeerTable, 'takesLargeSegments'>;

/**
 * @returns this host's endpoints that have a port.
 * @param ports endpoint ID → name of its port on the bridge.
 * @param entranceId the endpoint of the routing mesh's entrance.
 */
export function planEndpoints(
  network: OverlayNetwork,
  endpoints: readonly EndpointState[],
  ports: ReadonlyMap<string, string>,
  entranceId?: string,
): PlannedEndpoint[] {
  return endpoints.flatMap(({ id, address, mac }) => {
    const [portName, vni] = [ports.get(id), vniOf(network, address)];
    const isPlaced = portName !== undefined && vni !== undefined;
    return isPlaced ? [{ address: plainAddress(address), mac, vni, portName, isEntrance: id === entranceId }] : [];
  });
}

/** @returns the peers of these rows. The fast path carries no IPv6, neither inside the tunnel nor outside. */
export function planPeers(
  network: OverlayNetwork,
  { neighbours, forwarding }: PeerRows,
  hosts: PeerHosts,
): RemoteEndpoint[] {
  return [...neighbours].flatMap(([address, mac]) => {
    const [vtep = '', vni] = [forwarding.get(mac), vniOf(network, address)];
    const takesLargeSegments = usesLargeSegments(network) && hosts.takesLargeSegments(vtep);
    return isIPv4(address) && isIPv4(vtep) && vni !== undefined
      ? [{ address, mac, vni, vtep, takesLargeSegments }]
      : [];
  });
}

function vniOf(network: OverlayNetwork, address: string): number | undefined {
  return network.subnets[subnetOf(network, address)]?.vni;
}
