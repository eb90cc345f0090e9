/** Connects the hosts of a lab: a bridge in the host `underlay`, a veth pair to each host, addresses and routes. */
import { NetworkNamespace, Nftables, Prefix, RouteSocket, writeSysctl } from '@skein/netlink';
import { ignoring } from '../base/index.ts';
import { plainAddress } from '../net/links/index.ts';
import type { Host } from './host.ts';
import type { HostPlan, Profile } from './profiles.ts';
import { tunnelLink } from './vpn.ts';

const bridgeName = 'underlay0';
/** Largest TCP segment that the veth pairs carry whole, in bytes: 128 frames of 1448 bytes, below any veth's limit. */
const largestSegment = 185_000;

/** Frames that may wait for the process of a line. A sender's burst would overflow the default of 1,000. */
const lineQueueLength = 20_000;

const portOf = (host: string): string => `to-${host}`.slice(0, 15);
export const lineLinks = (host: string) => ({ bridge: `line-${host}`, near: `near-${host}`, far: `far-${host}` });

/** Makes the bridge. */
export function createBridge(underlay: Host): void {
  using route = routeSocketOf(underlay);
  route.links.create({ kind: 'bridge', name: bridgeName, up: true });
}

/** Connects a host to the bridge, and gives it its addresses and routes. With a VPN, the host must have its TUN device. */
export function connectHost(underlay: Host, host: Host, { mtu, tunnelMtu }: Profile, plan: HostPlan): void {
  using underlaySide = NetworkNamespace.open(underlay.networkNamespace);
  using hostSide = NetworkNamespace.open(host.networkNamespace);
  using bridgeRoute = RouteSocket.open(underlaySide);
  using hostRoute = RouteSocket.open(hostSide);
  const port = portOf(host.name);
  bridgeRoute.links.create({
    kind: 'veth',
    name: port,
    mtu,
    master: bridgeOf(bridgeRoute, host.name),
    up: true,
    peer: { name: 'eth0', mtu, up: true, namespace: hostSide },
  });
  hostRoute.links.set(indexOf(hostRoute, 'lo'), { up: true });
  if (tunnelMtu !== undefined) hostRoute.links.set(indexOf(hostRoute, tunnelLink), { mtu: tunnelMtu, up: true });
  carryLargeSegments(bridgeRoute, port);
  carryLargeSegments(hostRoute, 'eth0');
  // Without duplicate address detection, addresses are usable immediately.
  for (const { link, address } of plan.addresses)
    hostRoute.addresses.replace({
      index: indexOf(hostRoute, link),
      address: plainAddress(address),
      prefixLength: Prefix.parse(address).length,
      skipDuplicateDetection: true,
    });
  for (const { link, ...route } of plan.routes) hostRoute.routes.replace({ ...route, index: indexOf(hostRoute, link) });
}

/** Takes a host off the underlay, or puts it back. Its link keeps the carrier, and its line stays. */
export function setPlugged(underlay: Host, host: string, isPlugged: boolean): void {
  using route = routeSocketOf(underlay);
  route.links.set(indexOf(route, portOf(host)), { master: isPlugged ? bridgeOf(route, host) : null });
}

/** Leads a host's frames through the TAP devices of its line. Safe to call again. */
export function connectLine(underlay: Host, host: string): void {
  using route = routeSocketOf(underlay);
  const { bridge, near, far } = lineLinks(host);
  const { index } = route.links.get(bridge) ?? route.links.create({ kind: 'bridge', name: bridge, up: true });
  const tap = { mtu: route.links.get(portOf(host))?.mtu, queueLength: lineQueueLength, up: true };
  route.links.set(indexOf(route, near), { ...tap, master: indexOf(route, bridgeName) });
  route.links.set(indexOf(route, far), { ...tap, master: index });
  movePort(route, host, index);
}

/** Undoes `connectLine`. The TAP devices end with their process. */
export function disconnectLine(underlay: Host, host: string): void {
  using route = routeSocketOf(underlay);
  const bridge = route.links.get(lineLinks(host).bridge);
  if (bridge === undefined) return;
  movePort(route, host, indexOf(route, bridgeName));
  route.links.delete(bridge.index);
}

/** A host that is off the underlay stays off. */
function movePort(route: RouteSocket, host: string, master: number): void {
  const port = route.links.get(portOf(host));
  if (port?.master) route.links.set(port.index, { master });
}

/** @returns the index of the bridge that a host's port belongs in. */
function bridgeOf(route: RouteSocket, host: string): number {
  return route.links.get(lineLinks(host).bridge)?.index ?? indexOf(route, bridgeName);
}

function routeSocketOf(host: Host): RouteSocket {
  using namespace = NetworkNamespace.open(host.networkNamespace);
  return RouteSocket.open(namespace);
}

export function hasLink(host: Host, name: string): boolean {
  using route = routeSocketOf(host);
  return route.links.get(name) !== undefined;
}

function indexOf(route: RouteSocket, name: string): number {
  const link = route.links.get(name);
  if (!link) throw new Error(`link ${name} of the lab is missing: run "skein lab down" and "skein lab up" again`);
  return link.index;
}

/** Makes `outside` the gateway of the nodes. It has no link besides those to them. */
export function openGateway(outside: Host, { isRouted }: Profile, nodes: readonly HostPlan[]): void {
  using namespace = NetworkNamespace.open(outside.networkNamespace);
  refuseEach(namespace);
  if (!isRouted) return;
  writeSysctl(namespace, 'net.ipv4.ip_forward', 1);
  // The nodes share one bridge, and must not learn that they could reach each other directly.
  for (const link of ['all', 'eth0']) writeSysctl(namespace, `net.ipv4.conf.${link}.send_redirects`, 0);
  const pairs = nodes.flatMap(({ privateAddress, reachedAt }) =>
    privateAddress ? [[privateAddress, reachedAt[0]]] : [],
  );
  if (pairs.length === 0) return;
  const inward = `dnat to ip daddr map { ${pairs.map(([own, open]) => `${open} : ${own}`).join(', ')} }`;
  const outward = `snat to ip saddr map { ${pairs.map(([own, open]) => `${own} : ${open}`).join(', ')} }`;
  using nft = Nftables.open(namespace);
  nft.runText(`table ip lab-nat {
    chain prerouting { type nat hook prerouting priority -100; ${inward}; }
    chain output { type nat hook output priority -100; ${inward}; }
    chain postrouting { type nat hook postrouting priority 100; ${outward}; }
  }`);
}

/**
 * Makes a host reply to every packet for a closed port. By default Linux sends another host one such reply per second,
 * so that further DNS queries would run into their timeout (linux/Documentation/networking/ip-sysctl.rst).
 */
function refuseEach(namespace: NetworkNamespace): void {
  const settings = { icmp_ratelimit: 0, icmp_msgs_per_sec: 1_000_000, icmp_msgs_burst: 10_000 };
  const entries = Object.entries(settings).map(([name, value]) => [`net.ipv4.${name}`, value] as const);
  for (const [name, value] of [...entries, ['net.ipv6.icmp.ratelimit', 0] as const]) {
    // Older kernels have this limit only for the whole machine, and IPv6 may be disabled.
    ignoring(['ENOENT'], () => writeSysctl(namespace, name, value));
  }
}

/** Avoids splitting segments between lab hosts, as there is no network card that would do it in hardware. */
function carryLargeSegments(route: RouteSocket, name: string): void {
  const link = route.links.get(name);
  if (link?.gsoIpv4MaxSize !== undefined) route.links.set(link.index, { gsoIpv4MaxSize: largestSegment });
}
