/** Finds the tasks that began before their service kept anonymous volumes, such as those of 0.2.0. Their slots adopt these. */
import type { Service, Task, VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { Inventory } from '../../rpc/index.ts';
import { volumePolicyOf } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { createdMs, isAlive, isWanted, stateOf } from '../tasks.ts';
import { claimsIn, isCurrent, newClaim } from './claims.ts';
import { serviceName, shares } from './data.ts';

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

const keepsVolumes = (service: Service | undefined): boolean =>
  service?.spec?.mode.case === 'replicated' && shares(service);
const isEarlier = ({ serviceAnnotations }: Task): boolean => volumePolicyOf(serviceAnnotations?.labels) !== 'share';

/** @returns the last task that has run in a slot, if the slot has to adopt its anonymous volumes. */
export function donorOf(tx: ReadTransaction, { serviceId, slot }: Pick<Task, 'serviceId' | 'slot'>): Task | undefined {
  if (!keepsVolumes(tx.get('service', serviceId))) return undefined;
  const history = tx.tasksByService(serviceId).filter((task) => task.slot === slot && hasRun(task));
  const last = history.sort(byRecency).at(-1);
  return last && isEarlier(last) ? last : undefined;
}

export function donorsOn(tx: ReadTransaction, nodeId: string): Task[] {
  return tx.tasksByNode(nodeId).filter((task) => isEarlier(task) && donorOf(tx, task)?.id === task.id);
}

/** Only a node knows the volumes of an image. @returns claims for the anonymous volumes in its answer that lack one. */
export function anonymousClaims(tx: ReadTransaction, nodeId: string, { volumes }: Inventory): VolumeClaim[] {
  const owners = [...tx.tasksByNode(nodeId).filter(isWanted), ...donorsOn(tx, nodeId)];
  return volumes.flatMap(({ name: volume, slot: label }) => {
    const task = label && owners.find((each) => `${each.serviceId}.${each.slot}` === label);
    const service = task && tx.get('service', task.serviceId);
    if (!task || !service || !shares(service) || claimsIn(tx).ofVolume(volume).some(isCurrent)) return [];
    const { id } = service;
    return newClaim(tx, { volume, nodeId, service: serviceName(service), slot: task.slot, serviceId: id, userId: id });
  });
}
