/** Encodes socket addresses (bits/socket.h, netinet/in.h, linux/netlink.h, linux/if_packet.h). */
import { familyOf, parseAddress } from '../ip.ts';
import { struct } from '../wire/struct.ts';
import { AF_INET, AF_INET6, AF_NETLINK, AF_PACKET, AF_UNIX } from './constants.ts';

/** struct sockaddr_in: the address follows the port, then 8 bytes of zeros */
const sockaddrIn = struct({ family: 'u16', port: 'be16' });
const SIN_ZERO = new Uint8Array(8);
/** struct sockaddr_in6: flow information, address, scope */
const sockaddrIn6 = struct({ family: 'u16', port: 'be16', flowInfo: 'u32' });
const scopeId = struct({ scope: 'u32' });
const sockaddrNl = struct({ family: 'u16', pad: 'u16', port: 'u32', groups: 'u32' });
const sockaddrLl = struct({
  family: 'u16',
  protocol: 'be16',
  index: 's32',
  hardwareType: 'u16',
  packetType: 'u8',
  addressLength: 'u8',
  address: 'u64',
});
export const SOCKADDR_LL_SIZE = sockaddrLl.size;

/** struct sockaddr_un: the path follows */
const sockaddrUn = struct({ family: 'u16' });
/** sizeof(sockaddr_un.sun_path), with its terminating zero. */
const maximumPath = 108;

/** Encodes a sockaddr_un. @throws RangeError if the path is too long. */
export function unixAddress(path: string): Uint8Array {
  const name = Buffer.from(`${path}\0`);
  if (name.length > maximumPath) throw new RangeError(`socket path is too long: ${path}`);
  return Buffer.concat([sockaddrUn.encode({ family: AF_UNIX }), name]);
}

/** Encodes a sockaddr_in or sockaddr_in6. @param scope link index for a link-local IPv6 address. */
export function inetAddress(address: string, port: number, scope = 0): Uint8Array {
  const bytes = parseAddress(address);
  if (familyOf(address) === 'ipv4') {
    return Buffer.concat([sockaddrIn.encode({ family: AF_INET, port }), bytes, SIN_ZERO]);
  }
  return Buffer.concat([sockaddrIn6.encode({ family: AF_INET6, port }), bytes, scopeId.encode({ scope })]);
}

/** Encodes a sockaddr_nl that subscribes to the multicast groups in the mask. */
export function netlinkAddress(groups: number): Uint8Array {
  return sockaddrNl.encode({ family: AF_NETLINK, groups });
}

/** Encodes a sockaddr_ll that binds a packet socket to a link. Index 0 means all links. */
export function packetAddress(index: number, protocol: number): Uint8Array {
  return sockaddrLl.encode({ family: AF_PACKET, protocol, index });
}

export function decodePacketAddress(bytes: Uint8Array): { index: number; packetType: number; protocol: number } {
  return sockaddrLl.decode(bytes);
}
