/** Explains why a task does not go to the node that has its data. */
import { wordsForRefusals } from '../../../base/containers/task-waits.ts';
import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability } from '../../../base/swarmkit/gen/specs_pb.js';
import { mayLeaveDownNode } from '../data/failover.ts';
import { isDown, isOnNode, isOutdated, isSameSlot, isWanted } from '../model/tasks.ts';
import { availableFilter, type FilterContext, filters, fitFilter, refusalBy } from './filters.ts';
import type { NodeLoad } from './node-load.ts';

/** @returns why the node of a task's data does not take it, and whether that ends by itself. */
export function obstacleOn(
  context: FilterContext,
  task: Task,
  service: Service,
  load: NodeLoad | undefined,
): { why: string; isBrief: boolean; isFull?: true; predecessor?: Task | undefined } {
  const { tx } = context;
  if (!load) return { why: 'was removed from the swarm', isBrief: false };
  const { node } = load;
  const availability = node.spec?.availability ?? NodeSpec_Availability.ACTIVE;
  if (availability !== NodeSpec_Availability.ACTIVE)
    return { why: availability === NodeSpec_Availability.DRAIN ? 'is drained' : 'is paused', isBrief: false };
  const leaving = tx
    .tasksByNode(node.id)
    .filter((other) => isOnNode(other) && (!isWanted(other) || isSameSlot(other, task)));
  const refusal = load.without(leaving, () =>
    filters.find((filter) => filter !== availableFilter && filter !== fitFilter && !filter.passes(task, load, context)),
  );
  if (refusal)
    return { why: `cannot run the task (${wordsForRefusals([refusalBy(refusal, 1, node)])})`, isBrief: false };
  if (isDown(node))
    return {
      why: node.status?.hostAnswers ? 'answers, but its daemon does not' : 'is down',
      isBrief: !mayLeaveDownNode(tx, service, task, node),
    };
  if (!availableFilter.passes(task, load, context)) return { why: 'is not ready yet', isBrief: true };
  // An unfit node may recover within seconds, so the task stays with its data.
  if (node.status?.unfit) return { why: `cannot start tasks: ${node.status.unfit.subject}`, isBrief: true };
  const predecessor = leaving.find((other) => isWanted(other) && isOutdated(tx, service, other));
  return { why: 'has room when another task has stopped', isBrief: true, isFull: true, predecessor };
}
