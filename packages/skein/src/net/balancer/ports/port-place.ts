/** A port of the host at an address. Pure. */
import { isIPv6 } from 'node:net';

export type PortProtocol = 'tcp' | 'udp' | 'sctp';

/** All addresses of the host, including IPv6. */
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

/** @returns whether two sockets at these addresses would conflict. */
export function overlap(one: string, other: string): boolean {
  const isAllOf = (wide: string, narrow: string): boolean =>
    wide === anyAddress || (wide === anyIpv6Address && isIPv6(narrow));
  return one === other || isAllOf(one, other) || isAllOf(other, one);
}
