/** Sockets whose task is gone: connections end, and datagram sockets get another task. */
import { type NetworkNamespace, reconnectDatagrams, TcpConnections, UdpConnections } from '@skein/netlink';
import { addressValue, type BalancedConnection } from './records.ts';

/** Cookie of a socket → its connection. The socket may have a different one by now. */
type Balanced = ReadonlyMap<bigint, BalancedConnection>;

export const hexOf = (address: string): string => addressValue(address).toString('hex');

/** Ends TCP connections. @returns their number. */
export function endConnections(namespace: NetworkNamespace, ending: Balanced): number {
  using connections = TcpConnections.open(namespace);
  const found = connections.list().filter(({ cookie, destination }) => ending.get(cookie)?.task === hexOf(destination));
  for (const connection of found) connections.end(connection);
  return found.length;
}

/**
 * Connects datagram sockets to their virtual IP again, which leads them to another task. Programs do not expect that a
 * datagram socket loses its peer.
 * @param revived virtual IPs, in hexadecimal. Sockets connected to them while they had no tasks get one.
 * @returns the number of sockets.
 */
export function moveDatagrams(
  namespace: NetworkNamespace,
  moving: Balanced,
  revived: ReadonlySet<string> = new Set(),
): number {
  using connections = UdpConnections.open(namespace);
  const found = connections.list().flatMap((connection) => {
    const { cookie, destination } = connection;
    const before = moving.get(cookie);
    if (before?.task === hexOf(destination))
      return [{ connection, address: inFamilyOf(destination, before.virtualIp) }];
    return revived.has(hexOf(destination)) ? [{ connection, address: destination }] : [];
  });
  if (found.length === 0) return 0;
  const wanted = found.map(({ connection: { inode, destinationPort: port }, address }) => ({ inode, address, port }));
  const missing = new Set(reconnectDatagrams(namespace, wanted).map(({ inode }) => inode));
  // These could not be moved, so their processes are told with an error.
  for (const { connection } of found) if (missing.has(connection.inode)) connections.end(connection);
  return found.length;
}

/** An IPv6 socket reaches IPv4 addresses in their mapped form. */
const inFamilyOf = (example: string, address: string): string =>
  example.includes(':') && !address.includes(':') ? `::ffff:${address}` : address;
