/** Reviews the flows that were open before a rule changed. The table sees only those that send, and counts only new ones. */
import { Conntrack, type ConntrackEntry, NetworkNamespace, RouteSocket, TcpConnections } from '@skein/netlink';
import { unmapped } from '../../base/network/subnet.ts';
import { decideEgress, type RuleSet } from '../../base/policy/index.ts';
import { plainAddresses } from '../links/index.ts';
import { kindOf } from './attempts.ts';
import type { EgressCount, EgressTask } from './types.ts';

/**
 * Closes the TCP connections that the rules forbid, and forgets all forbidden flows, so that their replies stop, too.
 * @returns the forbidden and the audited ones.
 */
export function reviewFlows(host: NetworkNamespace, rules: RuleSet, tasks: readonly EgressTask[]): EgressCount[] {
  using conntrack = Conntrack.open(host);
  using route = RouteSocket.open(host);
  const own = new Set(route.addresses.list().map(({ address }) => address));
  const bySource = Map.groupBy(conntrack.list(), ({ original }) => original.source);
  const counts: EgressCount[] = [];
  for (const { service, container } of tasks) {
    const flows = (container.gateway ? plainAddresses(container.gateway) : []).flatMap(
      (each) => bySource.get(each) ?? [],
    );
    if (flows.length === 0 || !NetworkNamespace.exists(container.networkNamespace)) continue;
    using namespace = NetworkNamespace.open(container.networkNamespace);
    using connections = TcpConnections.open(namespace);
    const sockets = new Map(connections.list().map((socket) => [keyOf(socket), socket]));
    for (const flow of flows) {
      const { destination: address, destinationPort } = flow.original;
      const attempt = { service, address, isHost: own.has(address), ...kindOf(flow.protocol, destinationPort) };
      const { verdict } = decideEgress(rules, attempt);
      if (verdict === 'allow') continue;
      const socket = attempt.protocol === 'tcp' ? sockets.get(keyOf(flow.original)) : undefined;
      // The host still tracks closed connections, also those of the task that had the address before.
      if (socket !== undefined || attempt.protocol !== 'tcp') counts.push({ ...attempt, verdict, count: 1 });
      if (verdict === 'audit') continue;
      if (socket !== undefined) connections.end(socket);
      conntrack.delete(flow);
    }
  }
  return counts;
}

const keyOf = ({ sourcePort, destination, destinationPort }: ConntrackEntry['original']): string =>
  `${sourcePort} ${unmapped(destination)} ${destinationPort}`;
