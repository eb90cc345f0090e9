/** Subnets for node networks that are on no link of this host. */
import { type Family, type NetworkNamespace, Prefix } from '@skein/netlink';
import { SkeinError, uniqueLocalSubnets } from '../../../base/index.ts';
import { type HostRoute, hostRoutes } from '../../links/index.ts';

/** Yields Docker's local address pools in its order (libnetwork ipamutils). The first one belongs to the default network. */
function* localPools(): Generator<Prefix> {
  for (let second = 17; second <= 31; second++) yield Prefix.parse(`172.${second}.0.0/16`);
  yield* Prefix.parse('192.168.0.0/16').subnets(20);
}

/** A range of addresses, and the prefix length of the subnets that networks get from it. */
export interface AddressPool {
  readonly base: string;
  readonly size: number;
}

function* givenPools(pools: readonly AddressPool[]): Generator<Prefix> {
  for (const { base, size } of pools) yield* Prefix.parse(base).subnets(size);
}

export interface SubnetRequest {
  /** ID of the network. */
  readonly id: string;
  /** Name of its link, whose own routes do not count. */
  readonly bridge: string;
  /** CIDR; undefined or '' = any. */
  readonly wanted?: string | undefined;
  /** Where other subnets come from; undefined for Docker's pools. */
  readonly pools?: readonly AddressPool[] | undefined;
  /** Subnets of the other node networks (CIDR). */
  readonly others?: readonly string[] | undefined;
  /** Subnets and plain addresses that are only used if nothing else is free. */
  readonly avoided?: readonly string[] | undefined;
  /** The wanted subnet may be one that this host has a route to, as a macvlan network's usually is. */
  readonly mayBeRouted?: boolean | undefined;
}

/**
 * @returns the IPv4 subnet of a new network.
 * @throws SkeinError PermissionDenied, in Docker's words, if the wanted subnet is in use; ResourceExhausted.
 */
export function chooseSubnet(host: NetworkNamespace, request: SubnetRequest, isDefaultNetwork = false): Prefix {
  const pools = request.pools ? givenPools(request.pools) : [...localPools()].slice(isDefaultNetwork ? 0 : 1);
  return choose(host, 'ipv4', request, pools);
}

/** Like `chooseSubnet`, for IPv6. By default the subnet is a unique local one (RFC 4193) derived from the network's ID. */
export function chooseIpv6Subnet(host: NetworkNamespace, request: SubnetRequest): Prefix {
  const site = `skein IPv6 site of bridge network ${request.id}`;
  return choose(
    host,
    'ipv6',
    request,
    uniqueLocalSubnets(site, request.id).map((subnet) => Prefix.parse(subnet)),
  );
}

function choose(
  host: NetworkNamespace,
  family: Family,
  { bridge, wanted, others = [], avoided = [], mayBeRouted }: SubnetRequest,
  pools: Iterable<Prefix>,
): Prefix {
  // The link of a macvlan network is the user's, and its routes lead to other hosts.
  const routes = hostRoutes(host).filter(({ device }) => mayBeRouted || device !== bridge);
  const taken = [...others, ...routes.flatMap(({ destination, isOnLink }) => (isOnLink ? destination : []))];
  const [isTaken, isAvoided] = [overlapTest(wanted && mayBeRouted ? others : taken), overlapTest(avoided)];
  if (wanted) {
    const subnet = Prefix.parse(wanted);
    if (!isTaken(subnet)) return subnet;
    throw new SkeinError('PermissionDenied', 'Pool overlaps with other one on this address space');
  }
  let lastResort: Prefix | undefined;
  for (const pool of pools) {
    if (isTaken(pool)) continue;
    if (!isAvoided(pool) && !routes.some((route) => competes(route, pool))) return pool;
    lastResort ??= pool;
  }
  if (lastResort !== undefined) return lastResort;
  throw new SkeinError('ResourceExhausted', `${bridge}: this host has routes to all local ${family} address pools`);
}

function overlapTest(subnets: readonly string[]): (subnet: Prefix) => boolean {
  const parsed = subnets.map((subnet) => Prefix.parse(subnet));
  return (subnet) => parsed.some((other) => other.overlaps(subnet));
}

/** @returns whether the route leads to a part of the subnet. A wider route through a gateway is only a summary. */
function competes({ destination, isOnLink }: HostRoute, subnet: Prefix): boolean {
  const routed = Prefix.parse(destination);
  return routed.overlaps(subnet) && (isOnLink || routed.length >= subnet.length);
}

/** @returns whether a route of this host leads to a part of the network's IPv4 subnet over another link. */
export function isRoutedElsewhere(host: NetworkNamespace, { subnet, link }: { subnet: string; link: string }): boolean {
  return hostRoutes(host).some((route) => route.device !== link && competes(route, Prefix.parse(subnet)));
}
