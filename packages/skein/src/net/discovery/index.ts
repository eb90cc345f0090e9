/**
 * discovery: DNS for the containers of this host.
 *
 * It owns the DNS server at 127.0.0.11 in each container, and gossip's `endpoint_table`. It publishes the endpoints of
 * this host and learns those of others. Names on the container's networks are answered from this table; all others are
 * forwarded. In each container's namespace it has two sockets, and a BPF program on `lo` or the nft table `skein-dns`.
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
export { isKeeperName } from './kept-records.ts';
export { decodeRecord, endpointTable } from './records.ts';
export type * from './types.ts';
