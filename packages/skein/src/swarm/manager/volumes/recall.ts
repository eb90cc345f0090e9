import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { StoreEvent } from '../../store/index.ts';
import type { LoopContext, LoopTask } from '../loop.ts';
import { isOnNode, stateOf } from '../tasks.ts';
import { claimsIn, newerThan, State } from './claims.ts';
import { replaceTasks } from './groups.ts';

/**
 * The loop that takes back a task that has a node but does not run yet, when a newer copy of its data turns up. The node
 * may not know of that copy. The scheduler lets the new task wait for the user's choice.
 */
export class TaskRecall implements LoopTask {
  readonly name = 'task recall';
  readonly #context: LoopContext;

  constructor(context: LoopContext) {
    this.#context = context;
  }

  notice(events: readonly StoreEvent[]): boolean {
    return events.some(({ table }) => table === 'cluster');
  }

  run(): undefined {
    const { store, clock } = this.#context;
    const claims = store.view(claimsIn);
    if (!claims.all.some(({ state }) => state === State.NEWER)) return;
    store.update((tx) => {
      const outdated = tx
        .list('task')
        .filter((task) => isOnNode(task) && stateOf(task) < TaskState.RUNNING)
        .filter(({ expectedVolumes }) => expectedVolumes.some((expected) => newerThan(claims, expected)));
      replaceTasks(tx, outdated, clock.date());
    });
  }
}
