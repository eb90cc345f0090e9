/** Probes the published ports of another node, as a client outside would reach them. */
import { isIPv4 } from 'node:net';
import { hasCode, type NetworkNamespace } from '@skein/netlink';
import type { HostFacts } from '../model/facts.ts';
import { probe } from './probes.ts';

/** Ports of each service, so that a large range does not crowd out other services. */
const maximumPorts = { each: 8, total: 512 } as const;

/**
 * Each node probes the next one in the order of addresses, so each is probed once.
 * @param published `tcp-80` → service.
 * @param others addresses of the other nodes that run Skein.
 */
export async function silentPortsOf(
  host: NetworkNamespace,
  own: string,
  others: readonly string[],
  published: ReadonlyMap<string, string>,
): Promise<NonNullable<HostFacts['silentPorts']>> {
  const sorted = others.filter((each) => isIPv4(each)).sort();
  const address = sorted.find((each) => each > own) ?? sorted[0];
  if (address === undefined || !isIPv4(own)) return [];
  const tcp = [...published].filter(([key]) => key.startsWith('tcp-'));
  let silent = [...Map.groupBy(tcp, ([, service]) => service).values()]
    .flatMap((ports) => ports.slice(0, maximumPorts.each))
    .slice(0, maximumPorts.total)
    .map(([key, service]) => ({ address, service, port: Number(key.slice('tcp-'.length)) }));
  try {
    // An ACK is not counted as a connection. A SYN is, but it also passes firewalls that track connections.
    for (const kind of ['ack', 'syn'] as const) {
      const groups = silent.map(({ port }) => ({ destinations: [address], size: 0, port, kind }));
      const answered = await probe(host, own, groups);
      silent = silent.filter((_, index) => !answered[index]);
    }
    return silent;
  } catch (error) {
    // The host does not have the address at which it advertises itself: it is behind NAT, or uses WireGuard.
    if (hasCode(error, 'EADDRNOTAVAIL')) return [];
    throw error;
  }
}
