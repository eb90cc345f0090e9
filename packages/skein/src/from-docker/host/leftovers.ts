/** Removes what a stopped engine leaves in the kernel, and what would be in the other engine's way. */
import { join } from 'node:path';
import { Nftables, RouteSocket, Xfrm } from '@skein/netlink';
import { ignoring } from '../../base/index.ts';
import { defaultBridgeName, isOurAlias } from '../../net/links/index.ts';
import { requestId } from '../../net/overlay/encryption/associations.ts';
import { isMountedOnItself, mountsBelow, unmount } from '../../runtime/container/index.ts';
import { removalOfDockerRules } from './docker-rules.ts';
import { runIfInstalled, runProgram } from './executables.ts';

/** @param bridges those of dockerd's networks. */
export async function removeDockerLeftovers(execRoot: string, bridges: readonly string[]): Promise<void> {
  // The namespace of an overlay network would keep its VNI.
  for (const place of await mountsBelow(join(execRoot, 'netns'))) await unmount(place);
  removeVxlanDevices();
  removeBridges(bridges);
  for (const program of ['iptables', 'ip6tables']) {
    const removal = removalOfDockerRules(runIfInstalled(`${program}-save`, []) ?? '', bridges);
    if (removal !== '') runProgram(`${program}-restore`, ['--noflush', '--wait'], removal);
  }
  using nft = Nftables.open();
  for (const table of nft.tables()) if (table.name === 'docker-bridges') nft.deleteTable(table);
  removeAssociations();
}

/**
 * dockerd moves an overlay's VXLAN device back to the host before it deletes it, and may exit in between. The device keeps its VNI.
 * Its name has the VNI in hexadecimal, and the start of the network's ID.
 */
function removeVxlanDevices(): void {
  using route = RouteSocket.open();
  for (const { name, index, vxlan } of route.links.list()) {
    const [, vni] = /^vx-([0-9a-f]{6})-[0-9a-z]{5}$/.exec(name) ?? [];
    if (vni !== undefined && vxlan?.vni === Number.parseInt(vni, 16)) route.links.delete(index);
  }
}

/** A network may use a bridge of the user's, perhaps the one with the host's own address. That bridge has a port that is not a veth. */
export function removableBridges(names: readonly string[]): string[] {
  using route = RouteSocket.open();
  const links = route.links.list();
  return links
    .filter(({ name, kind, alias }) => kind === 'bridge' && names.includes(name) && !isOurAlias(alias))
    .filter(({ index }) => links.every((port) => port.master !== index || port.kind === 'veth'))
    .map(({ name }) => name);
}

function removeBridges(names: readonly string[]): void {
  using route = RouteSocket.open();
  const removable = removableBridges(names);
  for (const { name, index } of route.links.list()) if (removable.includes(name)) route.links.delete(index);
}

/** Both engines mark their IPsec state with the same number. */
function removeAssociations(): void {
  using xfrm = ignoring(['EPROTONOSUPPORT'], () => Xfrm.open());
  if (xfrm === undefined) return;
  for (const { spi, ...policy } of xfrm.listPolicies())
    if (policy.requestId === requestId && spi !== undefined) xfrm.deletePolicy({ ...policy, spi, requestId });
  for (const state of xfrm.listStates()) if (state.requestId === requestId) xfrm.deleteState(state);
}

/**
 * Where mounts are not shared, dockerd mounts its data root on itself, and does not always undo that. No volume could be renamed
 * out of it. dockerd's own marker does not tell, because its next start deletes it (moby daemon: setupDaemonRootPropagation).
 */
export async function releaseDataRoot({ dataRoot }: { dataRoot: string }): Promise<void> {
  if (!(await isMountedOnItself(dataRoot)) || (await mountsBelow(dataRoot)).length > 0) return;
  runProgram('umount', ['--lazy', dataRoot]);
}

/** docker0 needs its subnet back. A later skeind creates the bridge again. */
export function removeSkeinBridge(): void {
  using route = RouteSocket.open();
  const bridge = route.links.get(defaultBridgeName);
  if (bridge && isOurAlias(bridge.alias)) route.links.delete(bridge.index);
}

/** @returns whether iptables-legacy drops forwarded packets. Skein can only open the chain of iptables-nft. */
export function dropsInLegacyTables(): boolean {
  if (!runIfInstalled('iptables', ['--version'])?.includes('legacy')) return false;
  return /^:FORWARD DROP/m.test(runProgram('iptables-save', ['-t', 'filter']));
}
