/** Many IPv4 datagrams in one system call: recvmmsg(2) and sendmmsg(2). Layouts are those of 64-bit, little-endian Linux. */
import { address, receiveMany, sendMany } from './libc.ts';

/** struct sockaddr_in */
const PEER = { size: 16, port: 2, address: 4 } as const;
/** struct iovec */
const VECTOR = { size: 16, base: 0, length: 8 } as const;
/** struct mmsghdr */
const HEADER = { size: 64, peer: 0, peerSize: 8, vectors: 16, vectorCount: 24, length: 56 } as const;

export interface Peer {
  readonly address: string;
  readonly port: number;
}

/** Memory outside V8's heap keeps its address. */
const fixed = (size: number): Buffer => Buffer.from(new ArrayBuffer(size));

export class DatagramBatch {
  readonly #count: number;
  readonly #size: number;
  readonly #data: Buffer;
  readonly #peers: Buffer;
  readonly #vectors: Buffer;
  readonly #headers: Buffer;

  /** @param size of each datagram. A longer one is cut to it. */
  constructor(count: number, size: number) {
    this.#count = count;
    this.#size = size;
    this.#data = fixed(count * size);
    this.#peers = fixed(count * PEER.size);
    this.#vectors = fixed(count * VECTOR.size);
    this.#headers = fixed(count * HEADER.size);
    for (let slot = 0; slot < count; slot++) {
      const [vector, header] = [slot * VECTOR.size, slot * HEADER.size];
      this.#vectors.writeBigUInt64LE(address(this.#data) + BigInt(slot * size), vector + VECTOR.base);
      this.#headers.writeBigUInt64LE(address(this.#peers) + BigInt(slot * PEER.size), header + HEADER.peer);
      this.#headers.writeUInt32LE(PEER.size, header + HEADER.peerSize);
      this.#headers.writeBigUInt64LE(address(this.#vectors) + BigInt(vector), header + HEADER.vectors);
      this.#headers.writeUInt32LE(1, header + HEADER.vectorCount);
    }
  }

  /** Fills the first slots with what waits at the socket. @returns their number. */
  receive(fd: number): number {
    for (let slot = 0; slot < this.#count; slot++) this.#setLength(slot, this.#size);
    return receiveMany(fd, this.#headers, this.#count);
  }

  /** @returns a copy of what the slot has received. */
  datagram(slot: number): Buffer {
    const start = slot * this.#size;
    const copy = Buffer.allocUnsafe(this.#headers.readUInt32LE(slot * HEADER.size + HEADER.length));
    this.#data.copy(copy, 0, start, start + copy.length);
    return copy;
  }

  port(slot: number): number {
    return this.#peers.readUInt16BE(slot * PEER.size + PEER.port);
  }

  peer(slot: number): Peer {
    const start = slot * PEER.size + PEER.address;
    return { address: this.#peers.subarray(start, start + 4).join('.'), port: this.port(slot) };
  }

  /** Puts a datagram into `slot`, for the peer of the same or a later slot. @returns whether it fits. */
  put(slot: number, datagram: Uint8Array, peerSlot: number): boolean {
    if (datagram.length > this.#size) return false;
    this.#data.set(datagram, slot * this.#size);
    this.#setLength(slot, datagram.length);
    if (slot !== peerSlot) this.#peers.copyWithin(slot * PEER.size, peerSlot * PEER.size, (peerSlot + 1) * PEER.size);
    return true;
  }

  /** Sends the first slots, up to one that the kernel refuses. @returns how many were sent. */
  send(fd: number, count: number): number {
    return sendMany(fd, this.#headers, count);
  }

  #setLength(slot: number, length: number): void {
    this.#vectors.writeUInt32LE(length, slot * VECTOR.size + VECTOR.length);
  }
}
