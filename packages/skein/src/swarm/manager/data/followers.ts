/** Keeps guests with their hosts when those change their node, or start after them. */
import type { Task, VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { isOnNode, isWanted, satisfiesPlacement, stateOf } from '../model/tasks.ts';
import { isCurrent, isPath, Role } from './claims.ts';
import { policyOf, slotSpecOf } from './data.ts';
import { hostsOf } from './guests.ts';
import { contains } from './paths.ts';

const placesIn = (claims: readonly VolumeClaim[]): Map<string, string> =>
  new Map(
    claims.flatMap((claim) =>
      isCurrent(claim) && claim.role !== Role.READER ? [[`${claim.nodeId} ${claim.volume}`, claim.volume]] : [],
    ),
  );

/** @returns the volumes and paths that are written on other nodes than before. */
export function relocated(before: readonly VolumeClaim[], after: readonly VolumeClaim[]): string[] {
  if (before === after) return [];
  const [old, now] = [placesIn(before), placesIn(after)];
  return [...new Set([...old, ...now].flatMap(([place, volume]) => (old.has(place) && now.has(place) ? [] : volume)))];
}

/** A job that runs has begun with the right data. @returns the tasks of guests that are not with the data of these volumes. */
export function strandedGuests(tx: ReadTransaction, volumes: readonly string[]): Task[] {
  const isMeant = (name: string): boolean =>
    volumes.some((each) => each === name || (isPath(name) && (contains(each, name) || contains(name, each))));
  return (volumes.length > 0 ? tx.list('task') : []).filter((task) => {
    const isOpen = isOnNode(task) && isWanted(task) && !(task.jobIteration && stateOf(task) >= TaskState.RUNNING);
    const slot = isOpen ? slotSpecOf(tx, task) : undefined;
    if (!slot) return false;
    const couldRun = (id: string): boolean => {
      const node = tx.get('node', id);
      return node !== undefined && satisfiesPlacement(node, task.spec);
    };
    return hostsOf(tx, slot).some(
      ({ volume, nodeIds }) =>
        isMeant(volume) &&
        !nodeIds.includes(task.nodeId) &&
        (policyOf(tx, slot.service) !== 'follow' || nodeIds.some(couldRun)),
    );
  });
}
