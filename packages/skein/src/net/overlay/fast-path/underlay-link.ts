/** Finds the link that carries this host's tunnels, and the hosts that it leads to. */
import { type NetworkNamespace, Prefix, RouteSocket } from '@skein/netlink';
import { routeTowards } from '../../links/index.ts';

/** Outer Ethernet, IPv4, UDP and VXLAN headers (RFC 7348 section 5). */
const vxlanOverhead = 50;
/** Prefix length of a single IPv4 address. */
const hostPrefix = 32;
const loopback = 'lo';

/** @returns the index of the Ethernet link that has the VTEP's IPv4 address, if it exists. */
export function underlayLink(host: NetworkNamespace, vtep: string): number | undefined {
  using route = RouteSocket.open(host);
  const holder = route.addresses.list({ family: 'ipv4' }).find(({ address }) => address === vtep);
  const link = holder && route.links.get(holder.index);
  return link === undefined || link.loopback || link.mac === undefined ? undefined : link.index;
}

/**
 * @returns the addresses that are reached without a gateway: the subnet of the VTEP's address on the link. If a part of that
 * subnet is routed through a gateway, the result is only the VTEP's own address.
 */
export function neighboursOf(host: NetworkNamespace, link: number, vtep: string): Prefix {
  using route = RouteSocket.open(host);
  const held = route.addresses.list({ index: link, family: 'ipv4' }).find(({ address }) => address === vtep);
  const subnet = Prefix.of(vtep, held?.prefixLength ?? hostPrefix);
  const isOfSubnet = (destination: Prefix): boolean =>
    destination.length >= subnet.length && subnet.contains(destination.network);
  const isRouted = route.routes
    .list({ family: 'ipv4' })
    .some(
      ({ destination, gateway, nextHops }) =>
        (gateway ?? nextHops) !== undefined && isOfSubnet(Prefix.parse(destination)),
    );
  return isRouted ? Prefix.of(vtep, hostPrefix) : subnet;
}

/** @returns whether the kernel accepts IPv4 segments over 64 KB, whose length field is 0 (Linux 6.3). */
export function carriesLargeSegments(host: NetworkNamespace): boolean {
  using route = RouteSocket.open(host);
  return route.links.get(loopback)?.gsoIpv4MaxSize !== undefined;
}

/** GSO_LEGACY_MAX_SIZE, linux/netdevice.h: the limit of IPv4's total length field. */
export const defaultLargestSegment = 65_536;

/**
 * @returns the maximum size of containers' TCP segments. It exceeds the default only if the administrator has raised the
 * limit of the underlay's link. That is safe if the link can split tunnelled segments of this size, or carry them whole.
 */
export function largestSegment(host: NetworkNamespace, vtep: string): number {
  const index = underlayLink(host, vtep);
  using route = RouteSocket.open(host);
  const size = index === undefined ? undefined : route.links.get(index)?.gsoIpv4MaxSize;
  return Math.max(defaultLargestSegment, (size ?? 0) - vxlanOverhead);
}

/** @returns the VTEPs that are reached over the link without fragmenting frames of this MTU. */
export function reachedOver(
  host: NetworkNamespace,
  link: number,
  mtu: number,
  vteps: Iterable<string>,
): ReadonlySet<string> {
  using route = RouteSocket.open(host);
  const isReached = (vtep: string): boolean => {
    const way = routeTowards(route, vtep);
    return way !== undefined && way.index === link && way.mtu >= mtu + vxlanOverhead;
  };
  return new Set([...new Set(vteps)].filter(isReached));
}
