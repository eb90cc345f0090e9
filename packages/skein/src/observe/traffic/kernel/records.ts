/** The keys and values of the maps in traffic.bpf.c. */
import { fileURLToPath } from 'node:url';
import { type Btf, formatAddress, Prefix, parseAddress } from '@skein/netlink';

/** The compiled programs. They are next to this file, both in the source tree and in the bundle. */
export const trafficObject = fileURLToPath(new URL('./traffic.bpf.o', import.meta.url));
/** The outside in a key. */
const outside = '0.0.0.0';
/** Subnets of a network in its map. */
export const maximumSubnets = 8;
const protocols: Readonly<Record<number, Protocol>> = { 6: 'tcp', 17: 'udp' };

export type Protocol = 'tcp' | 'udp' | 'other';

/** Numbers that only grow. */
export const counts = [
  'bytes',
  'packets',
  'attempts',
  'accepts',
  'refusals',
  'resets',
  'unanswered',
  'retransmits',
  // Connections that ended with an error at the client.
  'errors',
  // Connections that have waited for a task for a second or more. They are not `unanswered`.
  'waits',
] as const;
export type Counts = { readonly [Name in (typeof counts)[number]]: number };
export const noCounts: Counts = {
  bytes: 0,
  packets: 0,
  attempts: 0,
  accepts: 0,
  refusals: 0,
  resets: 0,
  unanswered: 0,
  retransmits: 0,
  errors: 0,
  waits: 0,
};

/** Packets in one direction between an endpoint and a peer. */
export interface PairKey {
  /** Number of the network, and index of the endpoint's port. */
  readonly network: number;
  readonly port: number;
  /** Address of the other endpoint; '' for the outside. */
  readonly peer: string;
  readonly protocol: Protocol;
  /** The endpoint gets the packets. */
  readonly received: boolean;
  /** They go to the lower one of the two ports. */
  readonly toServer: boolean;
}

export function decodePair(bytes: Uint8Array): PairKey {
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  const peer = formatAddress(bytes.subarray(8, 12));
  return {
    network: view.getUint32(0, true),
    port: view.getUint32(4, true),
    peer: peer === outside ? '' : peer,
    protocol: protocols[bytes[12] ?? 0] ?? 'other',
    received: bytes[13] === 1,
    toServer: bytes[14] === 1,
  };
}

export interface PairValue {
  readonly counts: Counts;
  /** Ports of the server. */
  readonly ports: readonly number[];
}

export function decodeCount(bytes: Uint8Array): PairValue {
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  const [attempts, accepts, refusals, resets] = [16, 20, 24, 28].map((at) => view.getUint32(at, true));
  return {
    counts: {
      ...noCounts,
      bytes: Number(view.getBigUint64(0, true)),
      packets: Number(view.getBigUint64(8, true)),
      attempts: attempts ?? 0,
      accepts: accepts ?? 0,
      refusals: refusals ?? 0,
      resets: resets ?? 0,
    },
    ports: [view.getUint16(32, true), view.getUint16(34, true)].filter((port) => port !== 0),
  };
}

/** @param subnets CIDRs; those of IPv6 are left out. */
export function networkValue(number: number, subnets: readonly string[]): Uint8Array {
  const prefixes = subnets.filter((subnet) => subnet.includes('.')).map((subnet) => Prefix.parse(subnet));
  const places = Array.from({ length: maximumSubnets }, (_, place) => {
    const { network, length } = prefixes[place] ?? { network: '0.0.0.0', length: 0 };
    return [parseAddress(network), parseAddress(Prefix.of('255.255.255.255', length).network)];
  });
  return Buffer.concat([new Uint8Array(new Uint32Array([number]).buffer), ...places.flat()]);
}

/** Segments that one of this host's sockets has sent again. */
export interface Loss {
  /** Inode of the socket's network namespace. */
  readonly namespace: number;
  readonly source: string;
  readonly destination: string;
  readonly port: number;
  /** The segments are SYNs. */
  readonly connecting: boolean;
  readonly segments: number;
  /** Connections without an answer after one second. */
  readonly unanswered: number;
}

export function decodeLoss(key: Uint8Array, value: Uint8Array): Loss {
  const [keys, values] = [key, value].map((bytes) => new DataView(bytes.buffer, bytes.byteOffset));
  return {
    namespace: keys?.getUint32(0, true) ?? 0,
    source: formatAddress(key.subarray(4, 8)),
    destination: formatAddress(key.subarray(8, 12)),
    port: keys?.getUint16(12, false) ?? 0,
    connecting: keys?.getUint16(14, true) !== 0,
    segments: values?.getUint32(0, true) ?? 0,
    unanswered: values?.getUint32(4, true) ?? 0,
  };
}

/** Where the sockets of a namespace connect to. */
export interface Target {
  /** Cookie and inode of the network namespace. */
  readonly cookie: bigint;
  readonly namespace: number;
  readonly source: string;
  readonly destination: string;
  readonly port: number;
}

export function decodeTarget(key: Uint8Array): Target {
  const view = new DataView(key.buffer, key.byteOffset);
  return {
    cookie: view.getBigUint64(0, true),
    namespace: view.getUint32(8, true),
    source: formatAddress(key.subarray(12, 16)),
    destination: formatAddress(key.subarray(16, 20)),
    port: view.getUint16(20, false),
  };
}

/** In the order of struct outcomes. */
const outcomeNames = ['connected', 'refused', 'unreachable', 'unanswered', 'abandoned', 'portless'] as const;
export type Outcomes = { readonly [Name in (typeof outcomeNames)[number]]: number };
export const outcomesBy = (count: (name: keyof Outcomes, place: number) => number): Outcomes =>
  Object.fromEntries(outcomeNames.map((name, place) => [name, count(name, place)])) as Outcomes;

export function decodeOutcomes(value: Uint8Array): { outcomes: Outcomes; isRecovered: boolean } {
  const view = new DataView(value.buffer, value.byteOffset);
  const at = (place: number): number => view.getUint32(place * 4, true);
  return { outcomes: outcomesBy((_, place) => at(place)), isRecovered: at(outcomeNames.length) === 1 };
}

type Members = Pick<Btf, 'offset'>;
const numbers = (values: readonly number[]): Uint8Array => new Uint8Array(new Uint32Array(values).buffer);
const inodeOf = (types: Members): number => types.offset('net', 'ns') + types.offset('ns_common', 'inum');

/** struct offsets */
export function offsetsValue(types: Members): Uint8Array {
  const common = types.offset('sock', '__sk_common');
  const inSock = (member: string): number => common + types.offset('sock_common', member);
  const members = ['skc_rcv_saddr', 'skc_daddr', 'skc_num', 'skc_dport', 'skc_state', 'skc_net'];
  return numbers([
    ...members.map(inSock),
    inodeOf(types),
    types.offset('tcp_sock', 'total_retrans'),
    types.offset('sock', 'sk_err'),
    types.offset('sock', 'sk_protocol'),
    types.offset('inet_sock', 'inet_sport'),
    types.offset('net', 'net_cookie'),
  ]);
}

/** struct places */
export const placesValue = (types: Members): Uint8Array =>
  numbers([types.offset('sk_buff', 'dev'), types.offset('net_device', 'nd_net'), inodeOf(types)]);

/** struct drop */
export function decodeDrop(key: Uint8Array): { reason: number; namespace: number } {
  const [reason = 0, namespace = 0] = new Uint32Array(key.slice().buffer);
  return { reason, namespace };
}
