/** cluster: this host's membership in the swarm's gossip, with its keys and the changes of the data path. */

export { ClusterNetwork, defaultDataPathPort } from './cluster-network.ts';
export type { ClusterView, GossipReport, PeerInfo } from './cluster-view.ts';
export type { DataPathSettings } from './data-path.ts';
export type { GossipAnnouncement, GossipPlace, PlaceStore } from './gossip.ts';
