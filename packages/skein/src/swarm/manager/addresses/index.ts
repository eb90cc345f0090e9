/**
 * addresses: allocates subnets and VXLAN IDs for networks, virtual IPs and ports for services, and addresses for tasks
 * and nodes. The store is the only record of what is allocated, and is read again for each transaction. So nothing can
 * leak, and a restart finds everything as it was. Freed values rest for a while before they are used again
 * (quarantine.ts).
 */

export { contains, overlaps, parseAddress, parseSubnet } from '../../../base/network/subnet.ts';
export { AddressBook, addressCount } from './addresses.ts';
export { Allocator } from './allocator.ts';
export { allocateNodeFor, attachedNetworks, overlayNetworks } from './attachments.ts';
export { growNetwork, knowsSubnet } from './growth.ts';
export { permanentObstacle } from './holder.ts';
export { type LocalRoute, mtuOption, smallestHostMtu } from './hosts.ts';
export {
  allocateNetwork,
  defaultIpamDriver,
  findIngress,
  isAddressOf,
  isOverlay,
  isPredefined,
  isProxyNetwork,
  type NetworkAllocationOptions,
  networkName,
  predefinedLabel,
} from './networks.ts';
export { addressPools, checkAddressPools, defaultAddressPools, defaultSubnetSize, withFurtherPools } from './pools.ts';
export { isIngressPort, publishesThroughIngress } from './ports.ts';
export { Quarantine } from './quarantine.ts';
export { attachmentConfigs, isServiceAllocated, virtualIpLabel, wantedVirtualIps } from './services.ts';
export { vxlanIdsOption } from './vxlan.ts';
