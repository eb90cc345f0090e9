/**
 * Moves the tasks without data off a host that is about to shut down. Unlike a drain, this moves no volume and leaves the
 * availability alone. The host or `skein cluster reboot` repeats its request, and each request takes one step from the store.
 * So a new leader continues, and the mark on the node lapses if the requests end.
 */

import type { Vacating } from '../../../../base/engine-api/index.ts';
import type { Node, Service, Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import { RestartPolicy_RestartCondition as Condition } from '../../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../../store/index.ts';
import { hasData, serviceName } from '../../data/data.ts';
import { nameOfSlot, slotKey, slotsOf } from '../../data/slots.ts';
import { defineCause, isQueued, Pace } from '../../model/replacement.ts';
import { isAlive, isOnNode, isWanted } from '../../model/tasks.ts';
import { DryRun } from '../../placement/dry-run.ts';
import { arrivalOf } from '../../replacement/arrival.ts';
import { replaceNow } from '../../replacement/begin.ts';
import { callOff, enqueue, failureOf, hasStalled, pausesService } from '../../replacement/queue.ts';
import { mayRestart } from '../index.ts';

const shutdown = defineCause({ name: 'shutdown', rank: 20, pace: Pace.QUEUE, prepares: true, leaves: true });
const urgentShutdown = defineCause({ name: 'urgent shutdown', rank: 50, leaves: true });

/** The mark lasts this long, and is renewed after half of that. In milliseconds. */
export const vacateMs = 60_000;

/**
 * `careful`: a task that cannot be replaced as in an update keeps running, and is an obstacle. `soon`: the host goes anyway, so
 * such a task is replaced as after a failure. `now`: so are all tasks.
 */
export type Haste = 'careful' | 'soon' | 'now';

interface Stay {
  readonly task: Task;
  readonly reason: string;
}

const noSuccessor = 'its restart policy allows no successor';
const viewOf = ({ task, reason }: Stay) => ({ ...nameOfSlot(task), Reason: reason, Ends: reason === noSuccessor });

/** @returns the node's tasks that can move, by service, and the others. */
function sortTasks(tx: ReadTransaction, nodeId: string, now: number) {
  const [moving, staying] = [new Map<Service, Task[]>(), [] as Stay[]];
  const marked = (node: Node): Node =>
    node.id === nodeId && node.status ? { ...node, status: { ...node.status, vacatedUntilMs: now + vacateMs } } : node;
  const dryRun = new DryRun(tx, now, { nodes: tx.list('node').map(marked) });
  const reasonToStay = (service: Service, task: Task): string | undefined => {
    const mode = service.spec?.mode.case;
    const slot = slotsOf(tx, service).get(slotKey(service, task));
    if (!slot || !mayRestart(slot, task, now)) return noSuccessor;
    if (mode !== 'replicated') return mode === 'global' ? 'its service is global' : 'it belongs to a job';
    if (hasData(tx, task)) return 'it has data';
    if (successorOf(tx, task)?.nodeId) return undefined;
    dryRun.stop(task);
    if ('load' in dryRun.schedule({ task: dryRun.taskOf({ service, slot: task.slot }) })) return undefined;
    dryRun.keep(task);
    return 'no other node can run it';
  };
  const present = tx.tasksByNode(nodeId).filter((task) => isWanted(task) && isOnNode(task));
  // A fixed order gives the same tasks the room on other nodes in each step.
  for (const task of present.sort((a, b) => a.id.localeCompare(b.id))) {
    const service = tx.get('service', task.serviceId);
    if (!service) continue;
    const reason = reasonToStay(service, task);
    if (reason) staying.push({ task, reason });
    else moving.set(service, [...(moving.get(service) ?? []), task]);
  }
  return { moving, staying };
}

const successorOf = (tx: ReadTransaction, { id, serviceId, slot }: Task): Task | undefined =>
  tx
    .tasksByService(serviceId)
    .find((other) => other.id !== id && other.slot === slot && isWanted(other) && isAlive(other));

/** @returns why the service's tasks cannot be queued. */
function obstacleOf(tx: ReadTransaction, service: Service): string | undefined {
  if (!hasStalled(tx, service)) return undefined;
  return `the update of ${serviceName(service)} has not ended: finish it, or roll it back`;
}

/** Tells what `vacate` would do. */
export function planVacating(tx: ReadTransaction, nodeId: string, now: number): Vacating {
  const { moving, staying } = sortTasks(tx, nodeId, now);
  return {
    Moving: [...moving].flatMap(([service, tasks]) =>
      tasks.map((task) => ({ ...nameOfSlot(task), Pauses: pausesService(tx, service), Message: '' })),
    ),
    Staying: staying.map(viewOf),
    Obstacles: [...moving.keys()].flatMap((service) => obstacleOf(tx, service) ?? []),
  };
}

/** Takes one step. @returns the tasks that do not run on another node yet, and what has failed. */
export function vacate(tx: WriteTransaction, nodeId: string, haste: Haste, now: number): Vacating {
  const { moving, staying } = sortTasks(tx, nodeId, now);
  // An earlier attempt may have left failures.
  if (mark(tx, nodeId, staying, now)) callOff(tx, tx.tasksByNode(nodeId), shutdown);
  const failed = tx.tasksByNode(nodeId).filter((task) => failureOf(task) !== undefined);
  const obstacles = failed.flatMap((task) => failureOf(task) ?? []);
  for (const [service, tasks] of moving) {
    const obstacle = obstacleOf(tx, service);
    const isStuck = obstacle !== undefined || failed.some(({ serviceId }) => serviceId === service.id);
    if (obstacle) obstacles.push(obstacle);
    if (haste === 'now' || (haste === 'soon' && isStuck)) {
      // A task that has a successor already serves as long as it can.
      for (const task of tasks) if (!tx.isFull && !successorOf(tx, task)) replaceNow(tx, [task], urgentShutdown, now);
    } else if (!isStuck) enqueue(tx, service, tasks, shutdown, now);
  }
  const movingIds = new Set([...moving.values()].flat().map(({ id }) => id));
  const Moving = tx.tasksByNode(nodeId).flatMap((task) => {
    const service = tx.get('service', task.serviceId);
    const isHere = isWanted(task) ? movingIds.has(task.id) : isOnNode(task);
    if (service?.spec?.mode.case !== 'replicated' || !(isHere || hasJustLeft(task, now))) return [];
    const wait = arrivalOf(tx, nameOfSlot(task), nodeId, now);
    // A planned reboot has the time to watch the successor.
    if (!isHere && !wait && !(haste === 'careful' && isQueued(task))) return [];
    return [{ ...nameOfSlot(task), Pauses: pausesService(tx, service), Message: wait?.message ?? '' }];
  });
  return { Moving, Staying: staying.map(viewOf), Obstacles: [...new Set(obstacles)] };
}

function hasJustLeft(task: Task, now: number): boolean {
  const { cause, sinceMs = 0 } = task.replacement ?? {};
  return !isWanted(task) && (isQueued(task) || (cause?.name === urgentShutdown.name && now - sinceMs < vacateMs));
}

/** @returns whether the node had no mark. */
function mark(tx: WriteTransaction, nodeId: string, staying: readonly Stay[], now: number): boolean {
  const node = tx.get('node', nodeId);
  if (!node?.status) return false;
  const { vacatedUntilMs } = node.status;
  const interruptedTasks = staying
    .filter(({ task }) => !task.jobIteration && task.spec?.restart?.condition === Condition.ON_FAILURE)
    .map(({ task }) => task.id);
  if (vacatedUntilMs < now + vacateMs / 2 || interruptedTasks.join() !== node.interruptedTasks.join())
    tx.update('node', { ...node, interruptedTasks, status: { ...node.status, vacatedUntilMs: now + vacateMs } });
  return vacatedUntilMs === 0;
}

/** Another leader's clock may have been ahead. */
export const hasLapsed = ({ status }: Node, now: number): boolean =>
  !!status?.vacatedUntilMs && Math.abs(status.vacatedUntilMs - vacateMs - now) > vacateMs;

/** The host stays: it gets tasks again, and keeps those that still serve there. */
export function callOffVacating(tx: WriteTransaction, nodeId: string): void {
  const node = tx.get('node', nodeId);
  if (!node?.status?.vacatedUntilMs) return;
  tx.update('node', { ...node, interruptedTasks: [], status: { ...node.status, vacatedUntilMs: 0 } });
  callOff(tx, tx.tasksByNode(nodeId), shutdown);
}
