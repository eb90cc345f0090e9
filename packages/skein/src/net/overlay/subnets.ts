import { isIPv6 } from 'node:net';
import { Prefix } from '@skein/netlink';
import { invalid } from '../../base/index.ts';
import type { SubnetRoute } from '../links/index.ts';
import { plainAddress } from '../links/index.ts';
import type { EndpointSpec, OverlayNetwork } from './types.ts';

/** @returns the index of the subnet that contains the address (plain or CIDR), or -1. */
export function subnetOf(network: OverlayNetwork, address: string): number {
  const plain = plainAddress(address);
  const holds = (subnet: string | undefined): boolean => subnet !== undefined && Prefix.parse(subnet).contains(plain);
  return network.subnets.findIndex(({ subnet, ipv6 }) => holds(subnet) || holds(ipv6?.subnet));
}

/** @returns the network's IPv4 and IPv6 subnets in CIDR notation. */
export function subnetsOf(network: OverlayNetwork): string[] {
  return network.subnets.flatMap(({ subnet, ipv6 }) => (ipv6 ? [subnet, ipv6.subnet] : [subnet]));
}

/** @returns an endpoint's routes to the network's other subnets (libnetwork overlay: JoinInfo.AddStaticRoute). */
export function subnetRoutes(
  network: OverlayNetwork,
  { address, ipv6Address }: Pick<EndpointSpec, 'address' | 'ipv6Address'>,
): SubnetRoute[] {
  const own = network.subnets[subnetOf(network, address)];
  if (own === undefined) return [];
  const others = network.subnets.filter((subnet) => subnet !== own);
  const routes = others.map(({ subnet }) => ({ destination: subnet, gateway: own.gateway }));
  const { ipv6 } = own;
  if (ipv6 === undefined || ipv6Address === undefined) return routes;
  const ipv6Routes = others.flatMap((other) =>
    other.ipv6 ? [{ destination: other.ipv6.subnet, gateway: ipv6.gateway }] : [],
  );
  return [...routes, ...ipv6Routes];
}

/** @returns whether `now` is the same network with subnets added at the end. */
export function hasGrown(before: OverlayNetwork, now: OverlayNetwork): boolean {
  return (
    now.id === before.id &&
    now.subnets.length > before.subnets.length &&
    before.subnets.every(({ subnet, vni }, position) => {
      const same = now.subnets[position];
      return same?.subnet === subnet && same.vni === vni;
    })
  );
}

/**
 * Checks that this host can create the endpoint.
 * @throws SkeinError InvalidArgument or FailedPrecondition, with a message for users.
 */
export function validateEndpoint({ network, address, ipv6Address }: EndpointSpec): void {
  if (network.subnets.length === 0) throw invalid(`network ${network.name} has no subnet`);
  if (!/^\d+\.\d+\.\d+\.\d+\/\d+$/.test(address) || subnetOf(network, address) < 0) {
    throw invalid(`address ${address} is in no subnet of network ${network.name}`);
  }
  if (ipv6Address === undefined) return;
  if (!isIPv6(plainAddress(ipv6Address)) || subnetOf(network, ipv6Address) !== subnetOf(network, address)) {
    const why = `is not in the subnet of network ${network.name} that belongs to ${address}`;
    throw invalid(`address ${ipv6Address} ${why}`);
  }
}
