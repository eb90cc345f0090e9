/** Containers that have no free local port for a connection. */

import type { FailedConnections } from '../model/connection-facts.ts';
import { failuresOf } from './failing.ts';
import { renewCommand } from './remedies.ts';

/** The default of net.ipv4.ip_local_port_range. */
const usualPorts = { first: 32_768, last: 60_999 } as const;

/** @returns undefined unless most of the connections failed for lack of a local port. */
export function portShortageOf(failed: FailedConnections): { because: string; remedy: string } | undefined {
  const { localPorts, portless, service, name, address, port } = failed;
  if (localPorts === undefined || portless * 2 < failuresOf(failed)) return undefined;
  const { first, last, open, waiting } = localPorts;
  const size = last - first + 1;
  const because =
    `none of its ${size} local ports (${first} to ${last}) is free for ${address}:${port}; ` +
    `it has ${open} open sockets, and ${waiting} in TIME_WAIT`;
  const set = (setting: string): string =>
    service === ''
      ? `create ${name} again with --sysctl '${setting}'`
      : `docker service update --sysctl-add '${setting}' ${service}`;
  if (size <= usualPorts.last - usualPorts.first)
    return { because, remedy: set(`net.ipv4.ip_local_port_range=${usualPorts.first} ${usualPorts.last}`) };
  if (waiting > open) return { because, remedy: set('net.ipv4.tcp_tw_reuse=1') };
  return { because, remedy: `make the program close its connections; until then: ${renewCommand(failed)}` };
}
