/** A port of the host at an address. Pure. */
import { isIPv6 } from 'node:net';
import type { Family } from '@skein/netlink';

export type PortProtocol = 'tcp' | 'udp' | 'sctp';

/** All addresses of the host, including IPv6 unless `isIpv4Only` is set. */
export const anyAddress = '0.0.0.0';
/** All IPv6 addresses of the host. */
export const anyIpv6Address = '::';
export const ipv6Loopback = '::1';

export interface PortPlace {
  readonly protocol: PortProtocol;
  /** `0.0.0.0` means all addresses of the host, `::` all IPv6 addresses. */
  readonly address: string;
  /** 0 chooses a free one. */
  readonly port: number;
}

export const placeKey = ({ protocol, address, port }: PortPlace): string => `${protocol} ${address} ${port}`;

/** An address at which a port is open. */
export interface PortAddress extends Pick<PortPlace, 'address'> {
  /** Limits `0.0.0.0` to the IPv4 addresses. */
  readonly isIpv4Only?: boolean | undefined;
}

/** @returns whether the address is of this family, or includes addresses of it. */
export const hasFamily = ({ address, isIpv4Only }: PortAddress, family: Family): boolean =>
  family === 'ipv4' ? !isIPv6(address) : isIPv6(address) || (address === anyAddress && !isIpv4Only);

/** @returns whether two sockets at these addresses would conflict. */
export function overlap(one: PortAddress, other: PortAddress): boolean {
  const isAllOf = (wide: PortAddress, narrow: PortAddress): boolean =>
    [anyAddress, anyIpv6Address].includes(wide.address) && hasFamily(wide, isIPv6(narrow.address) ? 'ipv6' : 'ipv4');
  return one.address === other.address || isAllOf(one, other) || isAllOf(other, one);
}
