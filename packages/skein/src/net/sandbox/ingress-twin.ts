/**
 * IPv6 on the ingress network (ADR 0010). For dockerd's sake the swarm only assigns IPv4 addresses there. Skein's nodes
 * derive an IPv6 subnet from the network's ID, and the host part of each address from the IPv4 address. So every node
 * can compute all addresses.
 */
import { Prefix } from '@skein/netlink';
import { uniqueLocalSubnets } from '../../base/index.ts';
import { plainAddress } from '../links/index.ts';
import type { OverlayNetwork } from '../overlay/types.ts';

/** Minimum MTU of IPv6 (RFC 8200 section 5) and the overhead of VXLAN. */
const smallestMtu = 1280 + 50;

/** Adds the IPv6 subnet to the ingress network, unless its MTU is too small for IPv6. */
export function withIpv6Twin(network: OverlayNetwork): OverlayNetwork {
  if (!network.ingress || (network.mtu !== undefined && network.mtu < smallestMtu)) return network;
  const [subnet] = uniqueLocalSubnets(`skein IPv6 twin of network ${network.id}`, network.id);
  const [first, ...others] = network.subnets;
  if (first === undefined || subnet === undefined) return network;
  const ipv6 = { subnet, gateway: twinOf(subnet, first.gateway) };
  return { ...network, subnets: [{ ...first, ipv6 }, ...others] };
}

/** @returns the IPv6 address (CIDR) that belongs to an address of the network; undefined if the network has none. */
export function twinAddress(network: OverlayNetwork, address: string): string | undefined {
  const subnet = network.subnets[0]?.ipv6?.subnet;
  return subnet && `${twinOf(subnet, plainAddress(address))}/${Prefix.parse(subnet).length}`;
}

const everyAddress = Prefix.parse('0.0.0.0/0');
const twinOf = (subnet: string, address: string): string =>
  Prefix.parse(subnet).address(everyAddress.indexOf(address) ?? 0n);
