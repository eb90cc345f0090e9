import type { Node, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State } from '../../../base/swarmkit/gen/types_pb.js';
import type { StoreEvent } from '../../store/index.ts';
import { taskNameOf } from '../../template/index.ts';
import type { LoopContext, LoopTask } from '../model/loop.ts';
import { isAlive, isUsable, isWanted } from '../model/tasks.ts';

/** Logs tasks that are replaced because of their node, which no user asked for. Failures are in the log of the node. */
export class ReplacementLog implements LoopTask {
  readonly name = 'replacement log';
  readonly #context: LoopContext;

  constructor(context: LoopContext) {
    this.#context = context;
  }

  notice(events: readonly StoreEvent[]): boolean {
    for (const { table, action, object, previous } of events) {
      if (table !== 'task' || action !== 'update') continue;
      const [task, before] = [object as Task, previous as Task];
      if (isWanted(before) && !isWanted(task) && isAlive(task) && task.nodeId !== '') this.#log(task);
    }
    return false;
  }

  run(): undefined {}

  #log(task: Task): void {
    const node = this.#context.store.view((tx) => tx.get('node', task.nodeId));
    const fields = { task: taskNameOf(task), node: node?.description?.hostname ?? task.nodeId };
    if (isUsable(node)) return;
    this.#context.logger.warn({ ...fields, reason: reasonOf(node) }, 'a task was replaced because of its node');
  }
}

function reasonOf(node: Node | undefined): string {
  if (node === undefined) return 'the node was removed';
  return node.status?.state === NodeStatus_State.DOWN
    ? `the node is down: ${node.status.message}`
    : 'the node is drained';
}
