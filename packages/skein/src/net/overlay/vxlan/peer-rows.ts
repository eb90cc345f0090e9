/** Makes the neighbour and forwarding rows of a VXLAN device match the peer records. */
import { type FdbEntry, type Link, type NetworkNamespace, RouteSocket } from '@skein/netlink';
import { vxlanName } from '../../links/index.ts';
import { floodMac } from '../broadcast/index.ts';
import { diffRows, type PeerRows } from '../peers/peers.ts';
import type { RowDifference } from '../types.ts';

/** Number of rows that were written and removed. */
export interface RowCounts {
  replaced: number;
  removed: number;
  /** Rows of `written` that another program had changed or removed. */
  changed: number;
}

/**
 * Writes missing and wrong rows, then removes unknown ones if `prune` is set. Without `prune`, rows of an earlier daemon
 * stay until the gossip is complete.
 * @param known the device's rows. Undefined = read them from the kernel.
 * @param written the rows that were written last, to count changes by other programs.
 */
export function reconcilePeerRows(
  overlay: NetworkNamespace,
  position: number,
  desired: PeerRows,
  prune: boolean,
  known?: PeerRows,
  written?: PeerRows,
): RowCounts {
  using route = RouteSocket.open(overlay);
  const tunnel = tunnelOf(route, position);
  const { index } = tunnel;
  const actual = known ?? readPeerRows(route, tunnel);
  const neighbourChanges = diffRows(desired.neighbours, actual.neighbours, prune);
  const forwardingChanges = diffRows(desired.forwarding, actual.forwarding, prune);

  for (const [mac, destination] of forwardingChanges.replace) route.fdb.replace({ index, mac, destination });
  for (const [ip, mac] of neighbourChanges.replace) route.neighbours.replace({ index, ip, mac });
  for (const ip of neighbourChanges.remove) route.neighbours.delete({ index, ip });
  for (const mac of forwardingChanges.remove) route.fdb.delete({ index, mac });
  return {
    replaced: neighbourChanges.replace.length + forwardingChanges.replace.length,
    removed: neighbourChanges.remove.length + forwardingChanges.remove.length,
    changed: written === undefined ? 0 : differences(written, actual, false).length,
  };
}

/** @returns the rows of a subnet's tunnel, or undefined if it has no tunnel. */
export function presentPeerRows(overlay: NetworkNamespace, position: number): PeerRows | undefined {
  using route = RouteSocket.open(overlay);
  const tunnel = route.links.get(vxlanName(position));
  return tunnel && readPeerRows(route, tunnel);
}

/** @returns how the tunnel of a subnet differs, or undefined if it is as it should be. */
export function inspectTunnel(overlay: NetworkNamespace, position: number, vni: number): RowDifference | undefined {
  using route = RouteSocket.open(overlay);
  const key = vxlanName(position);
  const actual = route.links.get(key)?.vxlan?.vni;
  if (actual === vni) return undefined;
  return { table: 'tunnel', key, expected: `VNI ${vni}`, actual: actual === undefined ? undefined : `VNI ${actual}` };
}

/** Compares the device's rows with the desired ones, without changing anything. @param prune includes unknown rows. */
export function inspectPeerRows(
  overlay: NetworkNamespace,
  position: number,
  desired: PeerRows,
  prune: boolean,
): RowDifference[] {
  using route = RouteSocket.open(overlay);
  return differences(desired, readPeerRows(route, tunnelOf(route, position)), prune);
}

function differences(desired: PeerRows, actual: PeerRows, prune: boolean): RowDifference[] {
  return (['neighbours', 'forwarding'] as const).flatMap((table) => {
    const { replace, remove } = diffRows(desired[table], actual[table], prune);
    return [
      ...replace.map(([key, expected]) => ({ table, key, expected, actual: actual[table].get(key) })),
      ...remove.map((key) => ({ table, key, actual: actual[table].get(key) })),
    ];
  });
}

function tunnelOf(route: RouteSocket, position: number): Link {
  const link = route.links.get(vxlanName(position));
  if (link === undefined) throw new Error(`link ${vxlanName(position)} has disappeared`);
  return link;
}

function readPeerRows(route: RouteSocket, { index, vxlan }: Link): PeerRows {
  const permanent = route.neighbours.list({ index }).filter((entry) => entry.state === 'permanent');
  // `broadcast/` owns them. Only its tunnels leave ARP to the containers.
  const isFloodRow = ({ mac }: FdbEntry): boolean => mac === floodMac && vxlan?.proxy === false;
  const forwarding = route.fdb.list({ index }).filter((row) => isTunnelRow(row) && !isFloodRow(row));
  return {
    neighbours: new Map(permanent.map((row) => [row.ip, row.mac ?? ''])),
    forwarding: new Map(forwarding.map((row) => [row.mac, row.destination ?? ''])),
  };
}

function isTunnelRow(entry: FdbEntry): boolean {
  return entry.flags === 'self' && entry.destination !== undefined;
}
