/** The addresses and routes of a container's interface. */
import { familyOf, type NetworkNamespace, Prefix, type RouteSocket } from '@skein/netlink';
import { ensureIpv6Address } from './ipv6.ts';
import { plainAddress } from './names.ts';

export interface SubnetRoute {
  /** CIDR. */
  readonly destination: string;
  /** Plain address. */
  readonly gateway: string;
}

export interface InterfacePlan {
  /** Name in the container. */
  readonly interfaceName: string;
  /** CIDR. */
  readonly address: string;
  /** CIDR. Undefined = no IPv6 on the link. */
  readonly ipv6Address?: string | undefined;
  /** Plain address of the gateway of the IPv4 default route; '' = the route has none. Undefined = no default route. */
  readonly gateway?: string | undefined;
  /** The same for IPv6. */
  readonly ipv6Gateway?: string | undefined;
  /** Routes to the network's other subnets. */
  readonly routes?: readonly SubnetRoute[];
  /** Multicast and broadcast to 255.255.255.255 leave here, instead of following the default route. */
  readonly takesMulticast?: boolean | undefined;
  /** Limits the IPv4 packets that the container sends to its network, and the TCP segments that it asks for. 0 removes a limit. */
  readonly routeMtu?: number | undefined;
}

const defaultRoutes = { ipv4: '0.0.0.0/0', ipv6: '::/0' } as const;

/** Brings the interface up. Correct parts are not touched. `inside` must belong to the container. */
export function configureInterface(
  container: NetworkNamespace,
  inside: RouteSocket,
  index: number,
  plan: InterfacePlan,
): void {
  const address = plainAddress(plan.address);
  ensureIpv4Address(inside, index, plan.address);
  if (plan.ipv6Address !== undefined) {
    ensureIpv6Address(container, inside, { index, name: plan.interfaceName }, plan.ipv6Address);
  }
  inside.links.set(index, { up: true });
  const ways = { ipv4: plan.gateway, ipv6: plan.ipv6Gateway };
  for (const family of ['ipv4', 'ipv6'] as const) {
    const gateway = ways[family];
    if (gateway === undefined) continue;
    inside.routes.replace({ destination: defaultRoutes[family], ...(gateway && { gateway }), index });
  }
  const mtu = plan.routeMtu || undefined;
  const destination = Prefix.parse(plan.address).toString();
  if (mtu !== undefined || (plan.routeMtu === 0 && isLimited(inside, index, destination))) {
    inside.routes.replace({ destination, index, preferredSource: address, protocol: 'kernel', mtu });
  }
  for (const route of plan.routes ?? [])
    inside.routes.replace({ ...route, index, ...(familyOf(route.gateway) === 'ipv4' && { mtu }) });
  if (plan.takesMulticast) routeMulticast(inside, index, { ...plan, routeMtu: mtu });
}

const isLimited = (inside: RouteSocket, index: number, destination: string): boolean =>
  inside.routes
    .list({ family: 'ipv4' })
    .some((route) => route.index === index && route.destination === destination && Boolean(route.mtu));

/** RT_TABLE_LOCAL, where the kernel gives each link a route to ff00::/8 with the metric 256. */
const localTable = 255;

/** Of several such networks, the one that the container joined first has the lowest metric. */
function routeMulticast(inside: RouteSocket, index: number, { ipv6Address, routeMtu: mtu }: InterfacePlan): void {
  const metric = Math.min(index, 255);
  for (const destination of ['224.0.0.0/4', '255.255.255.255/32'])
    inside.routes.replace({ destination, index, metric, mtu });
  if (ipv6Address !== undefined)
    inside.routes.replace({ destination: 'ff00::/8', type: 'multicast', table: localTable, index, metric });
}

export function ensureIpv4Address(route: RouteSocket, index: number, cidr: string): void {
  const { length: prefixLength, broadcast } = Prefix.parse(cidr);
  const address = plainAddress(cidr);
  const present = route.addresses.list({ index, family: 'ipv4' });
  if (present.some((entry) => entry.address === address && entry.prefixLength === prefixLength)) return;
  // A /31 has no broadcast address (RFC 3021).
  route.addresses.replace({ index, address, prefixLength, ...(prefixLength < 31 && { broadcast }) });
}
