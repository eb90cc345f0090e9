/** Names of namespaces, links and interfaces. They follow Docker's, so that users of Docker find them. */
import { randomBytes } from 'node:crypto';
import { isIPv4 } from 'node:net';
import type { Link } from '@skein/netlink';
import { normalizeAddress } from '@skein/netlink/ip';
import { invalid } from '../../base/index.ts';

/** Docker's bridge for traffic to the outside. */
export const gatewayBridgeName = 'docker_gwbridge';
/** The bridge of the default network. `docker0` would be shared with a dockerd that is installed later: it adopts the link. */
export const defaultBridgeName = 'skein0';
/** Hex digits of a veth's name after `veth`. */
const vethIdLength = 7;
/** Docker's prefix. The second lowest bit marks a locally administered address. */
const macPrefix = '02:42';

/** Namespace file of an overlay network: Docker's counter, here always 1, and the network ID. */
export const networkNamespaceName = (networkId: string): string => `1-${networkId.slice(0, 10)}`;
/** Namespace file of a network's load balancer. */
export const loadBalancerNamespaceName = (networkId: string): string => `lb_${networkId.slice(0, 9)}`;
/** @returns whether a namespace file has one of the two forms above. */
export const isNetworkNamespaceName = (name: string): boolean => /^(1-[0-9a-z]{10}|lb_[0-9a-z]{9})$/.test(name);

/** The end of an endpoint's veth pair that is a port of the bridge. */
export const vethName = (endpointId: string): string => `veth${endpointId.slice(0, vethIdLength)}`;
export const bridgeName = (subnetIndex: number): string => `br${subnetIndex}`;
export const vxlanName = (subnetIndex: number): string => `vxlan${subnetIndex}`;
/** Receives on the other path while the swarm changes its data path. Rules for `vxlan*` cover it. */
export const spareVxlanName = (subnetIndex: number): string => `vxlan${subnetIndex}-spare`;
/** The inner and the host's end of a network's gate (fast-path/gate.ts). */
export const gateName = 'gate0';
export const hostGateName = (networkId: string): string => `skein${networkId.slice(0, 10)}`;
export const containerInterfaceName = (position: number): string => `eth${position}`;

/** Marks a link as Skein's: network ID (or `gateway`) and container ID (or the link's purpose). */
export const linkAlias = (networkId: string, owner: string): string => `${aliasPrefix}${networkId}:${owner}`;
const aliasPrefix = 'skein:';
export const isOurAlias = (alias: string | undefined): boolean => alias?.startsWith(aliasPrefix) === true;
/**
 * @returns whether Skein created the link with this alias and device group. The kernel sets the group when it creates the
 * link, and the alias later: a killed daemon may leave a link without alias.
 */
export const isMarked = (link: Pick<Link, 'alias' | 'deviceGroup'>, alias: string, group: number): boolean =>
  link.alias === alias || (link.alias === undefined && link.deviceGroup === group);

/** @returns Docker's MAC for an endpoint: 02:42 and the four bytes of its IPv4 address. */
export function macOfAddress(address: string): string {
  const plain = plainAddress(address);
  if (!isIPv4(plain)) throw invalid(`invalid IPv4 address: ${address}`);
  const bytes = plain.split('.').map((byte) => Number(byte).toString(16).padStart(2, '0'));
  return [macPrefix, ...bytes].join(':');
}

/** @returns a random MAC, for links without an entry in the peer records. */
export function randomMac(): string {
  return [macPrefix, ...(randomBytes(4).toString('hex').match(/../g) ?? [])].join(':');
}

/** @returns the endpoint's addresses without prefix lengths, in the kernel's notation. */
export function plainAddresses(endpoint: { address: string; ipv6Address?: string | undefined }): string[] {
  const { address, ipv6Address } = endpoint;
  return [address, ...(ipv6Address === undefined ? [] : [ipv6Address])].map((cidr) =>
    normalizeAddress(plainAddress(cidr)),
  );
}

/** `10.0.1.3/24` → `10.0.1.3`. */
export function plainAddress(cidr: string): string {
  return cidr.split('/', 1)[0] ?? cidr;
}

/** Stands for the container ID of the routing mesh's entrance. It is Docker's key in `network inspect ingress`. */
export const ingressSandboxId = 'ingress-sbox';
