/** Reads what this host knows about the way between two endpoints: records, the kernel's tables, and listening sockets. */

import { hasCode, listListeners, NetworkNamespace, type Route, RouteSocket } from '@skein/netlink';
import { resolverAddress } from '../../net/discovery/index.ts';
import { linkAlias, plainAddress, plainAddresses, vxlanName } from '../../net/links/index.ts';
import { fastPathPeer, openPortMaps } from '../../net/overlay/fast-path/index.ts';
import { usesEsp } from '../../net/overlay/index.ts';
import { subnetOf } from '../../net/overlay/subnets.ts';
import type { LocalNetwork, OverlayContainer, OverlayNetwork } from '../../net/overlay/types.ts';
import type { Protocol, Side } from '../model/trace.ts';
import { peersOn, shortName } from './directory.ts';
import type { TracedHost } from './host.ts';
import { serves } from './program-cause.ts';

/** Its routing table (net/balancer/clients/return-path.ts). */
const returnTable = 0x534b;
const maximumPorts = 8;

/** Two ends of a way, as one of their hosts sees them. */
export interface Ends {
  readonly network: OverlayNetwork;
  /** Plain address on this host. */
  readonly own: string;
  readonly other: string;
  /** To whom replies are sent: the other end, or a client of the routing mesh. */
  readonly client: string;
  readonly port: number;
  readonly protocol: Protocol;
}

export type SideFacts = Omit<Side, 'seen' | 'drops'>;

/** The tunnel device of one subnet. */
interface Tunnel {
  readonly index: number;
  readonly vni: number;
  readonly port: number;
  readonly local: string;
}

/** @returns the container with this address, and its interface there. */
export function holderOf(
  host: Pick<TracedHost, 'overlay'>,
  networkId: string,
  address: string,
): { container: OverlayContainer; endpoint: OverlayContainer['endpoints'][number] } | undefined {
  for (const container of host.overlay.containers()) {
    const endpoint = container.endpoints.find(
      (each) => each.network.id === networkId && plainAddresses(each).includes(address),
    );
    if (endpoint !== undefined) return { container, endpoint };
  }
  return undefined;
}

/** @returns the network while it exists on this host. */
export const networkHere = (host: Pick<TracedHost, 'overlay'>, networkId: string): LocalNetwork | undefined =>
  host.overlay.networks().find(({ network }) => network.id === networkId);

export function readSide(host: TracedHost, ends: Ends): SideFacts {
  const { network, own, other } = ends;
  const position = Math.max(0, subnetOf(network, own));
  using namespace = NetworkNamespace.open(host.networkNamespace(network.id));
  using routes = RouteSocket.open(namespace);
  const tunnel = tunnelOf(routes, position);
  const record = peersOn(host.records, network.id).find(({ addresses }) => addresses.includes(other));
  const rows = rowsFor(routes, tunnel, other);
  const holder = holderOf(host, network.id, own);
  const vni = network.subnets[position]?.vni ?? 0;
  const link = routes.links.get(vxlanName(position));
  const inside = holder ? insideOf(holder.container, holder.endpoint, ends) : null;
  const isClosed = ends.protocol === 'tcp' && ends.port !== 0 && !inside?.listeners.some((each) => serves(each, own));
  const waitsMs = holder && isClosed ? host.waits?.().newTasks.get(holder.container.containerId) : undefined;
  return {
    node: host.hostname,
    vtep: tunnel?.local ?? '',
    network: {
      id: network.id,
      name: network.name,
      vni,
      mtu: link?.mtu ?? 0,
      encrypted: usesEsp(network, { vtep: tunnel?.local ?? '' }),
    },
    endpoint: holder
      ? {
          name: shortName(holder.container.containerName),
          address: own,
          mac: holder.endpoint.mac,
          interfaceName: holder.endpoint.interfaceName,
        }
      : null,
    inside,
    ...(waitsMs !== undefined && { waitsMs }),
    record: record ? { mac: record.mac, vtep: record.vtep } : null,
    rows,
    fastPath: holder ? fastPathOf(namespace, routes, holder.container.containerId, network.id, vni, other) : null,
    vni: tunnel?.vni ?? 0,
    underlay: underlayOf(host.overlay.underlay, rows.vtep || record?.vtep || ''),
    port: tunnel?.port ?? 0,
    ...(!host.overlay.underlay.equals(host.host) && { outerAddress: host.nodes()[0]?.address }),
  };
}

function tunnelOf(routes: RouteSocket, position: number): Tunnel | undefined {
  const link = routes.links.get(vxlanName(position));
  const { vxlan } = link ?? {};
  if (link === undefined || vxlan === undefined) return undefined;
  return { index: link.index, vni: vxlan.vni, port: vxlan.port, local: vxlan.local ?? '' };
}

function rowsFor(routes: RouteSocket, tunnel: Tunnel | undefined, other: string): Side['rows'] {
  if (tunnel === undefined) return { mac: '', vtep: '' };
  const { index } = tunnel;
  const neighbour = routes.neighbours.list({ index }).find(({ ip, state }) => ip === other && state === 'permanent');
  const mac = neighbour?.mac ?? '';
  const entry = routes.fdb.list({ index }).find((each) => each.flags === 'self' && each.mac === mac);
  return { mac, vtep: entry?.destination ?? '' };
}

