/**
 * The clients whose address a task must not see: those in the subnets of its own networks. The task would send its answers
 * there, or mistake the client for a neighbour or for itself. Its record lists these subnets for the entrances. Pure.
 */
import { addressBits, type Family, InvalidAddressError, Prefix } from '@skein/netlink';

/** Per family. A record has to fit into one datagram of gossip. */
const maximumSubnets = 8;
const families: readonly Family[] = ['ipv4', 'ipv6'];

/** @returns few subnets that contain all of these, for a task's record. If there are too many, they become wider. */
export function coveringSubnets(subnets: readonly string[]): string[] {
  const prefixes = subnets.map((subnet) => Prefix.parse(subnet));
  return families.flatMap((family) => cover(prefixes, family));
}

/** @returns the subnets of a record in one family, or undefined if one is invalid. Other nodes wrote them. */
export function readSubnets(subnets: readonly string[], family: Family): string[] | undefined {
  try {
    const prefixes = subnets.map((subnet) => Prefix.parse(subnet));
    return prefixes.some(({ length }) => length === 0) ? undefined : cover(prefixes, family);
  } catch (error) {
    if (error instanceof InvalidAddressError) return undefined;
    throw error;
  }
}

function cover(prefixes: readonly Prefix[], family: Family): string[] {
  const own = prefixes.filter((prefix) => prefix.family === family);
  // The kernel would list a subnet of one address without its length, and the rule would never compare as equal.
  for (let longest = addressBits(family) - 1; ; longest--) {
    const wider = new Set(own.map(({ network, length }) => `${Prefix.of(network, Math.min(length, longest))}`));
    if (wider.size <= maximumSubnets) return [...wider].sort();
  }
}
