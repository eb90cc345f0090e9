/** The nodes' ends of the WireGuard tunnels, if WireGuard carries the traffic between the nodes of the swarm. */
import { createHash } from 'node:crypto';
import { isIP, SocketAddress } from 'node:net';
import { create } from '@bufbuild/protobuf';
import { invalid, SkeinError } from '../../../base/index.ts';
import { isPublic } from '../../../base/network/private.ts';
import { type TunnelNode, TunnelNodeSchema } from '../../../base/swarmkit/gen/dispatcher_pb.js';
import type { Cluster, Node } from '../../../base/swarmkit/gen/objects_pb.js';
import { wireguardPrefix } from '../../../net/overlay/vxlan/ends.ts';
import type { ReadTransaction, StoreEvent } from '../../store/types.ts';

/** Metadata with which a node requests its first certificate. */
const joining = {
  key: 'skein-wireguard-key',
  address: 'skein-wireguard-address',
  exposed: 'skein-public-address',
} as const;
export const keyBytes = 32;
/** 80 bits of a hash follow the prefix. */
const hashDigits = 20;

/** A node's end of the tunnels, as it reports it to the managers. */
export interface WireguardOffer {
  readonly publicKey: Uint8Array;
  /** '' for the address that the managers see. */
  readonly address: string;
}

/** @returns the metadata with which a node joins. */
export const wireguardMetadata = ({ publicKey, address }: WireguardOffer): Record<string, string> => ({
  [joining.key]: Buffer.from(publicKey).toString('base64'),
  [joining.address]: address,
});

/** @returns the metadata with which a node tells that its data path address is public. */
export const exposureMetadata = (address: string): Record<string, string> =>
  isPublic(address) ? { [joining.exposed]: address } : {};

/** Nobody has asked for plaintext on public addresses in such a swarm. */
export const isPlainByDefault = ({ wireguard, hasChosenVxlan }: Cluster): boolean => !wireguard && !hasChosenVxlan;

/** dockerd and 0.5.0 do not report it, so the address that the managers see stands in. */
const dataPathAddress = ({ description, status }: Node): string =>
  description?.hostNetwork?.address || (status?.addr ?? '');

/** @throws SkeinError FailedPrecondition if the joining node would be the first to get plaintext at a public address. */
export function refuseExposure(cluster: Cluster, nodes: readonly Node[], metadata: Headers): void {
  const address = metadata.get(joining.exposed) ?? '';
  if (!isPublic(address) || !isPlainByDefault(cluster) || nodes.map(dataPathAddress).some(isPublic)) return;
  throw new SkeinError(
    'FailedPrecondition',
    `the address ${address} is public, and this swarm sends plaintext: run "skein swarm update --data-path wireguard" on a manager, and join again. With "--data-path vxlan" instead, the plaintext stays`,
  );
}

/**
 * @throws SkeinError FailedPrecondition if the host that sent this metadata offers no key: it runs dockerd. InvalidArgument
 * if the other nodes could not use its address.
 */
export function wireguardOffer(metadata: Headers): WireguardOffer {
  const publicKey = Buffer.from(metadata.get(joining.key) ?? '', 'base64');
  const address = metadata.get(joining.address) ?? '';
  if (publicKey.length !== keyBytes)
    throw new SkeinError(
      'FailedPrecondition',
      'the data path of this swarm is WireGuard, which dockerd does not support: install Skein on this node, or run "skein swarm update --data-path vxlan" on a manager, and join again',
    );
  if (address === '' || isReachable(address)) return { publicKey, address };
  throw invalid(`WireGuard cannot use the data path address "${address}": choose another one with --data-path-addr`);
}

/** @returns whether other nodes can use the address. One with a zone (`fe80::1%eth0`) is only valid on its own host. */
export const isReachable = (address: string): boolean => isIP(address) !== 0 && !address.includes('%');

/** @returns the address of a node inside the tunnels. It depends only on the node's ID. */
export function innerAddress(nodeId: string): string {
  const digits = createHash('sha256').update(nodeId).digest('hex').slice(0, hashDigits);
  const address = [wireguardPrefix, ...(digits.match(/.{4}/g) ?? [])].join(':');
  // In the notation of RFC 5952, as the kernel and the gossip have it.
  return new SocketAddress({ address, family: 'ipv6' }).address;
}

/** @returns the address at which the gossip knows a node. */
export const gossipAddress = (transaction: ReadTransaction, nodeId: string, address: string): string =>
  transaction.list('cluster').some(({ wireguard }) => wireguard) ? innerAddress(nodeId) : address;

/** @returns the node that has this public key. */
export const nodeWithKey = (transaction: ReadTransaction, publicKey: Uint8Array): Node | undefined =>
  transaction.list('node').find(({ wireguardKey }) => Buffer.compare(wireguardKey, publicKey) === 0);

/** @returns the ends of all nodes that have connected to a manager. */
export function wireguardNodes(transaction: ReadTransaction): TunnelNode[] {
  return transaction.list('node').flatMap((node) => {
    const endpoint = endpointOf(node);
    if (node.wireguardKey.length === 0 || !isReachable(endpoint)) return [];
    return create(TunnelNodeSchema, {
      nodeId: node.id,
      publicKey: node.wireguardKey,
      address: innerAddress(node.id),
      endpoint,
    });
  });
}

const endpointOf = ({ wireguardAddr, status }: Node): string => wireguardAddr || (status?.addr ?? '');

/** @returns whether an event may change `wireguardNodes`. */
export function concernsTunnels({ table, action, object, previous }: StoreEvent): boolean {
  if (table !== 'node') return false;
  const [node, before] = [object as Node, previous as Node | undefined];
  return node.wireguardKey.length > 0 && (action !== 'update' || !before || endpointOf(node) !== endpointOf(before));
}