function fastPathOf(
  namespace: NetworkNamespace,
  routes: RouteSocket,
  containerId: string,
  networkId: string,
  vni: number,
  other: string,
): Side['fastPath'] {
  // Its name has the ID that the endpoint had when it was created.
  const alias = linkAlias(networkId, containerId);
  const port = routes.links.list().find((link) => link.alias === alias);
  if (port === undefined || other.includes(':')) return null;
  try {
    using maps = openPortMaps(namespace, port.index);
    return (maps && fastPathPeer(maps, vni, other)) ?? null;
  } catch (error) {
    // This process may not open BPF programs. A daemon that may not, either, has attached none.
    if (hasCode(error, 'EPERM')) return null;
    throw error;
  }
}

function insideOf(
  { networkNamespace }: OverlayContainer,
  { interfaceName }: OverlayContainer['endpoints'][number],
  { own, other, client, port, protocol }: Ends,
): Side['inside'] {
  using namespace = NetworkNamespace.open(networkNamespace);
  using routes = RouteSocket.open(namespace);
  const link = routes.links.get(interfaceName);
  const addresses = routes.addresses.list().filter(({ index }) => index === link?.index);
  const neighbour = routes.neighbours.list().find(({ ip, index }) => ip === other && index === link?.index);
  const all = port === 0 ? [] : listListeners(namespace, protocol).filter(({ address }) => address !== resolverAddress);
  const listeners = all.filter((each) => each.port === port);
  return {
    link: link ? { mac: link.mac ?? '', up: link.up, mtu: link.mtu } : null,
    hasAddress: addresses.some(({ address }) => address === own),
    route: routeTo(routes, client, client === other ? undefined : returnMark(routes)),
    neighbour: neighbour === undefined ? '' : String(neighbour.state),
    listeners: listeners.map(({ address, port: number, waiting, limit }) => ({
      address,
      port: number,
      waiting,
      limit,
    })),
    hasOtherProtocol:
      port !== 0 &&
      listeners.length === 0 &&
      listListeners(namespace, protocol === 'tcp' ? 'udp' : 'tcp').some((each) => each.port === port),
    otherPorts: [...new Set(all.map((each) => each.port))].filter((each) => each !== port).slice(0, maximumPorts),
  };
}

/** @returns the mark of packets that a task of the routing mesh sends back through the entrance. */
const returnMark = (routes: RouteSocket): number | undefined =>
  routes.rules.list({ family: 'ipv4' }).find(({ table }) => table === returnTable)?.mark;

function routeTo(routes: RouteSocket, destination: string, mark?: number): { link: string; error: string } {
  try {
    const route: Route = routes.routes.get(destination, mark === undefined ? {} : { mark });
    const link = routes.links.list().find(({ index }) => index === route.index);
    return { link: link?.name ?? '', error: '' };
  } catch (error) {
    if (!hasCode(error, 'ENETUNREACH', 'EHOSTUNREACH', 'EACCES', 'EINVAL')) throw error;
    return { link: '', error: codeOf(error) };
  }
}

function underlayOf(underlay: NetworkNamespace, vtep: string): Side['underlay'] {
  if (vtep === '') return { neighbour: '', mtu: 0, error: '' };
  using routes = RouteSocket.open(underlay);
  try {
    const { index, mtu, gateway = vtep } = routes.routes.get(vtep);
    const neighbour = routes.neighbours.list({ index }).find(({ ip }) => ip === gateway);
    return {
      neighbour: neighbour === undefined ? '' : String(neighbour.state),
      mtu,
      error: '',
      link: routes.links.get(index)?.name ?? '',
    };
  } catch (error) {
    if (!hasCode(error, 'ENETUNREACH', 'EHOSTUNREACH', 'EACCES', 'EINVAL')) throw error;
    return { neighbour: '', mtu: 0, error: codeOf(error) };
  }
}

/** @returns the name of the link to a VTEP, and the UDP port of the network's tunnels. */
export function wayOf(host: TracedHost, network: OverlayNetwork, vtep: string): { link: string; port: number } {
  using namespace = NetworkNamespace.open(host.networkNamespace(network.id));
  using inside = RouteSocket.open(namespace);
  const port = tunnelOf(inside, 0)?.port ?? 0;
  if (vtep === '') return { link: '', port };
  using outside = RouteSocket.open(host.overlay.underlay);
  return { link: routeTo(outside, plainAddress(vtep)).link, port };
}

const codeOf = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? '';

/** @returns how packets from a container to an address on another host leave this one. */
export function pathTo(
  host: TracedHost,
  containerId: string,
  { network, address }: OverlayContainer['endpoints'][number],
  other: string,
): 'fast path' | 'tunnel' {
  using namespace = NetworkNamespace.open(host.networkNamespace(network.id));
  using routes = RouteSocket.open(namespace);
  const vni = network.subnets[subnetOf(network, plainAddress(address))]?.vni ?? 0;
  return fastPathOf(namespace, routes, containerId, network.id, vni, other) === null ? 'tunnel' : 'fast path';
}

/** @returns the MTU of a container's interface. */
export function readMtu({ networkNamespace }: OverlayContainer, interfaceName: string): number {
  using namespace = NetworkNamespace.open(networkNamespace);
  using routes = RouteSocket.open(namespace);
  return routes.links.get(interfaceName)?.mtu ?? 0;
}
