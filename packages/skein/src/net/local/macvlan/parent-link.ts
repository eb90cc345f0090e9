/** The host's link below the containers of a macvlan or ipvlan network. */
import { type Link, type NetworkNamespace, RouteSocket } from '@skein/netlink';
import { SkeinError } from '../../../base/index.ts';
import { isMarked, linkAlias } from '../../links/index.ts';

/** Device group of the parent links that Skein creates: 'SP' in ASCII. */
export const parentGroup = 0x5350;
/** VLANs 0 and 4095 are reserved (IEEE 802.1Q). */
const lastVlan = 4094;

/**
 * @returns the parent link. Creates a VLAN link such as `eth0.50` if it does not exist, and a dummy link for a network
 * without a parent.
 * @throws SkeinError in Docker's words if the host has no such link.
 */
export function ensureParent(host: NetworkNamespace, name: string, hasParent: boolean): Link {
  using route = RouteSocket.open(host);
  const present = route.links.get(name);
  const alias = linkAlias('parent', name);
  if (present !== undefined) {
    const isWhole = present.up && present.alias === alias;
    if (isMarked(present, alias, parentGroup) && !isWhole) route.links.set(present.index, { alias, up: true });
    return present;
  }
  const common = { name, alias, deviceGroup: parentGroup, up: true };
  try {
    if (!hasParent) return route.links.create({ ...common, kind: 'dummy' });
    const { parent, id } = parseVlan(route, name);
    return route.links.create({ ...common, kind: 'vlan', parent, id });
  } catch (cause) {
    if (cause instanceof SkeinError) throw cause;
    const what = hasParent
      ? `create the VLAN link ${name}`
      : 'create a network without a parent: it needs a dummy link';
    throw new SkeinError('FailedPrecondition', `cannot ${what}: ${String(cause)}`, { cause });
  }
}

/** Removes the link if Skein created it. */
export function removeParent(host: NetworkNamespace, name: string): void {
  using route = RouteSocket.open(host);
  const link = route.links.get(name);
  if (link !== undefined && isMarked(link, linkAlias('parent', name), parentGroup)) route.links.delete(link.index);
}

/** Parses `eth0.50`. @returns the index of `eth0`, and 50. */
function parseVlan(route: RouteSocket, name: string): { parent: number; id: number } {
  const [parentName = '', vlan, more] = name.split('.');
  const parent = route.links.get(parentName);
  if (vlan === undefined || parent === undefined) {
    throw new SkeinError('Unknown', `-o parent interface was not found on the host: ${parentName}`);
  }
  if (more !== undefined) {
    const form = 'name.vlan_id, ex. eth0.10 for vlan 10';
    throw new SkeinError('Unknown', `required interface name format is: ${form}, instead received ${name}`);
  }
  const id = /^\d+$/.test(vlan) ? Number(vlan) : Number.NaN;
  if (Number.isNaN(id)) {
    throw new SkeinError('Unknown', `unable to parse a valid vlan id from: ${vlan} (ex. eth0.10 for vlan 10)`);
  }
  if (id < 1 || id > lastVlan) {
    throw new SkeinError('Unknown', `vlan id must be between 1-${lastVlan}, received: ${id}`);
  }
  return { parent: parent.index, id };
}
