import { isIP } from 'node:net';
import { addressFromBigInt, addressToBigInt } from '@skein/netlink/ip';

/** As node:net names them. */
export type Family = 'IPv4' | 'IPv6';

/**
 * An address as a 128-bit number. IPv4 addresses are mapped to ::ffff:0:0/96 (RFC 4291 section 2.5.5.2), so that both
 * families share the arithmetic and no two addresses share a number.
 */
export type Address = bigint;

const mappedPrefix = 0xffffn;
const ipv4Bits = 32;
const ipv6Bits = 128;

/** A subnet of either family. */
export interface Subnet {
  /** The network's own address. */
  readonly base: Address;
  /** 0 to 32 in IPv4, 0 to 128 in IPv6. */
  readonly prefix: number;
}

/** @returns the address, undefined if the text is malformed. */
export function parseAddress(text: string): Address | undefined {
  const version = isIP(text);
  if (version === 0 || text.includes('%')) return undefined;
  const value = addressToBigInt(text);
  if (version === 4) return (mappedPrefix << BigInt(ipv4Bits)) | value;
  // The form `::10.0.0.1` is obsolete (RFC 4291 section 2.5.5.1).
  return value > 0xffffn && value <= 0xffffffffn ? undefined : value;
}

/** @returns the IPv4 address in `::ffff:10.0.0.1`, as sockets for both families report it. Other texts stay. */
export const unmapped = (address: string): string => address.replace(/^::ffff:(?=\d+\.)/, '');

export function familyOf(address: Address): Family {
  return address >> BigInt(ipv4Bits) === mappedPrefix ? 'IPv4' : 'IPv6';
}

export function formatAddress(address: Address): string {
  if (familyOf(address) === 'IPv6') return addressFromBigInt(address, 'ipv6');
  return addressFromBigInt(BigInt.asUintN(ipv4Bits, address), 'ipv4');
}

/**
 * @returns the subnet of `a.b.c.d/n` or `a:b::/n`, undefined if malformed. Host bits are dropped, as Go's ParseCIDR
 * does.
 */
export function parseSubnet(text: string): Subnet | undefined {
  const match = /^([0-9a-fA-F.:]+)\/(\d{1,3})$/.exec(text);
  const address = parseAddress(match?.[1] ?? '');
  const prefix = Number(match?.[2]);
  if (address === undefined || prefix > bitsOf(address)) return undefined;
  return subnetAt(address, prefix);
}

/** Like `parseSubnet`, but a single address counts as a subnet, too. */
export function parseAddressOrSubnet(text: string): Subnet | undefined {
  const address = parseAddress(text);
  return address === undefined ? parseSubnet(text) : subnetAt(address, bitsOf(address));
}

/** @returns whether two addresses or subnets have an address in common. Malformed ones and different families do not. */
export function overlapsText(one: string, other: string): boolean {
  const [a, b] = [parseAddressOrSubnet(one), parseAddressOrSubnet(other)];
  return a !== undefined && b !== undefined && familyOf(a.base) === familyOf(b.base) && overlaps(a, b);
}

function bitsOf(address: Address): number {
  return familyOf(address) === 'IPv4' ? ipv4Bits : ipv6Bits;
}

/** @returns the subnet of length `prefix` that contains an address. */
export function subnetAt(address: Address, prefix: number): Subnet {
  const hostBits = BigInt(bitsOf(address) - prefix);
  return { base: (address >> hostBits) << hostBits, prefix };
}

export function formatSubnet({ base, prefix }: Subnet): string {
  return `${formatAddress(base)}/${prefix}`;
}

/** @returns the last address: the broadcast address in IPv4. */
export function lastAddress({ base, prefix }: Subnet): Address {
  return base + (1n << BigInt(bitsOf(base) - prefix)) - 1n;
}

export function contains(subnet: Subnet, address: Address): boolean {
  return address >= subnet.base && address <= lastAddress(subnet);
}

export function overlaps(a: Subnet, b: Subnet): boolean {
  return a.base <= lastAddress(b) && b.base <= lastAddress(a);
}

/** Math.max and Math.min do not accept bigints. */
export function later(a: Address, b: Address): Address {
  if (a > b) return a;
  return b;
}

export function earlier(a: Address, b: Address): Address {
  if (a < b) return a;
  return b;
}
