import { Prefix, parseAddress, parseMac } from '@skein/netlink';

/** Writes numbers in the machine's byte order, as BPF programs read them, and addresses and ports in network order. */
export class Bytes {
  readonly #parts: Uint8Array[] = [];

  u32(value: number): this {
    this.#parts.push(new Uint8Array(new Uint32Array([value]).buffer));
    return this;
  }

  u64(value: bigint): this {
    this.#parts.push(new Uint8Array(new BigUint64Array([value]).buffer));
    return this;
  }

  address(address: string): this {
    this.#parts.push(parseAddress(address));
    return this;
  }

  /** Writes the address and the mask of an IPv4 subnet. */
  subnet({ network, length }: Prefix): this {
    return this.address(network).address(Prefix.of('255.255.255.255', length).network);
  }

  /** Writes a MAC and the u16 that follows it. */
  mac(mac: string, last = 0): this {
    this.#parts.push(parseMac(mac), new Uint8Array(new Uint16Array([last]).buffer));
    return this;
  }

  port(value: number): this {
    this.#parts.push(Uint8Array.of(value >> 8, value & 0xff));
    return this;
  }

  /** @param size fills the rest with zeros. */
  done(size?: number): Buffer {
    return Buffer.concat(this.#parts, size);
  }
}
