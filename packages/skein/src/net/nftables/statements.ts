/** Statements and objects of nft tables, written as the kernel lists them. Pure functions. */
import { type NftExpression, type NftFamily, type NftObject, type NftStatement, Prefix } from '@skein/netlink';
import { exactLink } from './index.ts';

export type TableFamily = 'ip' | 'ip6';
type Hook = 'prerouting' | 'input' | 'forward' | 'output' | 'postrouting';

/** NF_IP_PRI_RAW, …FILTER and …NAT_SRC, linux/netfilter_ipv4.h. */
export const priority = { raw: -300, filter: 0, sourceNat: 100 } as const;

export const match = (op: string, left: NftExpression, right: NftExpression): NftStatement => ({
  match: { op, left, right },
});

export const equals = (left: NftExpression, right: NftExpression): NftStatement => match('==', left, right);
export const payload = (protocol: string, field: string): NftExpression => ({ payload: { protocol, field } });

/** Matches the name or device group of the link that a packet comes from (`iif…`) or goes to (`oif…`). */
export const link = (
  key: 'iifname' | 'oifname' | 'iifgroup' | 'oifgroup',
  value: string | number,
  op: '==' | '!=' = '==',
): NftStatement => match(op, { meta: { key } }, typeof value === 'string' ? exactLink(value) : value);
export const connection = (key: 'state' | 'status', right: string | string[]): NftStatement =>
  match('in', { ct: { key } }, right);
export const header = (protocol: string, field: string, right: NftExpression): NftStatement =>
  equals(payload(protocol, field), right);
/** @param subnet in CIDR notation. */
export function within(family: TableFamily, field: 'saddr' | 'daddr', subnet: string): NftStatement {
  const { network: addr, length: len } = Prefix.parse(subnet);
  return header(family, field, { prefix: { addr, len } });
}
export const isDiscovery = header('icmpv6', 'type', { set: ['nd-neighbor-solicit', 'nd-neighbor-advert'] });
/** The host has no route back to the source address over the link that the packet came from. */
export const hasNoWayBack = match('==', { fib: { result: 'oif', flags: ['saddr', 'iif'] } }, false);

export const accept: NftStatement = { accept: null };
export const drop: NftStatement = { drop: null };
export const masquerade: NftStatement = { masquerade: null };
/** Gives packets this source address, or that of the outgoing link. */
export const translateSource = (address: string | undefined): NftStatement =>
  address === undefined ? masquerade : { snat: { addr: address } };
/** Drops the packet and tells the sender that it is not allowed. */
export const refuse = (family: TableFamily): NftStatement => ({
  reject: { type: family === 'ip' ? 'icmp' : 'icmpv6', expr: 'admin-prohibited' },
});

/** Builds the objects of one table. */
export class TableBuilder {
  readonly #named: { readonly family: NftFamily; readonly table: string };

  constructor(family: NftFamily, table: string) {
    this.#named = { family, table };
  }

  /** @returns a chain at a hook. Its name is the hook's by default. */
  chain(hook: Hook, type: 'nat' | 'filter', prio: number, name: string = hook): NftObject {
    return { chain: { ...this.#named, name, type, hook, prio, policy: 'accept' } };
  }

  /** @returns a chain that rules jump to. */
  target(name: string): NftObject {
    return { chain: { ...this.#named, name } };
  }

  rule(chain: string, comment: string, ...expr: NftStatement[]): NftObject {
    return { rule: { ...this.#named, chain, comment, expr } };
  }
}
