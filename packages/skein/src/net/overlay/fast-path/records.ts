/** The entries of the programs' maps, as fast-path.bpf.c declares them. */
import { Prefix, parseAddress, parseMac } from '@skein/netlink';

/** An endpoint of this host. */
export interface Resident {
  /** Plain IPv4 address. */
  readonly address: string;
  readonly mac: string;
  readonly vni: number;
  /** Index of its port in the overlay's namespace. */
  readonly port: number;
}

/** An endpoint on another host. */
export interface RemoteEndpoint {
  /** Plain IPv4 address. */
  readonly address: string;
  readonly mac: string;
  readonly vni: number;
  /** Plain address of its host's VTEP. */
  readonly vtep: string;
  readonly takesLargeSegments: boolean;
}

/** Writes numbers in the machine's byte order, as BPF programs read them, and addresses in network order. */
class Bytes {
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

  /** Writes a MAC and the u16 that follows it. */
  mac(mac: string, last = 0): this {
    this.#parts.push(parseMac(mac), new Uint8Array(new Uint16Array([last]).buffer));
    return this;
  }

  networkOrder16(value: number): this {
    this.#parts.push(Uint8Array.of(value >> 8, value & 0xff, 0, 0));
    return this;
  }

  done(): Buffer {
    return Buffer.concat(this.#parts);
  }
}

export const indexKey = (index: number): Buffer => new Bytes().u32(index).done();
export const ipKey = (address: string): Buffer => new Bytes().address(address).done();
/** struct address */
export const addressKey = (vni: number, address: string): Buffer => new Bytes().u32(vni).address(address).done();
/** struct peer */
export const peerValue = ({ vtep, mac, takesLargeSegments }: RemoteEndpoint): Buffer =>
  new Bytes()
    .address(vtep)
    .mac(mac, takesLargeSegments ? 1 : 0)
    .done();
/** struct endpoint */
export const endpointValue = (gate: number, mac: string): Buffer => new Bytes().u32(gate).mac(mac).done();
/** struct resident */
export const residentValue = ({ vni, address, port, mac }: Resident): Buffer =>
  new Bytes().u32(vni).address(address).u32(port).mac(mac).done();
/** struct host. @param neighbours the addresses that are reached on the link without a gateway. */
export const hostValue = (vtep: string, device: number, udpPort: number, neighbours: Prefix): Buffer =>
  new Bytes()
    .address(vtep)
    .u32(device)
    .networkOrder16(udpPort)
    .address(neighbours.network)
    .address(maskOf(neighbours))
    .done();
const maskOf = ({ length }: Prefix): string => Prefix.of('255.255.255.255', length).network;
/** struct sandbox */
export const sandboxValue = (gate: number, mtu: number, meshUntil = 0n): Buffer =>
  new Bytes().u32(gate).u32(mtu).u64(meshUntil).done();
