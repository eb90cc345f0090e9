/**
 * discovery: DNS for the containers of this host.
 *
 * It owns gossip's `endpoint_table`, and the name server: a process of its own, which answers at 127.0.0.11 in each container
 * (docs/adr/0004-dns-in-the-container.md). The daemon publishes the endpoints of this host, learns those of others, and tells the
 * name server. Names on the container's networks are answered from this table; all others are forwarded. In each container's
 * namespace there are two sockets, and a BPF program on `lo` or the nft table `skein-dns`.
 * Links, addresses and namespaces belong to `links/`.
 */
export { createDiscovery } from './discovery.ts';
export {
  formatResolvConf,
  type HostsFile,
  hostsFile,
  hostsLines,
  parseResolvConf,
  type ResolvConf,
  resolvConf,
  resolverAddress,
} from './files.ts';
export { type IdleState, idleStateIn, isKeeperName } from './kept-records.ts';
export { NameServerLink } from './name-server/link.ts';
export { decodeRecord, endpointTable } from './records.ts';
export type * from './types.ts';
