/** The entries of the programs' maps, as fast-path.bpf.c declares them. */
import type { Prefix } from '@skein/netlink';
import { Bytes } from '../../programs/index.ts';

/** An endpoint of this host. */
export interface Resident {
  /** Plain IPv4 address. */
  readonly address: string;
  readonly mac: string;
  readonly vni: number;
  /** Index of its port in the overlay's namespace. */
  readonly port: number;
  readonly isEntrance: boolean;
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
export const residentValue = ({ vni, address, port, mac, isEntrance }: Resident): Buffer =>
  new Bytes().u32(vni).address(address).u32(port).mac(mac, Number(isEntrance)).done();
/** struct host. @param neighbours the addresses that are reached on the link without a gateway. */
export const hostValue = (
  vtep: string,
  device: number,
  udpPort: number,
  neighbours: Prefix,
  opensMesh: boolean,
): Buffer => new Bytes().address(vtep).u32(device).port(udpPort).port(Number(opensMesh)).subnet(neighbours).done();
/** struct mesh */
export const meshValue = (vni: number, until: bigint): Buffer => new Bytes().u32(vni).u32(0).u64(until).done();
/** struct sandbox */
export const sandboxValue = (gate: number, mtu: number, meshUntil = 0n): Buffer =>
  new Bytes().u32(gate).u32(mtu).u64(meshUntil).done();
