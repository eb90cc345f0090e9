/** Sends single TCP segments that belong to the connections of other sockets. Unlike a probe, they get no reply here. */
import { close, closeSync } from 'node:fs';
import { ignoring } from './errors.ts';
import { familyOf, formatAddress, parseAddress } from './ip.ts';
import {
  AF_INET,
  AF_INET6,
  AF_PACKET,
  IPPROTO_TCP,
  SOCK_CLOEXEC,
  SOCK_NONBLOCK,
  SOCK_RAW,
} from './kernel/constants.ts';
import { sendTo, socket } from './kernel/libc.ts';
import { inetAddress, packetAddress } from './kernel/sockaddr.ts';
import type { NetworkNamespace } from './namespace.ts';

/** The sender provides the IP header, and the socket receives nothing (raw(7)). */
const IPPROTO_RAW = 255;
const [ETHERNET, IPV4, IPV6, TCP] = [14, 20, 40, 20];
const CHECKSUM_OFFSET = 16;
const SYN_ACK = 0x12;
/** A packet that cannot leave is lost, as on any network. */
const losses = ['EAGAIN', 'ENOBUFS', 'EPERM', 'ENETUNREACH', 'EHOSTUNREACH', 'ENETDOWN', 'EMSGSIZE'];

export interface TcpEnds {
  readonly source: string;
  readonly sourcePort: number;
  readonly destination: string;
  readonly destinationPort: number;
}

/** A TCP segment with its IP header. */
export interface Segment extends TcpEnds {
  readonly packet: Buffer;
}

/**
 * Reads a captured frame, to send it again later. It completes the checksum, which a sender on the same machine leaves to a
 * network card. It removes the timestamp, or the sender would take the delay for its round-trip time, and repeat losses late.
 * @returns undefined unless it is a whole TCP segment after a plain IP header.
 */
export function segmentOf(frame: Uint8Array): Segment | undefined {
  const bytes = Buffer.from(frame.subarray(ETHERNET));
  if (bytes.length < IPV4 + TCP) return undefined;
  const isIpv4 = bytes[0] === 0x45;
  const header = isIpv4 ? IPV4 : IPV6;
  const length = isIpv4 ? bytes.readUInt16BE(2) : IPV6 + bytes.readUInt16BE(4);
  const isTcp = isIpv4 ? bytes[9] === IPPROTO_TCP : bytes.readUInt8(0) >> 4 === 6 && bytes[6] === IPPROTO_TCP;
  if (!isTcp || length < header + TCP || length > bytes.length) return undefined;
  const [first, size] = isIpv4 ? [12, 4] : [8, 16];
  const source = formatAddress(bytes.subarray(first, first + size));
  const destination = formatAddress(bytes.subarray(first + size, header));
  const tcp = bytes.subarray(header, length);
  removeTimestamp(tcp.subarray(TCP, (tcp.readUInt8(12) >> 4) * 4));
  tcp.writeUInt16BE(0, CHECKSUM_OFFSET);
  tcp.writeUInt16BE(tcpChecksum(source, destination, tcp), CHECKSUM_OFFSET);
  const ports = { sourcePort: tcp.readUInt16BE(0), destinationPort: tcp.readUInt16BE(2) };
  return { source, destination, ...ports, packet: bytes.subarray(0, length) };
}

/** RFC 9293 section 3.2, and RFC 7323 section 3. */
function removeTimestamp(options: Buffer): void {
  const [END, NOTHING, TIMESTAMP] = [0, 1, 8];
  for (let at = 0; at < options.length && options[at] !== END;) {
    const length = options[at] === NOTHING ? 1 : Math.max(2, options[at + 1] ?? 0);
    if (options[at] === TIMESTAMP) options.subarray(at, at + length).fill(NOTHING);
    at += length;
  }
}

/**
 * @returns a segment that makes the destination of an open connection send an acknowledgement (RFC 5961 section 4.2). It needs
 * no sequence number, and Linux's connection tracking lets it pass.
 */
export function challengeOf(ends: TcpEnds): Segment {
  const { source, sourcePort, destination, destinationPort } = ends;
  const tcp = Buffer.alloc(TCP);
  tcp.writeUInt16BE(sourcePort, 0);
  tcp.writeUInt16BE(destinationPort, 2);
  tcp.set([(TCP / 4) << 4, SYN_ACK], 12);
  tcp.writeUInt16BE(tcpChecksum(source, destination, tcp), CHECKSUM_OFFSET);
  // The kernel fills in the checksum of an IPv4 header.
  const start =
    familyOf(source) === 'ipv4'
      ? [0x45, 0, 0, IPV4 + TCP, 0, 0, 0x40, 0, 64, IPPROTO_TCP, 0, 0]
      : [0x60, 0, 0, 0, 0, TCP, IPPROTO_TCP, 64];
  return { ...ends, packet: Buffer.concat([Buffer.from(start), parseAddress(source), parseAddress(destination), tcp]) };
}

/** Sends the segments as a program in the namespace would, so that its firewall and address translation apply. */
export function sendSegments(namespace: NetworkNamespace, segments: readonly Segment[]): void {
  for (const [family, own] of Map.groupBy(segments, ({ destination }) => familyOf(destination))) {
    const fd = openRaw(namespace, family === 'ipv4' ? AF_INET : AF_INET6, IPPROTO_RAW);
    try {
      for (const { packet, destination } of own)
        ignoring(losses, () => sendTo(fd, packet, inetAddress(destination, 0)));
    } finally {
      closeSync(fd);
    }
  }
}

/** Sends Ethernet frames over a link, past the namespace's firewall. */
export function sendFrames(namespace: NetworkNamespace, index: number, frames: readonly Buffer[]): void {
  const fd = openRaw(namespace, AF_PACKET, 0);
  try {
    for (const frame of frames) ignoring(losses, () => sendTo(fd, frame, packetAddress(index, frame.readUInt16BE(12))));
  } finally {
    // The kernel takes milliseconds to close a packet socket, and cannot fail.
    close(fd, () => {});
  }
}

const openRaw = (namespace: NetworkNamespace, domain: number, protocol: number): number =>
  namespace.run(() => socket(domain, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, protocol));

/** RFC 9293 section 3.1 and RFC 8200 section 8.1: over a pseudo-header with the addresses, and the segment. */
export function tcpChecksum(source: string, destination: string, segment: Buffer): number {
  const lengthAndProtocol = Buffer.alloc(8);
  lengthAndProtocol.writeUInt32BE(segment.length, 0);
  lengthAndProtocol[7] = IPPROTO_TCP;
  return internetChecksum(parseAddress(source), parseAddress(destination), lengthAndProtocol, segment);
}

/** RFC 1071 */
export function internetChecksum(...parts: readonly Uint8Array[]): number {
  const bytes = Buffer.concat([...parts, Buffer.alloc(1)]);
  let sum = 0;
  for (let offset = 0; offset + 1 < bytes.length; offset += 2) sum += bytes.readUInt16BE(offset);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >>> 16);
  return ~sum & 0xffff;
}
