/** The blocks of pcapng (draft-ietf-opsawg-pcapng), in little endian. Each is: type, length, body, length. */
import type { CapturedFrame } from '@skein/netlink';
import { invalid } from '../../base/index.ts';

const types = { section: 0x0a0d_0d0a, interface: 1, statistics: 5, packet: 6 } as const;
const byteOrderMagic = 0x1a2b_3c4d;
const ethernet = 1;
const options = { name: 2, description: 3, resolution: 9, flags: 2, application: 4, kernelDrops: 7 } as const;
const directions = { in: 1, out: 2 } as const;
/** Times are in units of 10⁻⁹ s. */
const resolution = 9;
/** A packet block has this before the packet, and `packetTail` after it: flags, the end of options, and its length. */
const packetHead = 28;
const packetTail = 16;

const padded = (length: number): number => (length + 3) & ~3;

function words(...values: number[]): Buffer {
  const bytes = Buffer.alloc(values.length * 4);
  for (const [index, value] of values.entries()) bytes.writeUInt32LE(value, index * 4);
  return bytes;
}

const high = (value: bigint): number => Number(value >> 32n);
const low = (value: bigint): number => Number(value & 0xffff_ffffn);

function option(code: number, value: Buffer): Buffer {
  return Buffer.concat([words(code + value.length * 0x1_0000), value], 4 + padded(value.length));
}

const textOption = (code: number, text: string): Buffer => option(code, Buffer.from(text.slice(0, 1_000)));

function block(type: number, ...parts: Buffer[]): Buffer {
  const body = Buffer.concat(parts);
  const length = body.length + 16;
  return Buffer.concat([words(type, length), body, words(0, length)]);
}

/** Version 1.0, and a section of unknown length. */
export const sectionBlock = (): Buffer =>
  block(types.section, words(byteOrderMagic, 1, 0xffff_ffff, 0xffff_ffff), textOption(options.application, 'Skein'));

/** Interfaces are numbered in the order of their blocks. */
export const interfaceBlock = (name: string, description: string, snapshot: number): Buffer =>
  block(
    types.interface,
    words(ethernet, snapshot),
    textOption(options.name, name),
    textOption(options.description, description),
    option(options.resolution, Buffer.of(resolution)),
  );

export function statisticsBlock(index: number, dropped: number, nowMs: number): Buffer {
  const [time, count] = [BigInt(nowMs) * 1_000_000n, BigInt(dropped)];
  const drops = option(options.kernelDrops, words(low(count), high(count)));
  return block(types.statistics, words(index, high(time), low(time)), drops);
}

/** @returns a block for interface 0. */
export function packetBlock({ timestamp, direction, data, length }: Omit<CapturedFrame, 'index'>): Buffer {
  const size = packetHead + padded(data.length) + packetTail;
  const bytes = Buffer.allocUnsafe(size).fill(0, packetHead + data.length);
  let at = 0;
  for (const word of [types.packet, size, 0, high(timestamp), low(timestamp), data.length, length])
    at = bytes.writeUInt32LE(word, at);
  bytes.set(data, at);
  at = size - packetTail;
  for (const word of [options.flags + 4 * 0x1_0000, directions[direction], 0, size]) at = bytes.writeUInt32LE(word, at);
  return bytes;
}

/**
 * Gives a node's packet blocks their interface, in place. So no node can spoil the file, or speak for another task.
 * @returns the first `most` blocks. @throws SkeinError InvalidArgument for anything but whole packet blocks.
 */
export function assignPackets(bytes: Buffer, index: number, most: number): { blocks: Buffer; count: number } {
  let [at, count] = [0, 0];
  for (; at < bytes.length && count < most; count++) {
    const word = (offset: number): number => (at + offset + 4 <= bytes.length ? bytes.readUInt32LE(at + offset) : -1);
    const [size, captured] = [word(4), word(20)];
    const fits = captured >= 0 && captured < size && size === packetHead + padded(captured) + packetTail;
    if (word(0) !== types.packet || !fits || word(size - 4) !== size) throw invalid('the node sent a malformed packet');
    bytes.writeUInt32LE(index, at + 8);
    at += size;
  }
  return { blocks: bytes.subarray(0, at), count };
}
