/**
 * IPv6 subnets for networks whose user chose none. Swarms have no IPv6 address pools, so the subnets are derived from
 * the IDs of swarm and network.
 */
import { uniqueLocalSubnets } from '../../../base/index.ts';
import { overlaps, parseSubnet, type Subnet } from '../../../base/network/subnet.ts';

/**
 * @returns a free /64 for the network: the one derived from its ID, or the next free one. undefined if all are taken.
 */
export function uniqueLocalSubnet(swarmId: string, networkId: string, taken: readonly Subnet[]): Subnet | undefined {
  const site = `skein IPv6 site of swarm ${swarmId}`;
  for (const text of uniqueLocalSubnets(site, `skein IPv6 subnet of network ${networkId}`)) {
    const candidate = parseSubnet(text);
    if (candidate && !taken.some((other) => overlaps(candidate, other))) return candidate;
  }
  return undefined;
}
