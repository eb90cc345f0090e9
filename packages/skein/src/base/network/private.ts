import { BlockList, isIP, isIPv6 } from 'node:net';

/** RFC 1918, RFC 4193, loopback and link-local. The range of carrier-grade NAT is shared with strangers. */
const privateRanges = new BlockList();
privateRanges.addSubnet('10.0.0.0', 8);
privateRanges.addSubnet('172.16.0.0', 12);
privateRanges.addSubnet('192.168.0.0', 16);
privateRanges.addSubnet('127.0.0.0', 8);
privateRanges.addSubnet('169.254.0.0', 16);
privateRanges.addSubnet('fc00::', 7, 'ipv6');
privateRanges.addSubnet('fe80::', 10, 'ipv6');
privateRanges.addAddress('::1', 'ipv6');

export const isPrivate = (address: string): boolean => privateRanges.check(address, isIPv6(address) ? 'ipv6' : 'ipv4');

/**
 * A node is public if its data path address is. It then sends plaintext only if the user asks for that.
 * @returns false for text that names no host, such as the 0.0.0.0 that managers see for some nodes of dockerd.
 */
export const isPublic = (address: string): boolean =>
  isIP(address) !== 0 && address !== '0.0.0.0' && !isPrivate(address);
