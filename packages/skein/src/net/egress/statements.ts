/** Statements of the host's table, written as the kernel lists them. */
import type { NftExpression, NftStatement } from '@skein/netlink';
import type { PortRange } from '../../base/policy/index.ts';
import { header, match, payload } from '../nftables/statements.ts';

export const tableName = 'skein-egress';

export const transport = (name: NftExpression, op = '=='): NftStatement =>
  match(op, { meta: { key: 'l4proto' } }, name);
export const portRange = ({ protocol, first, last }: PortRange): NftStatement =>
  header(protocol, 'dport', first === last ? first : { range: [first, last] });
export const isPing = (family: 'ip' | 'ip6'): NftStatement =>
  header(family === 'ip' ? 'icmp' : 'icmpv6', 'type', 'echo-request');
export const isOpening = match('!', payload('tcp', 'flags'), ['rst', 'ack']);
