/** Finds the tasks that `SERVICE[.SLOT]` means. */
import { hasFeature, SkeinError } from '../../base/index.ts';
import type { Node, Task } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State, TaskState } from '../../base/swarmkit/gen/types_pb.js';
import { type Control, isWanted } from '../../swarm/manager/index.ts';

export interface ChosenTask {
  readonly taskId: string;
  /** `SERVICE.SLOT` */
  readonly name: string;
  readonly nodeId: string;
  readonly host: string;
  /** It has started, and is not about to stop. */
  readonly isSettled: boolean;
  /** Why its node cannot serve. */
  readonly obstacle: SkeinError | undefined;
}

export type TaskSource = Pick<Control, 'findService' | 'store'>;
type TaskFeature = 'task-exec' | 'task-reach';

interface Placed {
  readonly task: Task;
  readonly node: Node;
  readonly obstacle: SkeinError | undefined;
}

/** A task whose health check has not passed yet is `STARTING`, and is often the one that needs a look. */
const hasProcess = ({ status }: Task): boolean =>
  status?.state === TaskState.RUNNING || status?.state === TaskState.STARTING;
const hostOf = (node: Node): string => node.description?.hostname ?? node.id;
/** The tasks of a global service have a node in place of a slot. */
const slotsOf = ({ task, node }: Placed): string[] =>
  task.slot === 0n ? [hostOf(node), node.id, '0'] : [String(task.slot)];

/**
 * @param target `SERVICE`, `SERVICE.SLOT`, `SERVICE.NODE` for a global service, or a task's full name.
 * @returns its running tasks, the best one first.
 * @throws SkeinError NotFound for the service, or Conflict without such a task.
 */
export function findTasks(control: TaskSource, target: string, feature: TaskFeature): [ChosenTask, ...ChosenTask[]] {
  const [name = '', ...rest] = target.split('.');
  const service = control.findService(name);
  const placed = control.store.view((tx) =>
    tx.tasksByService(service.id).flatMap((task) => {
      const node = hasProcess(task) ? tx.get('node', task.nodeId) : undefined;
      return node ? [{ task, node, obstacle: obstacleOf(task, node, feature) }] : [];
    }),
  );
  placed.sort((a, b) => rank(a) - rank(b) || Number(a.task.slot - b.task.slot) || a.task.id.localeCompare(b.task.id));
  const wanted = rest.join('.');
  const [first, ...more] = placed
    .filter(
      (each) => rest.length === 0 || slotsOf(each).some((slot) => [slot, `${slot}.${each.task.id}`].includes(wanted)),
    )
    .map((each) => ({
      taskId: each.task.id,
      name: `${service.spec?.annotations?.name}.${slotsOf(each)[0]}`,
      nodeId: each.node.id,
      host: hostOf(each.node),
      isSettled: isWanted(each.task) && each.task.status?.state === TaskState.RUNNING,
      obstacle: each.obstacle,
    }));
  if (first) return [first, ...more];
  const others = [...new Set(placed.map((each) => `${name}.${slotsOf(each)[0]}`))].slice(0, 10);
  const remedy = others.length > 0 ? `try ${others.join(', ')}` : `see "service ps ${name}"`;
  throw new SkeinError('Conflict', `${target} has no running task: ${remedy}`);
}

/** @throws SkeinError as `findTasks`, or why the task's node cannot serve. */
export function chooseTask(control: TaskSource, target: string, feature: TaskFeature = 'task-exec'): ChosenTask {
  const [chosen] = findTasks(control, target, feature);
  if (chosen.obstacle) throw chosen.obstacle;
  return chosen;
}

/** Prefers tasks that can be reached, then those that stay, then those that have started. */
function rank({ task, obstacle }: Placed): number {
  return (obstacle ? 4 : 0) + (isWanted(task) ? 0 : 2) + (task.status?.state === TaskState.RUNNING ? 0 : 1);
}

function obstacleOf(task: Task, node: Node, feature: TaskFeature): SkeinError | undefined {
  const where = `task ${task.id} runs on ${hostOf(node)}`;
  if (node.status?.state === NodeStatus_State.DOWN) return new SkeinError('Unavailable', `${where}, which is down`);
  if (hasFeature(node, feature)) return undefined;
  const container = task.status?.container?.containerId.slice(0, 12) || 'CONTAINER';
  const otherWay = feature === 'task-exec' ? `run "docker exec ${container} …" there, or ` : '';
  return new SkeinError('Unimplemented', `${where}, which has dockerd: ${otherWay}migrate it`);
}
