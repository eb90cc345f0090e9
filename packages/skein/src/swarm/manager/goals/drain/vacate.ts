/**
 * Moves the tasks without data off a host that is about to shut down. Unlike a drain, this moves no volume and leaves the
 * availability alone. The host or `skein cluster reboot` repeats its request, and each request takes one step from the store.
 * So a new leader continues, and the mark on the node lapses if the requests end.
 */
import type { Vacating } from '../../../../base/engine-api/index.ts';
import type { Node, Service, Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import { RestartPolicy_RestartCondition as Condition, TaskState } from '../../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../../store/index.ts';
import { hasData, serviceName } from '../../data/data.ts';
import { slotKey, slotsOf } from '../../data/slots.ts';
import { isAlive, isOnNode, isUnfinished, isWanted, setDesiredState, templateOf } from '../../model/tasks.ts';
import { Simulation } from '../../placement/simulation.ts';
import { arrivalOf, startMs } from '../../replacement/arrival.ts';
import { displaceTasks, isBehind, isUpdating, pausesService } from '../../replacement/displace.ts';
import { createTask } from '../../replacement/expected-ports.ts';
import { mayRestart } from '../index.ts';
import { nameOfSlot } from '../moves/plan.ts';
import { callOffHandover } from './handover.ts';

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
  const simulation = new Simulation(tx, now);
  const others = simulation.loads.filter(({ node }) => node.id !== nodeId);
  const reasonToStay = (service: Service, task: Task): string | undefined => {
    const mode = service.spec?.mode.case;
    const slot = slotsOf(tx, service).get(slotKey(service, task));
    if (!slot || !mayRestart(slot, task, now)) return noSuccessor;
    if (mode !== 'replicated') return mode === 'global' ? 'its service is global' : 'it belongs to a job';
    if (hasData(tx, task)) return 'it has data';
    if (successorOf(tx, task)?.nodeId) return undefined;
    const next = simulation.taskOf({ service, slot: task.slot });
    const choice = simulation.choose(next, others);
    if ('reason' in choice) return 'no other node can run it';
    choice.load.put(next);
    return undefined;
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

const isDisplaced = ({ displacedTasks }: Service, { id }: Task): boolean => displacedTasks.includes(id);

/** @returns why no update can replace the tasks. Displacing them would continue an update that has paused. */
function obstacleOf(tx: ReadTransaction, service: Service): string | undefined {
  if (isUpdating(service) || !isBehind(tx, service)) return undefined;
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
  const isFirst = mark(tx, nodeId, staying, now);
  const obstacles: string[] = [];
  for (const [service, tasks] of moving) {
    // An earlier attempt may have left its update paused. The first step tries again.
    const hasFailed = !isFirst && !isUpdating(service) && tasks.some((task) => isDisplaced(service, task));
    const obstacle = hasFailed ? failureOf(service) : obstacleOf(tx, service);
    if (haste === 'now' || (haste === 'soon' && obstacle)) replaceAtOnce(tx, service, tasks, now);
    else if (obstacle) obstacles.push(obstacle);
    else displace(tx, service, tasks, now);
  }
  const Moving = tx.tasksByNode(nodeId).flatMap((task) => {
    const service = tx.get('service', task.serviceId);
    if (!service) return [];
    const isHere = isWanted(task) && [...moving.values()].some((tasks) => tasks.some(({ id }) => id === task.id));
    const isLeaving = !isWanted(task) && (isOnNode(task) || isDisplaced(service, task)) && isReplicated(service);
    if (!isHere && !isLeaving) return [];
    const slot = nameOfSlot(task);
    const wait = arrivalOf(tx, slot, nodeId, now - startMs);
    // An earlier move of a slot that has returned.
    if (!isHere && !isOnNode(task) && (!wait || successorOf(tx, task)?.nodeId === nodeId)) return [];
    if (wait && isDisplaced(service, task) && !isUpdating(service) && !isHere) obstacles.push(failureOf(service));
    else if (wait?.patienceMs === 0 && isDisplaced(service, task)) obstacles.push(wait.message);
    const why = isUpdating(service) ? service.updateStatus?.message : undefined;
    const Message = (wait?.patienceMs ?? startMs) < startMs ? (wait?.message ?? '') : (why ?? '');
    return [{ ...slot, Pauses: pausesService(tx, service), Message }];
  });
  return { Moving, Staying: staying.map(viewOf), Obstacles: [...new Set(obstacles)] };
}

const isReplicated = ({ spec }: Service): boolean => spec?.mode.case === 'replicated';
const failureOf = (service: Service): string => `service ${serviceName(service)}: ${service.updateStatus?.message}`;

/** Joins another displacement, as of a second host that shuts down. An update of the spec replaces the tasks by itself, or ends first. */
function displace(tx: WriteTransaction, service: Service, tasks: readonly Task[], now: number): void {
  if (isUpdating(service) && (service.displacedTasks.length === 0 || tasks.every((task) => isDisplaced(service, task))))
    return;
  const earlier = isUpdating(service) ? service.displacedTasks.flatMap((id) => tx.get('task', id) ?? []) : [];
  displaceTasks(tx, service, [...new Set([...earlier, ...tasks])], 'moving tasks off a host that shuts down', now);
}

/** Each successor starts when its predecessor has stopped. A task that has a successor already serves as long as it can. */
function replaceAtOnce(tx: WriteTransaction, service: Service, tasks: readonly Task[], now: number): void {
  for (const task of tasks) {
    if (tx.isFull || successorOf(tx, task)) continue;
    setDesiredState(tx, task.id, TaskState.SHUTDOWN);
    const template = templateOf(service, task, isUnfinished(service));
    createTask(tx, { service: template, slot: task.slot, nodeId: '', start: 'held', now });
  }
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
export function callOffVacating(tx: WriteTransaction, nodeId: string, now: number): void {
  const node = tx.get('node', nodeId);
  if (!node?.status?.vacatedUntilMs) return;
  tx.update('node', { ...node, interruptedTasks: [], status: { ...node.status, vacatedUntilMs: 0 } });
  const services = new Set(tx.tasksByNode(nodeId).map(({ serviceId }) => serviceId));
  callOffHandover(tx, nodeId, [...services], now);
}
