/** Gives slots claims on their anonymous volumes. Only a node knows those of an image. */
import { hasFeature } from '../../../base/index.ts';
import type { Service, Task, VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { Inventory } from '../../rpc/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { createdMs, isAlive, isJob, isWanted, stateOf } from '../model/tasks.ts';
import { claimsIn, isCurrent, newClaim } from './claims.ts';
import { isMovable, mountsOf, serviceName, shares } from './data.ts';

export const runs = (task: Task): boolean => isWanted(task) && isAlive(task);

/** @returns whether the task's program may have written something. */
export function hasRun(task: Task): boolean {
  const state = stateOf(task);
  if (state === TaskState.REJECTED || state < TaskState.STARTING) return false;
  if (state <= TaskState.COMPLETE || state === TaskState.FAILED) return true;
  // A task that was shut down while it was held back has a container, too.
  // It counts, because such a task may add a missing claim, but never replaces one.
  return Boolean(task.status?.container?.containerId);
}

/** Sorts the tasks of a slot so that the one with its latest data comes last. */
export const byRecency = (a: Task, b: Task): number => Number(runs(a)) - Number(runs(b)) || createdMs(a) - createdMs(b);

/** A node of 0.5.0 keeps anonymous volumes only with `share`. */
const keepsVolumes = (tx: ReadTransaction, service: Service, nodeId: string): boolean =>
  !isJob(service) && (hasFeature(tx.get('node', nodeId) ?? {}, 'slot-volumes') || shares(service));

export function mayHaveSlotVolumes(tx: ReadTransaction, { serviceId, nodeId, status }: Task): boolean {
  const service = tx.get('service', serviceId);
  return (
    service !== undefined && status?.container?.slotVolumes?.names.length !== 0 && keepsVolumes(tx, service, nodeId)
  );
}

/**
 * The container of an earlier release has plain anonymous volumes, and a new one's may have no claims yet.
 * @returns the last task that has run in a slot, if its node has to be asked before the slot gets another one.
 */
export function donorOf(tx: ReadTransaction, { serviceId, serviceAnnotations, slot, nodeId }: Task): Task | undefined {
  const isClaimed = claimsIn(tx)
    .ofSlot(serviceAnnotations?.name ?? '', slot)
    .some((claim) => isCurrent(claim) && claim.serviceId === serviceId);
  const isOfSlot = (task: Task): boolean => task.slot === slot && (slot > 0n || task.nodeId === nodeId) && hasRun(task);
  const last = isClaimed ? undefined : tx.tasksByService(serviceId).filter(isOfSlot).sort(byRecency).at(-1);
  return last && mayHaveSlotVolumes(tx, last) ? last : undefined;
}

export function donorsOn(tx: ReadTransaction, nodeId: string): Task[] {
  return tx.tasksByNode(nodeId).filter((task) => mayHaveSlotVolumes(tx, task) && donorOf(tx, task)?.id === task.id);
}

/** @returns whether the slot's task runs without this anonymous volume: its image has changed, or a mount has taken the place. */
export function isUnmounted(tx: ReadTransaction, { serviceId, slot, nodeId, volume }: VolumeClaim): boolean {
  const tasks = tx.tasksByService(serviceId).filter((task) => task.slot === slot && runs(task) && hasRun(task));
  const lacks = ({ nodeId: place, status, spec }: Task): boolean =>
    place === nodeId &&
    status?.container?.slotVolumes?.names.includes(volume) === false &&
    !mountsOf(spec).some(({ source }) => source === volume);
  return tasks.length > 0 && tasks.every(lacks);
}

/** @returns claims for the anonymous volumes in a node's answer that lack one. */
export function anonymousClaims(tx: ReadTransaction, nodeId: string, { volumes }: Inventory): VolumeClaim[] {
  const owners = [...tx.tasksByNode(nodeId).filter(runs), ...donorsOn(tx, nodeId)];
  return volumes.flatMap(({ name: volume, slot: label, target, isEmpty }) => {
    const task = label && owners.find((each) => `${each.serviceId}.${each.slot}` === label);
    const service = task && tx.get('service', task.serviceId);
    if (!task || !service || !isMovable(service) || !keepsVolumes(tx, service, nodeId)) return [];
    if (claimsIn(tx).ofVolume(volume).some(isCurrent)) return [];
    const [{ id }, { slot }] = [service, task];
    const claim = newClaim(tx, {
      volume,
      nodeId,
      service: serviceName(service),
      slot,
      serviceId: id,
      userId: id,
      target,
    });
    return isEmpty && isUnmounted(tx, claim) ? [] : claim;
  });
}
