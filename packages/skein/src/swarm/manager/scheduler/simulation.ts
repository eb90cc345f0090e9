import type { Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { newTask, setStatus } from '../tasks.ts';
import type { SlotSpec } from '../volumes/data.ts';
import { type Choice, chooseNode } from './choose.ts';
import { type FilterContext, noBook } from './filters.ts';
import { NodeLoad } from './node-load.ts';
import { type DataChoice, DataPlacement, type Questions } from './with-data.ts';

/** Tells where the scheduler would put tasks, and changes nothing. */
export class Simulation {
  readonly loads: readonly NodeLoad[];
  readonly #context: FilterContext;
  readonly #now: number;
  readonly #placement: DataPlacement;

  /** @param book only for tasks that have networks. */
  constructor(tx: ReadTransaction, now: number, nodes = tx.list('node'), book: FilterContext['book'] = noBook) {
    this.loads = nodes.map((node) => new NodeLoad(tx, node, () => now));
    this.#context = { tx, book };
    this.#now = now;
    this.#placement = new DataPlacement(this.#context, this.loads, now);
  }

  /** @returns the next task of a slot. */
  taskOf({ service, slot }: Pick<SlotSpec, 'service' | 'slot'>): Task {
    const task = newTask({ cluster: undefined, service, slot, nodeId: '', start: 'now', now: this.#now });
    setStatus(task, this.#now, TaskState.ASSIGNED, '');
    return { ...task, endpoint: service.endpoint };
  }

  choose(task: Task, candidates: readonly NodeLoad[]): Choice {
    return chooseNode(task, candidates, this.#context);
  }

  /** Places the next task of a slot with its data. The service need not be in the store. */
  place(slot: SlotSpec, questions: Questions | undefined, task = this.taskOf(slot)): DataChoice | undefined {
    const choice = this.#placement.choose(task, questions, slot);
    if (choice && 'load' in choice) choice.load.put(task);
    return choice;
  }

  /** Adds all tasks to a node, or none. @returns why they do not fit, if they do not. */
  put(tasks: readonly Task[], load: NodeLoad): string | undefined {
    for (const task of tasks) {
      const choice = this.choose(task, [load]);
      if ('reason' in choice) {
        for (const { id } of tasks) load.remove(id);
        return `${task.serviceAnnotations?.name} cannot run there: ${choice.reason.replace(/^no suitable node \((.*)\)$/, '$1')}`;
      }
      load.put(task);
    }
    return undefined;
  }
}
