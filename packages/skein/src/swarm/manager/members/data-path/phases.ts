/** When a change of the data path enters its next phase. Pure. */

import { isIP } from 'node:net';
import type { DataPathReport } from '../../../../base/swarmkit/gen/dispatcher_pb.js';
import {
  type DataPathChange,
  type DataPathEnd,
  type Node,
  DataPathChange_Phase as Phase,
} from '../../../../base/swarmkit/gen/objects_pb.js';
import { isDown, isGone } from '../../model/tasks.ts';
import { runsSkein } from '../group/requirements.ts';
import { isReachable, keyBytes } from '../wireguard.ts';
import { hostName } from './paths.ts';

/** The last report of each node, by node ID. */
export type Reports = ReadonlyMap<string, DataPathReport>;

/** An error lists no more. */
const mostLines = 10;

/** @returns the nodes that a change waits for. A gone host learns of encrypted networks when it is back. */
export const participants = ({ encrypts }: DataPathChange, nodes: readonly Node[]): readonly Node[] =>
  encrypts.length > 0 ? nodes.filter((node) => runsSkein(node) && !isGone(node)) : nodes;

/**
 * Before SEND, any trouble undoes the change. Afterwards it waits for each node, because both paths work meanwhile, and a node
 * that has not followed may still run containers.
 * @param isOverdue the phase has lasted too long.
 */
export function advance(
  change: DataPathChange,
  nodes: readonly Node[],
  reports: Reports,
  isOverdue: boolean,
): DataPathChange {
  const awaited = nodes.filter((node) => !hasFinished(change, node, reports));
  if (change.phase === Phase.UNDO)
    return isOverdue || awaited.every(isDown) ? { ...change, phase: Phase.FAILED } : change;
  if (change.phase < Phase.SEND) {
    const failed = awaited.filter((node) => isOverdue || isDown(node) || reportOf(change, node, reports));
    const lines = failed.map((node) => `node ${hostName(node)} ${troubleOf(change, node, reports)}`);
    if (awaited.length === 0) lines.push(...lostPairs(change, nodes, reports));
    if (lines.length > 0) return { ...change, phase: Phase.UNDO, error: listOf(lines) };
  }
  // A node may get another address at any time.
  const endOf = ({ id }: Node) => {
    const end = reports.get(id)?.changeId === change.id ? reports.get(id)?.end : undefined;
    return end && isUsable(end) ? { ...end, nodeId: id } : undefined;
  };
  const ends =
    change.phase === Phase.OFFER && awaited.length === 0
      ? nodes.flatMap((node) => endOf(node) ?? [])
      : change.ends.map((end) => {
          const node = nodes.find(({ id }) => id === end.nodeId);
          const { vtep, advertiseAddr } = (node && endOf(node)) ?? end;
          return { ...end, vtep, advertiseAddr };
        });
  return { ...change, ends, phase: awaited.length === 0 ? change.phase + 1 : change.phase };
}

/** @returns a line about each node that has not finished the phase. */
export function awaitedNodes(change: DataPathChange, nodes: readonly Node[], reports: Reports): string[] {
  return nodes
    .filter((node) => !hasFinished(change, node, reports))
    .map((node) => `node ${hostName(node)} ${troubleOf(change, node, reports)}`);
}

function reportOf({ id, phase }: DataPathChange, node: Node, reports: Reports): DataPathReport | undefined {
  const report = reports.get(node.id);
  return report?.changeId === id && report.phase === phase ? report : undefined;
}

function hasFinished(change: DataPathChange, node: Node, reports: Reports): boolean {
  const report = reportOf(change, node, reports);
  // A node that has died since its report would hold up the phases from which there is no way back.
  return report !== undefined && errorOf(change, report) === '' && !(change.phase < Phase.SEND && isDown(node));
}

function errorOf({ phase, to }: DataPathChange, { error, end }: DataPathReport): string {
  if (error !== '' || phase !== Phase.OFFER) return error;
  if (end === undefined || !isUsable(end)) return `other nodes cannot use its address "${end?.vtep}"`;
  return to?.wireguard && end.wireguardKey.length !== keyBytes ? 'it has no key for WireGuard' : '';
}

const isUsable = ({ vtep, advertiseAddr }: DataPathEnd): boolean => isReachable(vtep) && isIP(advertiseAddr) !== 0;

function troubleOf(change: DataPathChange, node: Node, reports: Reports): string {
  if (isDown(node))
    return `is down: see "skein doctor". Only if it is gone for good: "docker node rm --force ${node.id}"`;
  const report = reportOf(change, node, reports);
  return report ? `has failed: ${errorOf(change, report)}` : 'has not answered';
}

function lostPairs(change: DataPathChange, nodes: readonly Node[], reports: Reports): string[] {
  const names = new Map(nodes.map((node) => [node.id, hostName(node)]));
  const lines = nodes.flatMap((node) =>
    Object.entries(reportOf(change, node, reports)?.unreached ?? {}).flatMap(([otherId, carrier]) => {
      if (!names.has(otherId)) return [];
      const pair = [hostName(node), names.get(otherId)].sort().join(' and ');
      const remedy = carrier.endsWith('large packets')
        ? "give the hosts' links the MTU that the way between them carries"
        : 'open it in the firewalls, in both directions';
      return `${pair} do not reach each other with ${carrier}: ${remedy}`;
    }),
  );
  return [...new Set(lines)].sort();
}

function listOf(lines: readonly string[]): string {
  const more = lines.length > mostLines ? [`and ${lines.length - mostLines} more`] : [];
  return [...lines.slice(0, mostLines), ...more].join('\n');
}
