/**
 * fast-path: BPF programs that carry TCP and UDP between containers past the bridge and the VXLAN device.
 *
 * It owns the programs (fast-path.bpf.c), their maps, each network's gate, and what is attached to ports, gates and the
 * underlay's link. The maps have the same content as the forwarding and neighbour rows. Everything works without it, but
 * more slowly.
 */
export { type FastPathMode, openFastPath } from './fast-path.ts';
export { fastPathPeer, openPortMaps, openUnderlayMaps } from './inspect.ts';
export { planEndpoints, planPeers, takesFastPath, usesLargeSegments } from './plan.ts';
export { redirectingPrograms } from './programs.ts';
export { addressKey, peerValue } from './records.ts';
export type * from './types.ts';
export { defaultLargestSegment } from './underlay-link.ts';
