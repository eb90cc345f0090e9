/** Facts about the host itself: limited tables of the kernel, addresses and routes. */
import { readFileSync } from 'node:fs';
import { type NetworkNamespace, probeArp, RouteSocket } from '@skein/netlink';
import { ignoring } from '../../base/errors.ts';
import { descriptorLimit, openDescriptors } from '../../base/host/descriptor-limit.ts';
import { defaultBridgeName, gatewayBridgeName, hostRoutes, isOurAlias } from '../../net/links/index.ts';
import type { HostFacts } from '../model/facts.ts';

/** The kernel's main routing table (linux/rtnetlink.h RT_TABLE_MAIN). */
const mainTable = 254;
/** The bridges by which containers reach the outside unless their networks have bridges of their own, which may be internal. */
const openBridges: readonly string[] = [gatewayBridgeName, defaultBridgeName];
const ethernetAddress = /^(..:){5}..$/;
/** Machines on the same link answer ARP within milliseconds. */
const arpWaitMs = 50;

export function limitsOf(host: NetworkNamespace): HostFacts['limits'] {
  using route = RouteSocket.open(host);
  const learned = route.neighbours.list().filter(({ state }) => state !== 'permanent' && state !== 'noarp').length;
  const sysctl = (name: string): number | undefined =>
    host.run(() => numberIn(`/proc/sys/${name.replaceAll('.', '/')}`));
  const entry = (name: string, used: number | undefined, limit: number | undefined, setting: string) =>
    used === undefined || !limit || limit === Number.POSITIVE_INFINITY ? [] : [{ name, used, limit, setting }];
  return [
    ...entry(
      'connection tracking table',
      sysctl('net.netfilter.nf_conntrack_count'),
      sysctl('net.netfilter.nf_conntrack_max'),
      'net.netfilter.nf_conntrack_max',
    ),
    ...entry(
      'neighbour table',
      learned,
      sysctl('net.ipv4.neigh.default.gc_thresh3'),
      'net.ipv4.neigh.default.gc_thresh3',
    ),
    ...entry('open files of skeind', openDescriptors(), descriptorLimit(), 'LimitNOFILE'),
  ];
}

function numberIn(file: string): number | undefined {
  // ENOENT: the kernel module is not loaded, or only the first namespace has the setting.
  return ignoring(['ENOENT'], () => Number(readFileSync(file, 'utf8')));
}

/** @returns the addresses of links in these namespaces. */
export function addressesOf(...namespaces: readonly NetworkNamespace[]): string[] {
  const lists = namespaces.map((namespace) => {
    using route = RouteSocket.open(namespace);
    return route.addresses.list();
  });
  return [...new Set(lists.flat().map(({ address }) => address))];
}

/** @param own addresses of this node. @returns the other machines that have one of them. */
export async function rivalsOf(
  host: NetworkNamespace,
  own: readonly string[],
): Promise<NonNullable<HostFacts['rivals']>> {
  using route = RouteSocket.open(host);
  const links = route.links.list();
  const held = route.addresses.list({ family: 'ipv4' }).filter(({ address }) => own.includes(address));
  const found = await Promise.all(
    held.map(async ({ address, index }) => {
      const link = links.find((each) => each.index === index);
      // Loopback and tunnels have no ARP.
      if (link?.mac === undefined || !ethernetAddress.test(link.mac) || link.name === 'lo') return [];
      const macs = await probeArp(host, { index, mac: link.mac }, address, arpWaitMs);
      return macs.filter((mac) => !links.some((each) => each.mac === mac)).map((mac) => ({ address, mac }));
    }),
  );
  return found.flat();
}

/** @returns the links that packets of containers take to the outside: from Skein's bridges to the default route's. */
export function waysOut(host: NetworkNamespace): { from: string; to: string }[] {
  using route = RouteSocket.open(host);
  const links = route.links.list();
  const way = route.routes
    .list({ family: 'ipv4', table: mainTable })
    .find(({ destination }) => destination === '0.0.0.0/0');
  const to = links.find(({ index }) => index === way?.index)?.name;
  if (to === undefined) return [];
  const bridges = links.filter(({ name, alias }) => openBridges.includes(name) && isOurAlias(alias));
  return bridges.map(({ name }) => ({ from: name, to }));
}

export function linksOf(host: NetworkNamespace): Pick<HostFacts, 'routes'> {
  return {
    routes: hostRoutes(host).flatMap(({ destination, device, isOnLink }) => (isOnLink ? { destination, device } : [])),
  };
}
