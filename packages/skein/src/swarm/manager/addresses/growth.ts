import { clone, create } from '@bufbuild/protobuf';
import { hasFeature, RpcError } from '../../../base/index.ts';
import { type Network, NetworkSchema, type Node, NodeSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { type NetworkSpec, NetworkSpecSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import { DriverSchema, type IPAMConfig, IPAMOptionsSchema } from '../../../base/swarmkit/gen/types_pb.js';
import type { WriteTransaction } from '../../store/index.ts';
import { attachedNetworks } from './attachments.ts';
import { allocateNetwork, isAddressOf, isOverlay, type NetworkAllocationOptions, networkName } from './networks.ts';
import { vxlanIdsOption } from './vxlan.ts';

/**
 * Adds subnets after a network's existing ones, which do not change. Nodes on the network that support it are told.
 * @throws RpcError if the network cannot grow, or not as requested.
 */
export function growNetwork(
  tx: WriteTransaction,
  stored: Network,
  requested: readonly IPAMConfig[],
  options: NetworkAllocationOptions,
): Network {
  const name = networkName(stored);
  if (!isOverlay(stored) || !stored.driverState || !stored.ipam)
    throw new RpcError('FailedPrecondition', `network ${name} cannot grow: it is not an overlay network`);
  if (stored.spec?.ingress)
    throw new RpcError('FailedPrecondition', `network ${name} cannot grow: the ingress network has one subnet`);
  const wanted = clone(NetworkSchema, stored);
  const driver = specOf(wanted).driverConfig ?? create(DriverSchema);
  driver.options[vxlanIdsOption] = stored.driverState.options[vxlanIdsOption] ?? '';
  specOf(wanted).driverConfig = driver;
  requestSubnets(wanted, [...stored.ipam.configs, ...requested]);
  allocateNetwork(tx, wanted, options);
  const grown = clone(NetworkSchema, stored);
  requestSubnets(grown, [...(stored.spec?.ipam?.configs ?? []), ...requested]);
  grown.ipam = wanted.ipam;
  grown.driverState = wanted.driverState;
  tx.update('network', grown);
  for (const node of tx.list('node')) if (hasFeature(node, 'growing-networks')) tellNode(tx, node, grown);
  return grown;
}

function specOf(network: Network): NetworkSpec {
  network.spec ??= create(NetworkSpecSchema);
  return network.spec;
}

function requestSubnets(network: Network, configs: readonly IPAMConfig[]): void {
  const ipam = specOf(network).ipam ?? create(IPAMOptionsSchema);
  ipam.configs = [...configs];
  specOf(network).ipam = ipam;
}

function tellNode(tx: WriteTransaction, stored: Node, network: Network): void {
  if (!attachedNetworks(stored).has(network.id)) return;
  const node = clone(NodeSchema, stored);
  for (const attachment of node.attachments)
    if (attachment.network?.id === network.id) attachment.network = clone(NetworkSchema, network);
  tx.update('node', node);
}

/** @returns whether a node knows the subnet of an address. A node that joined the network before it grew may not. */
export function knowsSubnet(node: Node, networkId: string, address: string): boolean {
  const known = attachedNetworks(node).get(networkId);
  return known === undefined || isAddressOf(known, address.split('/')[0] ?? '');
}
