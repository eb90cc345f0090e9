/** Statements that both tables need, written as the kernel lists them. */
import type { NftExpression, NftStatement } from '@skein/netlink';
import type { PortRange } from '../../base/policy/index.ts';
import { header } from '../nftables/statements.ts';

export const tableName = 'skein-egress';

export const equals = (left: NftExpression, right: NftExpression, op = '=='): NftStatement => ({
  match: { op, left, right },
});
export const transport = (name: NftExpression, op = '=='): NftStatement =>
  equals({ meta: { key: 'l4proto' } }, name, op);
export const portRange = (end: 'sport' | 'dport', { protocol, first, last }: PortRange): NftStatement =>
  header(protocol, end, first === last ? first : { range: [first, last] });
export const isPing = (family: 'ip' | 'ip6'): NftStatement =>
  header(family === 'ip' ? 'icmp' : 'icmpv6', 'type', 'echo-request');
export const isDiscovery = header('icmpv6', 'type', { set: ['nd-neighbor-solicit', 'nd-neighbor-advert'] });
export const isOpening = equals({ payload: { protocol: 'tcp', field: 'flags' } }, ['rst', 'ack'], '!');
