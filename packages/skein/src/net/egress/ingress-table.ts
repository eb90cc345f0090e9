/**
 * The table in the ingress network's namespace. It lets a task only answer there. Otherwise the task could connect to all
 * published ports, and the entrances of dockerd would forward its packets. Pure.
 */
import type { NftObject, NftStatement } from '@skein/netlink';
import type { PortRange } from '../../base/policy/index.ts';
import type { TableShape } from '../nftables/index.ts';
import { accept, drop, header, link } from '../nftables/statements.ts';
import { isOpening, isPing, portRange, tableName, transport } from './statements.ts';
import type { EgressTask } from './types.ts';

/** Name of a task's port on the bridge → its published ports. */
export type IngressRules = ReadonlyMap<string, EgressTask['meshPorts']>;

const table = { family: 'bridge', name: tableName } as const;
const named = { family: table.family, table: table.name } as const;
/** NF_BR_PRI_FILTER_BRIDGED, linux/netfilter_bridge.h. */
const priority = -200;
const datagrams = ['udp', 'sctp'] as const;
const rule = (chain: string, ...expr: NftStatement[]): NftObject => ({ rule: { ...named, chain, expr } });

function rangesOf(ports: EgressTask['meshPorts']): PortRange[] {
  return datagrams.flatMap((protocol) => {
    const numbers = new Set(ports.flatMap((port) => (port.protocol === protocol ? port.publishedPort : [])));
    const firsts = [...numbers].filter((number) => !numbers.has(number - 1));
    return firsts.map((first) => {
      let last = first;
      while (numbers.has(last + 1)) last += 1;
      return { protocol, first, last };
    });
  });
}

export const ingressShape: TableShape<IngressRules> = {
  table,
  objects: (ports) => [
    { chain: { ...named, name: 'prerouting', type: 'filter', hook: 'prerouting', prio: priority, policy: 'accept' } },
    { chain: { ...named, name: 'answers' } },
    ...[...ports].flatMap(([name, published]) => [
      ...rangesOf(published).map((range) =>
        rule('prerouting', link('iifname', name), portRange('sport', range), accept),
      ),
      rule('prerouting', link('iifname', name), { goto: { target: 'answers' } }),
    ]),
    rule('answers', isOpening, drop),
    // Later fragments have no ports, and pass.
    ...datagrams.map((protocol) => rule('answers', portRange('sport', { protocol, first: 0, last: 65_535 }), drop)),
    ...(['ip', 'ip6'] as const).map((family) => rule('answers', isPing(family), drop)),
    ...['tcp', 'udp', 'sctp', 'icmp', 'ipv6-icmp'].map((name) => rule('answers', transport(name), accept)),
    rule('answers', header('ether', 'type', 'arp'), accept),
    rule('answers', drop),
  ],
};
