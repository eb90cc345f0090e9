import { parseAddress } from '../../../base/network/subnet.ts';
import type { Network } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { isAddressOf } from './networks.ts';

/**
 * @returns why a container cannot have an address for as long as the network is used as it is, '' if it may get it. Tasks
 * come and go, so their addresses count as free.
 */
export function permanentObstacle(tx: ReadTransaction, network: Network, wanted: string): string {
  const address = parseAddress(wanted);
  const isWanted = (text: string): boolean => parseAddress(text.split('/')[0] ?? '') === address;
  if (!isAddressOf(network, wanted)) return 'is outside its subnets';
  for (const { gateway, reserved } of network.ipam?.configs ?? []) {
    if (isWanted(gateway)) return 'is its gateway';
    const name = Object.keys(reserved).find((each) => isWanted(reserved[each] ?? ''));
    if (name !== undefined) return `is reserved for ${name} (--aux-address)`;
  }
  for (const { spec, endpoint } of tx.list('service')) {
    const has = endpoint?.virtualIps.some(({ networkId, addr }) => networkId === network.id && isWanted(addr));
    if (has) return `is the virtual IP of service ${spec?.annotations?.name}`;
  }
  for (const { id, description, attachments } of tx.list('node')) {
    const has = attachments.some((each) => each.network?.id === network.id && each.addresses.some(isWanted));
    if (has) return `belongs to the load balancer of node ${description?.hostname || id}`;
  }
  return '';
}
