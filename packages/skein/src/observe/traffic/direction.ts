/** Tells clients from servers. */
import type { Way } from './history.ts';
import type { Loss } from './kernel/records.ts';

/** Linux gives clients ports from here on (net.ipv4.ip_local_port_range). */
const firstClientPort = 32_768;

/**
 * @param between the ways from the socket's container to its peer. Each knows only two of the server's ports.
 * @returns whether the socket that has lost packets is the client.
 */
export function isClient({ connecting, port }: Pick<Loss, 'connecting' | 'port'>, between: readonly Way[]): boolean {
  if (connecting) return true;
  const toServer = between.filter((way) => way.toServer);
  // Usually, only one side opens connections.
  if (between.length > 0 && [0, between.length].includes(toServer.length)) return toServer.length > 0;
  return port < firstClientPort || toServer.some(({ ports }) => ports.includes(port));
}
