/** Finds the task that `SERVICE[.SLOT]` means. */
import { hasFeature, SkeinError } from '../../base/index.ts';
import type { Node, Task } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State, TaskState } from '../../base/swarmkit/gen/types_pb.js';
import { type Control, isWanted } from '../../swarm/manager/index.ts';

export interface ChosenTask {
  readonly taskId: string;
  readonly nodeId: string;
  readonly host: string;
}

interface Placed {
  readonly task: Task;
  readonly node: Node;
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
 * @throws SkeinError NotFound for the service, Conflict without such a task, or why its node cannot run commands.
 */
export function chooseTask(control: Pick<Control, 'findService' | 'store'>, target: string): ChosenTask {
  const [name = '', ...rest] = target.split('.');
  const service = control.findService(name);
  const placed = control.store.view((tx) =>
    tx.tasksByService(service.id).flatMap((task) => {
      const node = hasProcess(task) ? tx.get('node', task.nodeId) : undefined;
      return node ? [{ task, node }] : [];
    }),
  );
  placed.sort((a, b) => rank(a) - rank(b) || Number(a.task.slot - b.task.slot) || a.task.id.localeCompare(b.task.id));
  const wanted = rest.join('.');
  const chosen = placed.find(
    (each) => rest.length === 0 || slotsOf(each).some((slot) => [slot, `${slot}.${each.task.id}`].includes(wanted)),
  );
  if (chosen === undefined) {
    const others = [...new Set(placed.map((each) => `${name}.${slotsOf(each)[0]}`))].slice(0, 10);
    const remedy = others.length > 0 ? `try ${others.join(', ')}` : `see "service ps ${name}"`;
    throw new SkeinError('Conflict', `${target} has no running task: ${remedy}`);
  }
  const obstacle = obstacleOf(chosen);
  if (obstacle) throw obstacle;
  return { taskId: chosen.task.id, nodeId: chosen.node.id, host: hostOf(chosen.node) };
}

/** Prefers tasks that can be reached, then those that stay, then those that have started. */
function rank(placed: Placed): number {
  const { task } = placed;
  return (obstacleOf(placed) ? 4 : 0) + (isWanted(task) ? 0 : 2) + (task.status?.state === TaskState.RUNNING ? 0 : 1);
}

function obstacleOf({ task, node }: Placed): SkeinError | undefined {
  const where = `task ${task.id} runs on ${hostOf(node)}`;
  if (node.status?.state === NodeStatus_State.DOWN) return new SkeinError('Unavailable', `${where}, which is down`);
  if (hasFeature(node, 'task-exec')) return undefined;
  const container = task.status?.container?.containerId.slice(0, 12) || 'CONTAINER';
  return new SkeinError(
    'Unimplemented',
    `${where}, which has dockerd or an earlier release of Skein: run "docker exec ${container} …" there, or upgrade it`,
  );
}
