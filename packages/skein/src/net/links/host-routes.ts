/** The routes of a host, and which of them reserve their subnet. */
import { type NetworkNamespace, Prefix, type RouteLookup, RouteSocket } from '@skein/netlink';
import { ignoring } from '../../base/errors.ts';
import { isOurAlias } from './names.ts';

/** RT_TABLE_MAIN, linux/rtnetlink.h. */
const mainTable = 254;
/** No link has a larger subnet. A VPN replaces the default route with shorter prefixes, such as 128.0.0.0/1. */
const shortestSubnet = 8;
/** Every link with IPv6 has this route. */
const linkLocal = 'fe80::/64';
const mostSubnets = 50;

export interface HostRoute {
  /** CIDR. */
  readonly destination: string;
  /** Name of the link; '' if the route has none. */
  readonly device: string;
  /**
   * The subnet is on the link, so it is in use. A route through a gateway is often a summary such as 10.0.0.0/8, which says
   * nothing about its parts (libnetwork netutils: InferReservedNetworks).
   */
  readonly isOnLink: boolean;
  /** The link is one of Skein's. */
  readonly isOurs: boolean;
}

/** @returns the routes of the main table, without default routes. */
export function hostRoutes(host?: NetworkNamespace): HostRoute[] {
  using socket = RouteSocket.open(host);
  const links = new Map(socket.links.list().map((link) => [link.index, link]));
  return socket.routes.list({ table: mainTable }).flatMap(({ destination, index, type, gateway, nextHops }) => {
    const { length } = Prefix.parse(destination);
    if (length === 0) return [];
    const link = links.get(index ?? 0);
    const isOnLink = type === 'unicast' && (gateway ?? nextHops) === undefined && length >= shortestSubnet;
    return { destination, device: link?.name ?? '', isOnLink, isOurs: isOurAlias(link?.alias) };
  });
}

/** @returns the largest subnets on other programs' links (CIDR). Some hosts have a route for each of thousands of addresses. */
export function foreignSubnets(host: NetworkNamespace): string[] {
  const routes = hostRoutes(host).filter(
    ({ isOnLink, isOurs, destination }) => isOnLink && !isOurs && destination !== linkLocal,
  );
  const subnets = routes.map(({ destination }) => Prefix.parse(destination)).sort((a, b) => a.length - b.length);
  return subnets.slice(0, mostSubnets).map(String);
}

/** @returns the route that the kernel would choose, or undefined if there is no usable one. */
export function routeTowards(socket: RouteSocket, address: string): RouteLookup | undefined {
  // EINVAL and EACCES: the route's type is blackhole or prohibit.
  return ignoring(['ENETUNREACH', 'EHOSTUNREACH', 'EACCES', 'EINVAL'], () => socket.routes.get(address));
}
