/** Finds the tasks for which the scheduler knows a better node. */

import type { Service, Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../../store/index.ts';
import { hasData } from '../../data/data.ts';
import { isUpdating, isWanted, stateOf } from '../../model/tasks.ts';
import type { DryRun } from '../../placement/dry-run.ts';
import { place } from '../../placement/place.ts';
import { isBehind } from '../../replacement/queue.ts';

/** Also moves the tasks in the dry run. @param taskId limits the choice to one task. */
export function planMoves(
  tx: ReadTransaction,
  dryRun: DryRun,
  service: Service,
  taskId?: string,
): { tasks: Task[]; obstacle: string | undefined } {
  const running = tx.tasksByService(service.id).filter((task) => isWanted(task) && stateOf(task) === TaskState.RUNNING);
  const free = running.filter((task) => !hasData(tx, task));
  const obstacle = obstacleOf(tx, service, running, free);
  const candidates = free.filter(({ id }) => id === (taskId ?? id));
  return { tasks: obstacle ? [] : displace(dryRun, service, candidates), obstacle };
}

export const isReplicated = ({ spec }: Service): boolean => spec?.mode.case === 'replicated';

function obstacleOf(
  tx: ReadTransaction,
  service: Service,
  running: readonly Task[],
  free: readonly Task[],
): string | undefined {
  if (!isReplicated(service)) return 'it is not a replicated service';
  if (running.length > 0 && free.length === 0) return 'its tasks have data: use "skein volume move"';
  if (isUpdating(service)) return 'its update has not ended: see "skein service ps"';
  return isBehind(tx, service) ? 'its update has not ended: finish it, or roll it back' : undefined;
}

/** @returns the tasks for which the scheduler knows a strictly better node. */
function displace(dryRun: DryRun, service: Service, tasks: readonly Task[]): Task[] {
  const { loads } = dryRun;
  const left = Map.groupBy(tasks, ({ nodeId }) => nodeId);
  const displaced: Task[] = [];
  for (;;) {
    const [source] = loads
      .filter(({ node }) => left.get(node.id)?.length)
      .sort((a, b) => b.tasksOf(service.id) - a.tasksOf(service.id) || b.total - a.total);
    const task = source && left.get(source.node.id)?.pop();
    if (!source || !task) return displaced;
    dryRun.stop(task);
    const next = dryRun.taskOf({ service, slot: task.slot });
    const choice = place(dryRun, { task: next });
    const target = 'load' in choice ? choice.load : source;
    if ((target.tasksOf(service.id) - source.tasksOf(service.id) || target.total - source.total) < 0) {
      dryRun.start(next, { load: target, volumes: [] });
      displaced.push(task);
    } else {
      dryRun.keep(task);
      left.delete(source.node.id);
    }
  }
}
