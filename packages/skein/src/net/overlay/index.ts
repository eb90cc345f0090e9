/**
 * network: the networks of this host: overlays, bridges, macvlan and ipvlan.
 *
 * It owns their parts of the kernel: containers' network namespaces and interfaces, the namespaces of overlay networks with
 * their VXLAN tunnels, the bridges in the host's namespace, the nft tables `skein`, `skein-local`, `skein-guard`,
 * `skein-egress` and `skein-encryption`, security associations with other hosts, and the WireGuard tunnels. Every function can be repeated after a crash at any line,
 * and repairs what differs. Links carry the alias `skein:…`, and other programs' links, rules and namespaces are never
 * changed. Endpoints are exchanged in the gossip's `overlay_peer_table`. Nothing here talks to the manager.
 */

export { Egress, type EgressTask, egressObstacle } from '../egress/index.ts';
export { hostRoutes } from '../links/host-routes.ts';
export {
  containerInterfaceName,
  defaultBridgeName,
  gatewayBridgeName,
  isOurAlias,
  linkAlias,
  loadBalancerNamespaceName,
  macOfAddress,
  networkNamespaceName,
  plainAddress,
  plainAddresses,
} from '../links/names.ts';
export { NamespaceDirectory } from '../links/namespaces.ts';
export { bridgeSettings, interfacePrefixOf } from '../local/bridge/options.ts';
export { HostGuard } from '../local/firewall/host-firewall.ts';
export { bridgeGroup } from '../local/firewall/rules.ts';
export { endpointSettings } from '../local/node/endpoint-options.ts';
export { gatewayOf, isClosed } from '../local/node/gateways.ts';
export { addressesOf, defaultNetworkName, NodeNetworks } from '../local/node/node-networks.ts';
export type { AddressPool } from '../local/node/pools.ts';
export { nodeNetworkRecords } from '../local/node/records.ts';
export { unknownOptions } from '../local/node/unknown-options.ts';
export { createOverlayDriver, type OverlayDriverOptions } from './driver.ts';
export { decodePeer, peerTable } from './peers/peer-exchange.ts';
export { overlayRecords } from './state.ts';
export { subnetsOf } from './subnets.ts';
export type * from './types.ts';
export { tunnelNamespaceName } from './wireguard/underlay.ts';
