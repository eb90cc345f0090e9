/**
 * overlay: carries packets between containers on different hosts.
 *
 * A packet leaves its container over a veth pair, and reaches a bridge in the network's namespace. `vxlan/` tunnels it to
 * the host that `peers/` has learned from gossip. `fast-path/` is a shortcut for that, `encryption/` and `wireguard/` protect the
 * tunnel, and `guard/` enforces policy. `gateway/` leads to everything outside the network.
 *
 * Every function can be repeated after a crash at any line, and repairs what differs. Nothing here talks to the manager.
 */
export { createOverlayDriver } from './driver.ts';
export { probeGuard } from './guard/index.ts';
export { decodePeer, peerTable } from './peers/peer-exchange.ts';
export { overlayRecords } from './state.ts';
export { subnetsOf } from './subnets.ts';
export type * from './types.ts';
export { usesEsp } from './vxlan/ends.ts';
export { wireguardNamespaceNames } from './wireguard/underlay.ts';
