/** The link that carries this host's tunnels, and the MTU of overlay networks on it. */
import { type Family, familyOf, type NetworkNamespace, RouteSocket, readSysctl } from '@skein/netlink';
import { routeTowards } from '../../links/index.ts';
import type { OverlayNetwork, TunnelEnd } from '../types.ts';
import { usesEsp } from './ends.ts';

/** Outer Ethernet, IP, UDP and VXLAN headers (RFC 7348 section 5), by the family of the VTEPs. */
const vxlanOverhead: Readonly<Record<Family, number>> = { ipv4: 50, ipv6: 70 };
/** SPI, sequence number, initialization vector, padding length, next header and ICV of ESP (RFC 4303 section 2, RFC 4106). */
const espOverhead = 26;
/** ESP pads packets to a multiple of this (RFC 4303 section 2.4). */
const espAlignment = 4;
/** Minimum MTU of an IPv4 link (RFC 791). */
const smallestMtu = 68;
/** Minimum MTU of an IPv6 link (RFC 8200 section 5). */
export const smallestIpv6Mtu = 1280;
/** dockerd assumes this MTU between hosts, unless the network's option names another (libnetwork overlay: maxMTU). */
export const ethernetMtu = 1500;
/** RT_TABLE_MAIN, linux/rtnetlink.h. */
const mainTable = 254;
/** Addresses for documentation (RFC 5737, RFC 3849). Their route is that to the internet. Nothing is sent to them. */
const distantAddress: Readonly<Record<Family, string>> = { ipv4: '198.51.100.1', ipv6: '2001:db8:ffff::1' };

export interface OverlayMtu {
  /** Of the network's links. */
  readonly link: number;
  /** The largest packet that leaves this host without fragments, if it is smaller. */
  readonly route: number | undefined;
}

/**
 * The network's MTU option says what the underlay carries, and is the same on all nodes. Only networks of earlier versions lack
 * it, and follow this host's link. A network with IPv6 has at least IPv6's minimum, even if the underlay has to fragment.
 */
export function overlayMtu(
  host: NetworkNamespace,
  network: Pick<OverlayNetwork, 'mtu' | 'encrypted' | 'subnets'>,
  end: TunnelEnd,
): OverlayMtu {
  const { vtep, pathMtu = Number.POSITIVE_INFINITY } = end;
  const inside = (underlay: number): number => {
    const withoutVxlan = underlay - vxlanOverhead[familyOf(vtep)];
    return Math.max(smallestMtu, usesEsp(network, end) ? withoutEsp(withoutVxlan) : withoutVxlan);
  };
  const own = linkMtu(host, vtep) ?? ethernetMtu;
  const least = network.subnets.some(({ ipv6 }) => ipv6) ? smallestIpv6Mtu : smallestMtu;
  const link = Math.max(least, inside(Math.min(network.mtu ?? own, pathMtu)));
  return { link, route: inside(own) < link ? inside(own) : undefined };
}

/** While the data path changes, links accept what either path brings, and containers send only what the sending one carries. */
export function withSpareMtu(sending: OverlayMtu, spare: OverlayMtu): OverlayMtu {
  return spare.link > sending.link ? { link: spare.link, route: sending.route ?? sending.link } : sending;
}

/** The headers of UDP, VXLAN and the inner Ethernet frame, and the trailer of ESP add 32 bytes, which is aligned. */
function withoutEsp(mtu: number): number {
  const encrypted = mtu - espOverhead;
  return encrypted - (encrypted % espAlignment);
}

/** @returns whether a link has the address. Behind 1:1 NAT, none has the address that other hosts use. */
export function hasAddress(host: NetworkNamespace, address: string): boolean {
  using route = RouteSocket.open(host);
  return holderOf(route, address) !== undefined;
}

function holderOf(route: RouteSocket, address: string): number | undefined {
  return route.addresses.list({ family: familyOf(address) }).find((entry) => entry.address === address)?.index;
}

/**
 * @returns the MTU of the link that has an address, or that of a route over it if smaller. For an address on no link or on
 * loopback, it is the MTU of the way to the internet. Undefined if there is none either.
 */
export function linkMtu(host: NetworkNamespace, address: string): number | undefined {
  using route = RouteSocket.open(host);
  const family = familyOf(address);
  const index = holderOf(route, address);
  const link = index === undefined ? undefined : route.links.get(index);
  if (link === undefined || link.loopback) return outwardMtu(route, family);
  const routes = route.routes.list({ family, table: mainTable }).filter((entry) => entry.index === link.index);
  return Math.min(link.mtu, ...routes.flatMap((entry) => entry.mtu ?? []), ...advertisedMtu(host, family, link.name));
}

/** @returns the MTU of the way to the internet, which may be a VPN's. Undefined if there is none. */
export function outwardMtu(route: RouteSocket, family: Family): number | undefined {
  return routeTowards(route, distantAddress[family])?.mtu;
}

/** Router advertisements may reduce the MTU of an IPv6 link (RFC 4861 section 4.6.4). */
function advertisedMtu(host: NetworkNamespace, family: Family, link: string): number[] {
  return family === 'ipv6' ? [Number(readSysctl(host, `net/ipv6/conf/${link}/mtu`))] : [];
}
