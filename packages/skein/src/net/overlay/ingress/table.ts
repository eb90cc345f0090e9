/**
 * The nft table `skein-ingress` in the ingress network's namespace. It lets a task only answer there. Otherwise tasks that
 * share no network would reach each other, also at ports that are published only on 127.0.0.1. Pure.
 */
import type { NftCommand, NftExpression, NftObject, NftStatement } from '@skein/netlink';
import type { TableShape } from '../../nftables/index.ts';
import { accept, drop, equals, header, match, payload } from '../../nftables/statements.ts';

const table = { family: 'bridge', name: 'skein-ingress' } as const;
const named = { family: table.family, table: table.name } as const;
/** NF_BR_PRI_FILTER_BRIDGED, linux/netfilter_bridge.h. */
const priority = -200;
/** The set `asked` has an element for each task, entrance and port. It outlasts an entrance's idle flows, which end after 3 minutes. */
const asked = { type: ['ether_addr', 'ether_addr', 'inet_service'], timeout: 600, size: 2 ** 20 } as const;

const isTask = (key: 'iifname' | 'oifname'): NftStatement => equals({ meta: { key } }, '@tasks');
const isDatagram = equals({ meta: { key: 'l4proto' } }, { set: ['udp', 'sctp'] });
const way = (task: 'saddr' | 'daddr'): NftExpression => ({
  concat: [
    payload('ether', task),
    payload('ether', task === 'saddr' ? 'daddr' : 'saddr'),
    payload('th', task === 'saddr' ? 'sport' : 'dport'),
  ],
});
const remember = (elem: NftExpression): NftStatement => ({ set: { op: 'update', elem, set: '@asked' } });
const icmpAnswers = ['echo-reply', 'destination-unreachable', 'time-exceeded', 'parameter-problem'];
const icmpv6Answers = ['destination-unreachable', 'packet-too-big', 'time-exceeded', 'parameter-problem', 'echo-reply'];

function chain(name: 'prerouting' | 'postrouting' | 'answers', ...rules: NftStatement[][]): NftObject[] {
  const hook = name !== 'answers' && ({ type: 'filter', hook: name, prio: priority, policy: 'accept' } as const);
  return [{ chain: { ...named, name, ...hook } }, ...rules.map((expr) => ({ rule: { ...named, chain: name, expr } }))];
}

const elementsOf = (ports: ReadonlySet<string>): Extract<NftObject, { element: unknown }>[] =>
  ports.size === 0 ? [] : [{ element: { ...named, name: 'tasks', elem: [...ports] } }];

/** The content is the names of the tasks' ports. */
export const ingressTable: TableShape<readonly string[]> = {
  table,
  objects: (ports) => [
    { set: { ...named, name: 'tasks', type: 'ifname' } },
    { set: { ...named, name: 'asked', flags: ['timeout'], ...asked } },
    ...elementsOf(new Set(ports)),
    ...chain(
      'answers',
      [match('in', payload('tcp', 'flags'), ['rst', 'ack']), accept],
      // Only an entrance can be the first to send a datagram, so a task never gets to another task.
      [isDatagram, equals(way('saddr'), '@asked'), remember(way('saddr')), accept],
      [header('ether', 'type', 'arp'), accept],
      // Later fragments have no ports, and are of no use without the first one.
      [match('!=', { '&': [payload('ip', 'frag-off'), 0x1fff] }, 0), accept],
      [match('!=', { exthdr: { name: 'frag', field: 'frag-off' } }, 0), accept],
      [header('icmp', 'type', { set: icmpAnswers }), accept],
      [header('icmpv6', 'type', { set: [...icmpv6Answers, 'nd-neighbor-solicit', 'nd-neighbor-advert'] }), accept],
      [drop],
    ),
    ...chain('prerouting', [isTask('iifname'), { goto: { target: 'answers' } }]),
    ...chain('postrouting', [isDatagram, isTask('oifname'), remember(way('daddr'))]),
  ],
  // Replacing the table would forget who has asked.
  difference(before, after) {
    const [had, has] = [new Set(before), new Set(after)];
    return [
      ...elementsOf(has.difference(had)).map((add): NftCommand => ({ add })),
      ...elementsOf(had.difference(has)).map((element): NftCommand => ({ delete: element })),
    ];
  },
};
