/** The entries of the programs' maps, as entrance.bpf.c, task.bpf.c and connections.h declare them. */
import { formatAddress, type Prefix, type TcpEnds } from '@skein/netlink';
import { Bytes } from '../../programs/index.ts';
import type { IngressPort } from '../types.ts';

/** PORTS and SUBNETS of the programs. */
export const mostPorts = 16;
const mostSubnets = 10;
/** HAS_FINISHED of `enum progress`. */
const hasFinished = 4;

export interface EntranceLink {
  readonly index: number;
  readonly mac: string;
}

/** The tasks of a published port. */
export interface PortTasks {
  readonly list: number;
  readonly count: number;
  readonly isSticky: boolean;
  readonly turn: number;
  /** Clients that the kernel has to masquerade. */
  readonly hidden: readonly Prefix[];
}

export const onlyKey = new Bytes().u32(0).done();
export const addressBytes = (address: string): Buffer => new Bytes().address(address).done();
export const portBytes = (port: number): Buffer => new Bytes().port(port).done();
export const timeBytes = (nanoseconds: bigint): Buffer => new Bytes().u64(nanoseconds).done();
/** struct place */
export const placeKey = (list: number, index: number): Buffer => new Bytes().u32(list).u32(index).done();

/** struct entrance */
export function entranceValue(until: bigint, address: string, outside: EntranceLink, inside: EntranceLink): Buffer {
  const bytes = new Bytes().u64(until).address(address).u32(outside.index).u32(inside.index);
  return bytes.mac(outside.mac).mac(inside.mac).done(40);
}

/** struct service */
export function serviceValue({ list, count, isSticky, turn, hidden }: PortTasks): Buffer {
  const bytes = new Bytes().u32(list).u32(count).u32(Number(isSticky)).u32(turn);
  for (const subnet of hidden) bytes.subnet(subnet);
  return bytes.done(16 + 8 * mostSubnets);
}

/** struct task */
export function taskValue(ports: readonly IngressPort[]): Buffer {
  const bytes = new Bytes();
  for (const { publishedPort, targetPort } of ports) bytes.port(publishedPort).port(targetPort);
  return bytes.done(4 * mostPorts);
}

/** struct connection */
export function decodeConnection(value: Uint8Array): { seenNs: bigint; hasSlot: boolean; isHalfClosed: boolean } {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.length);
  return {
    seenNs: bytes.readBigUInt64LE(8),
    hasSlot: bytes.readUInt32LE(16) !== 0,
    isHalfClosed: ((bytes.readUInt8(20) | bytes.readUInt8(21)) & hasFinished) !== 0,
  };
}

/** An entry of the entrance's `connections`, as its client sees it, and its task. */
export function decodeEntranceConnection(key: Uint8Array, value: Uint8Array): TcpEnds & { readonly task: string } {
  const ports = Buffer.from(key.subarray(8, 12));
  return {
    source: formatAddress(key.subarray(0, 4)),
    destination: formatAddress(key.subarray(4, 8)),
    sourcePort: ports.readUInt16BE(0),
    destinationPort: ports.readUInt16BE(2),
    task: formatAddress(value.subarray(28, 32)),
  };
}
