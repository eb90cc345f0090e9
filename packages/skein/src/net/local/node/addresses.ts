/** The addresses of a node network and of its containers. */
import { normalizeAddress, Prefix } from '@skein/netlink';
import { invalid, SkeinError } from '../../../base/index.ts';
import type { NodeSubnet } from './types.ts';

/**
 * @param wanted plain address; '' = the lowest free one. @param used plain addresses. @returns the address in CIDR notation.
 * @throws SkeinError InvalidArgument, PermissionDenied or ResourceExhausted, in Docker's words.
 */
export function allocateAddress(name: string, half: NodeSubnet, wanted: string, used: ReadonlySet<string>): string {
  const subnet = Prefix.parse(half.subnet);
  const address = wanted === '' ? lowestFree(name, half, used) : normalizeAddress(wanted);
  if (!subnet.contains(address)) throw notOnNetwork(wanted);
  if (used.has(address) || address === half.gateway || reservedOf(half).includes(address))
    throw new SkeinError('PermissionDenied', 'Address already in use');
  return `${address}/${subnet.length}`;
}

const reservedOf = ({ reserved = {} }: NodeSubnet): string[] => Object.values(reserved).map(normalizeAddress);

export function notOnNetwork(address: string): SkeinError {
  const why = `It does not belong to any of this network's subnets`;
  return invalid(`Invalid address ${address}: ${why}`);
}

function lowestFree(name: string, half: NodeSubnet, used: ReadonlySet<string>): string {
  const subnet = Prefix.parse(half.subnet);
  const range = half.ipRange ? Prefix.parse(half.ipRange) : subnet;
  // Without a gateway, the first address probably belongs to a router that Skein does not know.
  const kept = [half.gateway || subnet.address(1), ...reservedOf(half)];
  const ends = new Set([subnet.network, ...kept, ...(subnet.family === 'ipv4' ? [subnet.broadcast] : [])]);
  // Both addresses of a /31 belong to hosts (RFC 3021).
  const taken = subnet.family === 'ipv4' && subnet.length === 31 ? new Set([half.gateway, ...reservedOf(half)]) : ends;
  for (let host = 0n; host < range.size; host++) {
    const address = range.address(host);
    if (!taken.has(address) && !used.has(address)) return address;
  }
  const family = subnet.family === 'ipv4' ? 'IPv4' : 'IPv6';
  throw new SkeinError(
    'ResourceExhausted',
    `no available ${family} addresses on this network's address pools: ${name}`,
  );
}

/** @returns a network's part of one family. @throws SkeinError InvalidArgument for addresses outside the subnet. */
export function halfOf(subnet: Prefix, wanted: Partial<NodeSubnet>, defaultGateway: string): NodeSubnet {
  const { ipRange, reserved = {} } = wanted;
  const gateway = wanted.gateway ? normalizeAddress(wanted.gateway) : defaultGateway;
  if (gateway !== '' && !subnet.contains(gateway)) {
    throw invalid(`no matching subnet for gateway ${gateway}`);
  }
  const range = ipRange ? Prefix.parse(ipRange) : subnet;
  if (!subnet.contains(range.network) || range.length < subnet.length) {
    const why = `parent subnet ${subnet} doesn't contain ip-range`;
    throw invalid(`invalid ip-range ${ipRange}: ${why}`);
  }
  for (const address of Object.values(reserved)) {
    if (subnet.contains(address)) continue;
    throw invalid(`no matching subnet for aux-address ${address}`);
  }
  const hasReserved = Object.keys(reserved).length > 0;
  return { subnet: subnet.toString(), gateway, ...(ipRange && { ipRange }), ...(hasReserved && { reserved }) };
}
