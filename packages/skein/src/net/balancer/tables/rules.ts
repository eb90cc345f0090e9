/**
 * Builds nft rules in the JSON of libnftables, exactly as the kernel lists them, so that they can be compared. Pure.
 */

import { createHash } from 'node:crypto';
import { type NftChain, type NftExpression, type NftObject, type NftStatement, Prefix } from '@skein/netlink';
import { bridgeGroup } from '../../local/index.ts';
import { connection, equals, link, match, payload } from '../../nftables/statements.ts';
import { type PortRange, portsIn } from '../ports/port-ranges.ts';
import { isBuckets } from '../services/steering.ts';
import type { PortProtocol } from '../types.ts';
import type { TableName } from './dispatch.ts';

/** NF_IP_PRI_*, linux/netfilter_ipv4.h */
export const priority = { raw: -300, mangle: -150, destinationNat: -100, filter: 0, sourceNat: 100 } as const;

/** Builds the part of a table that does not depend on services. */
export class BaseBuilder {
  readonly objects: NftObject[] = [];
  readonly #table: TableName;

  constructor(table: TableName) {
    this.#table = table;
  }

  /** Adds a chain at a hook, with its rules. */
  chain(
    name: string,
    at: Required<Pick<NftChain, 'type' | 'hook' | 'prio'>> & Pick<NftChain, 'dev'>,
    ...rules: readonly (readonly NftStatement[])[]
  ): this {
    const named = { family: this.#table.family, table: this.#table.name };
    this.objects.push({ chain: { ...named, name, ...at, policy: 'accept' } });
    for (const expr of rules) this.objects.push({ rule: { ...named, chain: name, expr } });
    return this;
  }

  /** Adds a map from keys to chains. */
  dispatch(name: string, type: string | readonly string[]): this {
    this.objects.push({ map: { family: this.#table.family, table: this.#table.name, name, type, map: 'verdict' } });
    return this;
  }
}

/** The family of a table, which is also the name of the packet's header. */
export type AddressFamily = 'ip' | 'ip6';
export const addressType = { ip: 'ipv4_addr', ip6: 'ipv6_addr' } as const;
const icmpType = { ip: 'icmp', ip6: 'icmpv6' } as const;

/** @param text an address or subnet. */
const familyOfText = (text: string): AddressFamily => (text.includes(':') ? 'ip6' : 'ip');
export const incoming = (name: string): NftStatement => link('iifname', name);
export const incomingOther = (name: string): NftStatement => link('iifname', name, '!=');
/** Compares the index, which is cheaper than the name. That of `lo` is the same in all namespaces. */
export const notFromLoopback = match('!=', { meta: { key: 'iif' } }, 'lo');
export const notToLoopback = match('!=', { meta: { key: 'oif' } }, 'lo');
export const outgoing = (name: string): NftStatement => link('oifname', name);
export const toAddress = (address: string): NftStatement => equals(payload(familyOfText(address), 'daddr'), address);
const loopback = { prefix: { addr: '127.0.0.0', len: 8 } };
export const toLoopback = equals(payload('ip', 'daddr'), loopback);
export const fromLoopback = equals(payload('ip', 'saddr'), loopback);
export const toThisHost = equals({ fib: { result: 'type', flags: ['daddr'] } }, 'local');
/** Linux accepts packets for a local address on any link. Only in prerouting. */
export const toOtherLink = match('!=', { fib: { result: 'type', flags: ['daddr', 'iif'] } }, 'local');
export const notFromContainer = match('!=', { meta: { key: 'iifgroup' } }, bridgeGroup);
/** Reads a statement of `toAddress`. */
export function addressOfStatement(statement: NftStatement): string | undefined {
  const { left, right } = (statement.match ?? {}) as { left?: { payload?: { field?: string } }; right?: unknown };
  return left?.payload?.field === 'daddr' && typeof right === 'string' ? right : undefined;
}
const ofSubnet = (field: 'saddr' | 'daddr', subnet: string, op: '==' | '!='): NftStatement => {
  const { network, length } = Prefix.parse(subnet);
  return match(op, payload(familyOfText(network), field), { prefix: { addr: network, len: length } });
};
/** @param subnet in CIDR notation. */
export const fromSubnet = (subnet: string, op: '==' | '!=' = '=='): NftStatement => ofSubnet('saddr', subnet, op);
export const toSubnet = (subnet: string): NftStatement => ofSubnet('daddr', subnet, '==');
/** @returns the subnet that a statement matches, in CIDR notation. */
export function subnetOfStatement(statement: NftStatement): string | undefined {
  const { prefix } =
    (statement.match as { right?: { prefix?: { addr: string; len: number } } } | undefined)?.right ?? {};
  return prefix && `${prefix.addr}/${prefix.len}`;
}
export const isTranslated = connection('status', 'dnat');
/**
 * Excludes ::1 and link-local clients (RFC 4291), which cannot be reached from another link. Their packets are not
 * forwarded, so they arrive at the relay (ports/ipv6-relay.ts).
 */
export const beyondLink: readonly NftStatement[] = [
  fromSubnet('fe80::/10', '!='),
  match('!=', payload('ip6', 'daddr'), '::1'),
];
export const isControl = (family: AddressFamily): NftStatement =>
  equals({ meta: { key: 'l4proto' } }, family === 'ip' ? 'icmp' : 'ipv6-icmp');
export const isNew = connection('state', 'new');
export const transport = (protocol: PortProtocol | readonly PortProtocol[]): NftStatement =>
  equals({ meta: { key: 'l4proto' } }, typeof protocol === 'string' ? protocol : { set: protocol });
export const toPorts = ({ protocol, first, last }: PortRange): NftStatement =>
  equals(payload(protocol, 'dport'), first === last ? first : { range: [first, last] });

/** Maps for published ports have protocol and port as their key: its type, the key of a packet, and a value. */
export const portKeyType = ['inet_proto', 'inet_service'] as const;
const packetPort: NftExpression = { concat: [{ meta: { key: 'l4proto' } }, payload('th', 'dport')] };
export const portElements = (range: PortRange): NftExpression[] =>
  portsIn(range).map((port) => ({ concat: [range.protocol, port] }));

/** Jumps to the chain for the packet's destination address. */
export const dispatchByAddress = (map: string, family: AddressFamily = 'ip'): NftStatement => ({
  vmap: { key: payload(family, 'daddr'), data: `@${map}` },
});
/** Jumps to the chain for the packet's protocol and destination port. */
export const dispatchByPort = (map: string): NftStatement => ({ vmap: { key: packetPort, data: `@${map}` } });

/** Disables connection tracking for the packet. Only in chains of priority raw. */
export const notTracked: NftStatement = { notrack: null };
/**
 * Whether a socket exists for the packet's addresses and ports, which means that they were not translated. The value
 * does not matter: the key `transparent` works for sockets in all states, and matches nothing if there is no socket.
 */
export const hasSocket = equals({ socket: { key: 'transparent' } }, 0);
export const sourceTranslation = (address: string): NftStatement => ({ snat: { addr: address } });
/** DNAT to an address. */
export const translateTo = (address: string): NftStatement[] => [{ dnat: { addr: address } }];

/**
 * Translates a range of ports to the ports `shift` higher.
 * @param address undefined means the address of the link at which the packet arrived.
 */
export function translatePorts(range: PortRange, shift: number, address: string | undefined): NftStatement[] {
  const { protocol, first, last } = range;
  const to = (port: NftExpression): NftStatement =>
    address === undefined ? { redirect: { port } } : { dnat: { addr: address, port } };
  if (first === last) return [transport(protocol), to(first + shift)];
  if (shift === 0) return address === undefined ? [{ redirect: null }] : translateTo(address);
  const set = portsIn(range).map((port) => [port, port + shift]);
  // nft wants a match of the protocol first, and would not list a plain one.
  return [toPorts(range), to({ map: { key: payload(protocol, 'dport'), data: { set } } })];
}

/** Reads a statement of `translatePorts` that has an address. */
export function portTranslationOf(
  { dnat }: NftStatement,
  { first }: PortRange,
): { address: string; shift: number } | undefined {
  type Ports = number | { map?: { data?: { set?: [number, number][] } } };
  const { addr, port = first } = (dnat ?? {}) as { addr?: unknown; port?: Ports };
  const [from, to] = (typeof port === 'number' ? [first, port] : port.map?.data?.set?.[0]) ?? [];
  return typeof addr === 'string' && from !== undefined && to !== undefined
    ? { address: addr, shift: to - from }
    : undefined;
}

/**
 * Refuses the packet: with a reset for TCP, otherwise with an ICMP error. Only in filter chains. In a nat chain, the
 * kernel would drop the reset, because the connection has no translation yet.
 */
export const refuse = (family: AddressFamily): readonly (readonly NftStatement[])[] => [
  [{ reject: { type: 'tcp reset' } }],
  [{ reject: { type: icmpType[family], expr: 'port-unreachable' } }],
];

/** @returns a number derived from the container ID, with which its round robin starts. */
export const roundRobinOffset = (id: string): number => createHash('sha256').update(id).digest().readUInt32BE();

/** Without a seed, the kernel draws one, and each entrance would choose differently. */
const stickySeed = 0x534b;

/**
 * Distributes new flows round robin. The start depends on `offset`, because otherwise the first flows of all clients
 * would go to the same task.
 * @param addresses at least one. Buckets are chosen by the client's address instead.
 */
export function balance(addresses: readonly string[], offset: number): readonly (readonly NftStatement[])[] {
  const [only] = addresses;
  if (only !== undefined && addresses.length === 1) return [translateTo(only)];
  if (only !== undefined && isBuckets(addresses)) {
    const jhash = { mod: addresses.length, seed: stickySeed, expr: payload(familyOfText(only), 'saddr') };
    const set = addresses.map((address, bucket) => [bucket, address]);
    return [[{ dnat: { addr: { map: { key: { jhash }, data: { set } } } } }]];
  }
  const start = offset % addresses.length;
  const set = [...addresses.slice(start), ...addresses.slice(0, start)].map((address, index) => [index, address]);
  const numgen = { mode: 'inc', mod: addresses.length, offset: 0 };
  return [[{ dnat: { addr: { map: { key: { numgen }, data: { set } } } } }]];
}
