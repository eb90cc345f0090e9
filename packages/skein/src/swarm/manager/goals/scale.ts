import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability, type ReplicatedJob } from '../../../base/swarmkit/gen/specs_pb.js';
import { TaskState, UpdateStatus_UpdateState } from '../../../base/swarmkit/gen/types_pb.js';
import type { WriteTransaction } from '../../store/index.ts';
import { hasData } from '../data/data.ts';
import { isUnreachable } from '../data/failover.ts';
import { skipsNode } from '../data/guests.ts';
import { isGlobal, isPresent, type Slot, slotsOf, wantedTasks } from '../data/slots.ts';
import { isDone, isUsable, isWanted, satisfiesPlacement, setDesiredState, stateOf } from '../model/tasks.ts';
import { createTask } from '../replacement/expected-ports.ts';
import { mayCreateTasks } from './cron/index.ts';
import { mayRestart } from './restart.ts';
import { workingTemplate } from './working-spec.ts';

/** Creates or removes slots until there are as many as the spec asks for. It does not look at the tasks' specs. */
export function scale(tx: WriteTransaction, service: Service, now: number): void {
  if (!mayCreateTasks(tx, service)) return;
  const mode = service.spec?.mode;
  if (mode?.case === 'replicatedJob') scaleReplicatedJob(tx, service, mode.value, now);
  else if (isGlobal(service)) scaleGlobal(tx, service, now);
  else scaleReplicated(tx, service, now);
}

/**
 * @returns whether a slot counts as filled: it has a wanted task, or its last task ended for good under the restart
 * policy. A rollback starts the latter again (swarmkit manager/orchestrator/restart: UpdatableTasksInSlot).
 */
export function isOccupied(service: Service, slot: Slot, now: number): boolean {
  if (wantedTasks(slot).length > 0) return true;
  if (service.updateStatus?.state === UpdateStatus_UpdateState.ROLLBACK_STARTED) return false;
  const last = slot.tasks.at(-1);
  return last !== undefined && !mayRestart(slot, last, now);
}

function scaleReplicated(tx: WriteTransaction, service: Service, now: number): void {
  const replicas = service.spec?.mode.case === 'replicated' ? Number(service.spec.mode.value.replicas) : 0;
  const slots = [...slotsOf(tx, service).values()];
  const occupied = slots.filter((slot) => isOccupied(service, slot, now));
  const kept = new Set(occupied);
  for (const slot of slots) if (!kept.has(slot)) removeTasks(tx, slot.tasks);
  // The lowest slots have the oldest data, and they are the ones that scaling up creates again.
  const withData = occupied.length > replicas && occupied.some(({ tasks }) => tasks.some((task) => hasData(tx, task)));
  const highest = occupied.toSorted((a, b) => Number(a.number - b.number)).slice(replicas);
  for (const slot of withData ? highest : surplus(occupied, occupied.length - replicas)) {
    if (tx.isFull) return;
    removeTasks(tx, slot.tasks);
  }

  const numbers = new Set(occupied.map((slot) => slot.number));
  for (let number = 1n; numbers.size < replicas && !tx.isFull; number++) {
    if (numbers.has(number)) continue;
    numbers.add(number);
    addSlot(tx, service, number, '', now);
  }
}

/**
 * Chooses slots to remove: first those that do not run, then the newest on the node with most of the service's tasks.
 */
function* surplus(slots: readonly Slot[], count: number): Iterable<Slot> {
  const left = slots.map((slot) => {
    const wanted = wantedTasks(slot);
    const running = wanted.find((task) => stateOf(task) === TaskState.RUNNING);
    return { slot, nodeId: running?.nodeId ?? '' };
  });
  const perNode = new Map<string, number>();
  const weight = (nodeId: string) => (nodeId === '' ? Number.POSITIVE_INFINITY : (perNode.get(nodeId) ?? 0));
  for (const { nodeId } of left) perNode.set(nodeId, (perNode.get(nodeId) ?? 0) + 1);
  for (let chosen = 0; chosen < count; chosen++) {
    const worst = left.reduce((a, b) =>
      weight(b.nodeId) > weight(a.nodeId) || (weight(b.nodeId) === weight(a.nodeId) && b.slot.number > a.slot.number)
        ? b
        : a,
    );
    left.splice(left.indexOf(worst), 1);
    perNode.set(worst.nodeId, (perNode.get(worst.nodeId) ?? 0) - 1);
    yield worst.slot;
  }
}

/**
 * Runs as many tasks at a time as the job allows, until each slot (counted from 0) has completed. A slot that used up
 * its restarts is left alone.
 */
function scaleReplicatedJob(tx: WriteTransaction, service: Service, job: ReplicatedJob, now: number): void {
  const occupied = [...slotsOf(tx, service).values()].filter((slot) => isOccupied(service, slot, now));
  const active = occupied.filter((slot) => wantedTasks(slot).some((task) => !isDone(task))).length;
  const numbers = new Set(occupied.map((slot) => slot.number));
  let free = Number(job.maxConcurrent) - active;
  for (let number = 0n; number < job.totalCompletions && free > 0 && !tx.isFull; number++) {
    if (numbers.has(number)) continue;
    addSlot(tx, service, number, '', now);
    free--;
  }
}

/**
 * Keeps one task on each usable node that meets the constraints. Paused and unreachable nodes keep their task but get
 * no new one.
 */
function scaleGlobal(tx: WriteTransaction, service: Service, now: number): void {
  const slots = slotsOf(tx, service);
  for (const node of tx.list('node')) {
    if (tx.isFull) return;
    const slot = slots.get(node.id);
    slots.delete(node.id);
    const isPermitted = satisfiesPlacement(node, service.spec?.task);
    if (!isUsable(node) || !isPermitted) {
      for (const task of slot ? wantedTasks(slot) : [])
        if (!isDone(task) && !(isPermitted && isUnreachable(tx, task)))
          setDesiredState(tx, task.id, TaskState.SHUTDOWN);
    } else if (!(slot && isOccupied(service, slot, now)) && node.spec?.availability !== NodeSpec_Availability.PAUSE) {
      if (!skipsNode(tx, service, node.id)) addSlot(tx, service, 0n, node.id, now);
    }
  }
  for (const slot of slots.values()) removeTasks(tx, slot.tasks);
}

function addSlot(tx: WriteTransaction, service: Service, slot: bigint, nodeId: string, now: number): void {
  const working = workingTemplate(tx, service, now);
  const node = tx.get('node', nodeId);
  // Only the new spec may allow this node of a global service.
  const template = node && !satisfiesPlacement(node, working.spec?.task) ? service : working;
  createTask(tx, { service: template, slot, nodeId, start: 'now', now });
}

/** Ends the running tasks of a job's earlier iterations. Completed ones stay as history. */
export function endEarlierIterations(tx: WriteTransaction, service: Service): void {
  const earlier = tx.tasksByService(service.id).filter((task) => !isPresent(service, task) && isWanted(task));
  const running = earlier.filter((task) => !isDone(task));
  removeTasks(tx, running);
}

/** Removes tasks until the transaction is full. The reaper deletes them when they have ended. */
export function removeTasks(tx: WriteTransaction, tasks: readonly Task[]): void {
  for (const task of tasks) if (!tx.isFull) setDesiredState(tx, task.id, TaskState.REMOVE);
}
