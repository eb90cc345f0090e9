/** The TCP connections of a container that wait for a task, or lead to a dead one. */
import { type Connection, type NetworkNamespace, readSysctl, TcpConnections, type TcpEnds } from '@skein/netlink';

/** An IPv6 socket has IPv4 addresses in their mapped form. */
export const plain = (address: string): string => address.replace(/^::ffff:(?=\d+\.)/, '');

export const endsKey = ({ source, sourcePort, destination, destinationPort }: TcpEnds): string =>
  `${plain(source)} ${sourcePort} ${plain(destination)} ${destinationPort}`;

/** @returns the connections that the container's programs have, or are opening, to one of these addresses. */
export function connectionsTo(namespace: NetworkNamespace, addresses: Pick<ReadonlySet<string>, 'has'>): Connection[] {
  using connections = TcpConnections.open(namespace);
  return connections.list().filter(({ destination }) => addresses.has(plain(destination)));
}

/** Ends the connections to these addresses, and the `translated` ones. A program that only waits for an answer would hang. */
export function endConnections(
  namespace: NetworkNamespace,
  addresses: ReadonlySet<string>,
  translated: readonly TcpEnds[],
): void {
  const keys = new Set(translated.map(endsKey));
  using connections = TcpConnections.open(namespace);
  for (const connection of connections.list())
    if (addresses.has(plain(connection.destination)) || keys.has(endsKey(connection))) connections.end(connection);
}

/** @returns source ports that the kernel gives to no socket of the namespace, or undefined if too few are left. */
export function sparePorts(namespace: NetworkNamespace): [first: number, last: number] | undefined {
  const [low = 0, high = 0] = readSysctl(namespace, 'net.ipv4.ip_local_port_range').split(/\s+/).map(Number);
  const [below, above] = [low - 1024, 65_535 - high];
  if (Math.max(below, above) < 1000) return undefined;
  return below > above ? [1024, low - 1] : [high + 1, 65_535];
}
