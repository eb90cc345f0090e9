import type { Node, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { taskNameOf } from '../../template/index.ts';
import type { LoopTask } from '../model/loop.ts';
import { isAlive, isDown, isUsable, isWanted } from '../model/tasks.ts';

/** Logs tasks that are replaced because of their node, which no user asked for. Failures are in the log of the node. */
export const replacementLog: LoopTask = {
  name: 'replacement log',
  notice(events, { store, logger }) {
    for (const { table, action, object, previous } of events) {
      if (table !== 'task' || action !== 'update') continue;
      const [task, before] = [object as Task, previous as Task];
      if (!isWanted(before) || isWanted(task) || !isAlive(task) || task.nodeId === '') continue;
      const node = store.view((tx) => tx.get('node', task.nodeId));
      const fields = { task: taskNameOf(task), node: node?.description?.hostname ?? task.nodeId };
      if (!isUsable(node))
        logger.warn({ ...fields, reason: reasonOf(node) }, 'a task was replaced because of its node');
    }
    return false;
  },
  run: () => undefined,
};

function reasonOf(node: Node | undefined): string {
  if (node === undefined) return 'the node was removed';
  return isDown(node) ? `the node is down: ${node.status?.message}` : 'the node is drained';
}
