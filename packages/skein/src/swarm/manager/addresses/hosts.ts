/** Derives the subnets that overlay networks must avoid, and their MTU, from the hosts' own networks. */

import { parseSubnet, type Subnet } from '../../../base/network/subnet.ts';
import type { HostNetwork } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';

/** Option of a network with the MTU between the hosts (libnetwork netlabel). Nodes subtract the tunnel's headers. */
export const mtuOption = 'com.docker.network.driver.mtu';
/** dockerd assumes it. Larger frames need the option, because few hosts can send them beyond their own subnet. */
const ethernetMtu = 1500;
/** Every IPv4 host accepts packets of this size (RFC 791). A node that reports less is not believed. */
const smallestMtu = 576;
/** A node may lie, and each subnet costs time in every allocation. */
const mostSubnetsOfNode = 64;
const gatewayBridge = 'docker_gwbridge';

/** A route of the manager's own host. */
export interface LocalRoute {
  /** CIDR, or `default`. */
  readonly destination: string;
  readonly device: string;
  /** False for a route through a gateway. Default: true. */
  readonly isOnLink?: boolean;
}

export interface HostSubnet {
  readonly subnet: Subnet;
  /**
   * - `gateway`: of docker_gwbridge. Containers have an address in it, so nodes refuse overlay networks that overlap it.
   * - `link`: on another link.
   * - `address`: of one machine, such as a node, a router or a DNS server.
   * - `route`: behind a router. Its parts may be unused.
   */
  readonly kind: 'gateway' | 'link' | 'address' | 'route';
  /** For errors: `this host's device eth0`. */
  readonly owner: string;
}

/** @returns the subnets that this host and the other nodes use or route. Of a dockerd, only the address is known. */
export function hostSubnets(tx: ReadTransaction, localRoutes: readonly LocalRoute[]): HostSubnet[] {
  const own = localRoutes.flatMap(({ destination, device, isOnLink = true }) => {
    const kind = device === gatewayBridge ? 'gateway' : 'link';
    return hostSubnet(destination, isOnLink ? kind : 'route', `this host's device ${device}`);
  });
  const reported = tx.list('node').flatMap(({ id, description, status }) => {
    const owner = `node ${description?.hostname || id}`;
    const { subnets = [], gatewaySubnet = '' } = description?.hostNetwork ?? {};
    return [
      ...[status?.addr ?? '', ...subnets.slice(0, mostSubnetsOfNode)].flatMap((text) =>
        hostSubnet(text, 'link', owner),
      ),
      ...hostSubnet(gatewaySubnet, 'gateway', `${gatewayBridge} on ${owner}`),
    ];
  });
  return [...own, ...reported];
}

/** @param text CIDR or a plain address. @returns nothing for other texts and for default routes. */
function hostSubnet(text: string, kind: HostSubnet['kind'], owner: string): HostSubnet[] {
  const bits = text.includes(':') ? 128 : 32;
  const subnet = parseSubnet(text.includes('/') ? text : `${text}/${bits}`);
  if (!subnet || subnet.prefix === 0) return [];
  return [{ subnet, kind: subnet.prefix === bits ? 'address' : kind, owner }];
}

type HostMtus = Pick<HostNetwork, 'mtu' | 'wireguardMtu'>;
/** Over IPv6. */
const largestWireguardOverhead = 80;

const hostsOf = (tx: ReadTransaction, first: HostMtus | undefined): (HostMtus | undefined)[] => [
  first,
  ...tx.list('node').map(({ description }) => description?.hostNetwork),
];

/**
 * @param first the network of the first manager's host, which has not described itself yet.
 * @returns the MTU option of a new network: the largest that all of Skein's nodes can carry, and at most Ethernet's.
 * WireGuard's packets have to fit into Ethernet, too: they often leave a cloud's jumbo frames for the internet.
 */
export function underlayMtu(tx: ReadTransaction, first?: HostMtus): number {
  const usesWireguard = tx.list('cluster').some(({ wireguard }) => wireguard);
  const hosts = usesWireguard ? hostsOf(tx, first) : [];
  const overheads = hosts.map((host) => (host?.wireguardMtu ? host.mtu - host.wireguardMtu : 0));
  const largest = ethernetMtu - Math.min(largestWireguardOverhead, Math.max(0, ...overheads));
  return Math.min(largest, smallestHostMtu(tx, usesWireguard, first) ?? largest);
}

/** @returns the largest packet that all of Skein's nodes can send, inside WireGuard or outside. Undefined if none has said. */
export function smallestHostMtu(tx: ReadTransaction, usesWireguard: boolean, first?: HostMtus): number | undefined {
  const reported = hostsOf(tx, first).map((host) => (usesWireguard ? host?.wireguardMtu : host?.mtu) ?? 0);
  const believed = reported.filter((mtu) => mtu >= smallestMtu);
  return believed.length > 0 ? Math.min(...believed) : undefined;
}
