/**
 * Rules that let a task's namespace remember which entrance a connection came from. Docker derives a MAC address from
 * the IP address (02:42 and its four bytes). So the last four bytes of the sender's MAC are the entrance's address on
 * the ingress network. They become the mark of the connection, and answers are sent to the MAC address in the mark.
 * This needs no state per entrance, and works at once for a new one.
 */
import { copiedMark, type NftExpression, type NftStatement, Prefix } from '@skein/netlink';
import { accept } from '../../nftables/statements.ts';
import type { ReturnPathSpec } from '../types.ts';
import type { DispatchTable } from './dispatch.ts';
import { BaseBuilder, isControl, isTranslated, outgoing, priority } from './rules.ts';

/** An Ethernet header starts with the MAC addresses of destination and sender. Offsets are in bits. */
const macBits = 48;
const addressBits = 32;
const bitsPerByte = 8;
const senderAddress = linkLayer(2 * macBits - addressBits, addressBits);
/**
 * A conntrack zone has 16 bits. It gets the last ones of the address, which are unique in subnets of up to 65,536
 * addresses.
 */
const zoneBits = 16;
const senderZone = linkLayer(2 * macBits - zoneBits, zoneBits);
const packetMark: NftExpression = { meta: { key: 'mark' } };
const connectionMark: NftExpression = { ct: { key: 'mark' } };

/** The common bits of all entrance marks in a subnet. */
export interface EntranceMarks {
  readonly mark: number;
  readonly mask: number;
}

/** @param subnet of the ingress network, in CIDR notation. */
export function entranceMarks(subnet: string): EntranceMarks {
  const { network, length } = Prefix.parse(subnet);
  const bytes = Buffer.from(network.split('.').map(Number));
  const mask = Buffer.alloc(bytes.length);
  mask.writeUInt32BE(length === 0 ? 0 : (2 ** addressBits - 2 ** (addressBits - length)) >>> 0);
  return { mark: copiedMark(bytes), mask: copiedMark(mask) };
}

/** Marks a packet with its entrance. A conntrack zone separates equal flows from different entrances. */
export const markPacket: readonly NftStatement[] = [
  { mangle: { key: packetMark, value: senderAddress } },
  { mangle: { key: { ct: { key: 'zone', dir: 'original' } }, value: senderZone } },
];
export const markConnection: NftStatement = { mangle: { key: connectionMark, value: packetMark } };
/** Marks an answer like its connection. The mark selects the route. */
export const markAnswer = (subnet: string): readonly NftStatement[] => [
  isMarked('==', connectionMark, entranceMarks(subnet)),
  { mangle: { key: packetMark, value: connectionMark } },
];

/** The source of ICMP errors whose sender has no usable address (RFC 7600). */
const dummyAddress = '192.0.0.8';

/**
 * @returns an entrance's IPv4 table with a chain that hides the senders of ICMP errors about clients. A router's address may be in
 * one of the task's subnets. The task would then not match the error to its connection, and never learn the path's MTU.
 */
export function withHiddenRouters(table: DispatchTable, ingressInterface: string): DispatchTable {
  const isMasqueraded: NftStatement = { match: { op: 'in', left: { ct: { key: 'status' } }, right: 'snat' } };
  const hide: NftStatement = { mangle: { key: { payload: { protocol: 'ip', field: 'saddr' } }, value: dummyAddress } };
  const { objects } = new BaseBuilder(table).chain(
    'errors',
    { type: 'filter', hook: 'postrouting', prio: priority.sourceNat + 1 },
    [isControl('ip'), isMasqueraded, accept],
    [isControl('ip'), outgoing(ingressInterface), isTranslated, hide],
  );
  return { ...table, base: [...table.base, ...objects] };
}

/**
 * The table that sends marked frames to the MAC address of their entrance. Frames arrive here with a MAC address made
 * from the subnet's network address. Rules then set its remaining bits one by one, because libnftables before 1.0.9
 * cannot copy a mark into a packet.
 */
export function answerTable(name: string, { interfaceName, subnet }: ReturnPathSpec): DispatchTable {
  const table = { family: 'netdev', name } as const;
  const { length } = Prefix.parse(subnet);
  const bits = Array.from({ length: addressBits - length }, (_, index) => addressBits - 1 - index);
  const base = new BaseBuilder(table).chain(
    'answers',
    { type: 'filter', hook: 'egress', prio: priority.filter, dev: interfaceName },
    [isMarked('!=', packetMark, entranceMarks(subnet)), { return: null }],
    ...bits.map((bit) => copyBit(bit)),
  );
  return { ...table, base: base.objects, branches: new Map() };
}

/** @param bit counted from the most significant one. */
function copyBit(bit: number): NftStatement[] {
  const byte = Math.floor(bit / bitsPerByte);
  const value = 1 << (bitsPerByte - 1 - (bit % bitsPerByte));
  const bytes = Buffer.alloc(addressBits / bitsPerByte);
  bytes[byte] = value;
  const mark = copiedMark(bytes);
  const target = linkLayer(macBits - addressBits + byte * bitsPerByte, bitsPerByte);
  return [
    isMarked('==', packetMark, { mark, mask: mark }),
    { mangle: { key: target, value: { '|': [target, value] } } },
  ];
}

function linkLayer(offset: number, len: number): NftExpression {
  return { payload: { base: 'll', offset, len } };
}

/** libnftables lists a mask of leading ones as a prefix. */
function isMarked(op: '==' | '!=', left: NftExpression, { mark, mask }: EntranceMarks): NftStatement {
  const length = Math.clz32(~mask);
  const isPrefix = mask !== 0 && mask === (2 ** addressBits - 2 ** (addressBits - length)) >>> 0;
  const right = isPrefix ? { prefix: { addr: mark, len: length } } : mark;
  return { match: { op, left: isPrefix ? left : { '&': [left, mask] }, right } };
}
