/** The ways from node networks to the outside. Pure functions. */
import type { Family } from '@skein/netlink';
import type { NodeNetwork } from './types.ts';

/**
 * @returns the gateway of a container's default route: a plain address, or '' if the route needs none. Undefined if the
 * network does not lead to the outside in this family.
 */
export function gatewayOf(network: NodeNetwork, family: Family): string | undefined {
  const half = family === 'ipv4' ? network : network.ipv6;
  if (half === undefined || isClosed(network)) return undefined;
  // The host routes the packets of such containers.
  if (network.driver === 'ipvlan' && network.options.ipvlan_mode?.startsWith('l3')) return '';
  return half.gateway || undefined;
}

/** @returns whether nothing leaves the network. Without a parent, a macvlan or ipvlan network leads nowhere. */
export const isClosed = ({ driver, internal, options }: NodeNetwork): boolean =>
  internal || (driver !== 'bridge' && !options.parent);
