/**
 * Redirects queries from 127.0.0.11 port 53 to the DNS server, which listens at other ports of that address. So the
 * container can run a name server of its own at port 53. The rules are in the nft table `skein-dns` of the container's
 * namespace. A restarted daemon reads the ports from them and uses the same ones, so that connections known to conntrack
 * keep working.
 *
 * While no name server runs, the kernel would refuse queries, and lookups would fail at once. Two further rules drop these
 * refusals. Clients then send their query again, until the next one answers.
 */
import type { NetworkNamespace, NftObject, NftStatement } from '@skein/netlink';
import { ManagedTable, type TableShape } from '../nftables/index.ts';
import { header, priority, TableBuilder } from '../nftables/statements.ts';

const table = { family: 'ip', name: 'skein-dns' } as const;
const builder = new TableBuilder(table.family, table.name);
const chain = 'output';
const silentChain = 'silence';
/** NF_IP_PRI_NAT_DST, linux/netfilter_ipv4.h. */
const destinationNatPriority = -100;

/** Where queries are sent, and where the server listens. */
export interface Redirection {
  readonly address: string;
  readonly port: number;
  readonly server: ServerPorts;
}

export interface ServerPorts {
  readonly udp: number;
  readonly tcp: number;
}

const shape: TableShape<Redirection> = {
  table,
  objects: ({ address, port, server }) => [
    builder.chain('output', 'nat', destinationNatPriority, chain),
    redirectRule('udp', address, port, server.udp),
    redirectRule('tcp', address, port, server.tcp),
    builder.chain('output', 'filter', priority.filter, silentChain),
    // The answer to a datagram for a closed port.
    dropRule(address, header('icmp', 'type', 'destination-unreachable')),
    // The answer to a SYN for a closed port has the sequence number 0 (RFC 9293, 3.10.7.1). Other resets pass.
    dropRule(
      address,
      header('tcp', 'sport', server.tcp),
      { match: { op: '==', left: { '&': [{ payload: { protocol: 'tcp', field: 'flags' } }, 'rst'] }, right: 'rst' } },
      header('tcp', 'sequence', 0),
    ),
  ],
};

/** Opens the rules of a container's namespace. Changes nothing before `apply`. */
export function openRedirect(namespace: NetworkNamespace): ManagedTable<Redirection> {
  return ManagedTable.open(namespace, shape);
}

/** @returns the ports in the rules of an earlier daemon, or undefined if there are none. */
export function redirectedPorts(rules: readonly NftObject[]): ServerPorts | undefined {
  const found = new Map<string, number>();
  for (const object of rules) {
    const [, protocol, port] = ('rule' in object && /^(udp|tcp) to (\d+)$/.exec(object.rule.comment ?? '')) || [];
    if (protocol !== undefined) found.set(protocol, Number(port));
  }
  const [udp, tcp] = [found.get('udp'), found.get('tcp')];
  return udp === undefined || tcp === undefined ? undefined : { udp, tcp };
}

function dropRule(address: string, ...conditions: NftStatement[]): NftObject {
  const expr = [header('ip', 'saddr', address), ...conditions, { drop: null }];
  return { rule: { family: table.family, table: table.name, chain: silentChain, expr } };
}

function redirectRule(protocol: 'udp' | 'tcp', address: string, from: number, to: number): NftObject {
  const asked = [header('ip', 'daddr', address), header(protocol, 'dport', from)];
  return builder.rule(chain, `${protocol} to ${to}`, ...asked, { dnat: { addr: address, port: to } });
}
