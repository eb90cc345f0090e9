/** Reviews the open TCP connections of a container after a change of rules. The programs judge only opening packets. */
import { listListeners, type NetworkNamespace, TcpConnections } from '@skein/netlink';
import { unmapped } from '../../../base/network/subnet.ts';
import { decide, type Member, type RuleSet, type Verdict } from '../../../base/policy/index.ts';
import type { VerdictCount } from './types.ts';

export interface ReviewedEndpoint {
  readonly networkId: string;
  readonly member: Member;
  /** Plain addresses on that network. */
  readonly addresses: readonly string[];
  /** The network's members by plain address. */
  readonly members: ReadonlyMap<string, Member>;
}

/**
 * Closes the connections that the rules forbid. A socket does not tell who opened it, so a listener on its port marks the
 * server's end. The other end gets the server's reset, or is closed here if the programs would drop that reset.
 * @returns the forbidden and the audited connections that the container has accepted.
 * @throws NetlinkError if the kernel cannot list or close connections.
 */
export function reviewConnections(
  container: NetworkNamespace,
  rules: RuleSet,
  { networkId, member: own, addresses, members }: ReviewedEndpoint,
): VerdictCount[] {
  using connections = TcpConnections.open(container);
  const open = connections.list().filter(({ source }) => addresses.includes(unmapped(source)));
  if (open.length === 0) return [];
  const listening = new Set(listListeners(container, 'tcp').map(({ port }) => port));
  const verdictOf = (client: Member, server: Member, port: number): Verdict =>
    decide(rules, { networkId, client, server, protocol: 'tcp', port }).verdict;
  const counts: VerdictCount[] = [];
  for (const connection of open) {
    const { sourcePort: port, destination, destinationPort } = connection;
    const other = members.get(unmapped(destination));
    const verdict = other && verdictOf(other, own, port);
    if (other === undefined || verdict === undefined || verdict === 'allow') continue;
    const isServer = listening.has(port);
    if (isServer) counts.push({ networkId, client: other, server: own, protocol: 'tcp', port, verdict, count: 1 });
    if (verdict === 'deny' && (isServer || verdictOf(own, other, destinationPort) === 'deny'))
      connections.end(connection);
  }
  return counts;
}
