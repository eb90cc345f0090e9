import type { Node, Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, TableName, Tables } from '../../store/index.ts';
import { type SlotSpec, serviceName } from '../data/data.ts';
import { barredByWriters } from '../data/writers/rivals.ts';
import { newTask, setStatus } from '../model/tasks.ts';
import { type Choice, chooseExcept, chooseNode } from './choose.ts';
import { type FilterContext, noBook } from './filters.ts';
import { NodeLoad } from './node-load.ts';
import { chooseAsPlanned } from './planned-node.ts';
import { type DataChoice, DataPlacement, type Questions } from './with-data.ts';

interface Assumptions {
  /** In place of the stored ones. */
  readonly nodes?: readonly Node[];
  /** As if they were stored. The rules of volumes look a slot's service up by its name. */
  readonly services?: readonly Service[];
  /** Only for tasks that have networks. */
  readonly book?: FilterContext['book'];
}

/** Tells where the scheduler would put tasks, and changes nothing. */
export class Simulation {
  readonly loads: readonly NodeLoad[];
  readonly #context: FilterContext;
  readonly #now: number;
  readonly #placement: DataPlacement;

  constructor(
    stored: ReadTransaction,
    now: number,
    { nodes = stored.list('node'), services, book = noBook }: Assumptions = {},
  ) {
    const tx = services ? withServices(stored, services) : stored;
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

  /** Places the next task of a slot with its data. */
  place(
    slot: SlotSpec,
    questions: Questions | undefined,
    task = this.taskOf(slot),
    barred = barredByWriters(this.#context.tx, slot),
  ): DataChoice | undefined {
    const choice = chooseAsPlanned(this.#context.tx, this.#placement, task, questions, { slot, barred });
    if (choice && 'load' in choice) choice.load.put(task);
    return choice;
  }

  /** Frees the room of tasks that would stop. */
  remove(tasks: readonly Task[]): void {
    for (const load of this.loads) for (const { id } of tasks) load.remove(id);
  }

  /** @returns why the tasks do not fit on a node together, if they do not. */
  refusal(tasks: readonly Task[], load: NodeLoad): string | undefined {
    const reason = this.put(tasks, load);
    for (const { id } of tasks) load.remove(id);
    return reason;
  }

  /** Places a task that no data ties to a node. @param barred why it cannot go to a node, by node. */
  placeExcept(task: Task, barred: ReadonlyMap<string, string>): Choice {
    const choice = chooseExcept(task, this.loads, barred, this.#context);
    if ('load' in choice) choice.load.put(task);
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

function withServices(tx: ReadTransaction, services: readonly Service[]): ReadTransaction {
  const all = [...tx.list('service').filter(({ id }) => !services.some((each) => each.id === id)), ...services];
  const find = <T extends TableName>(table: T, isIt: (service: Service) => boolean) =>
    (table === 'service' ? services.find(isIt) : undefined) as Tables[T] | undefined;
  return {
    get: (table, id) => find(table, (service) => service.id === id) ?? tx.get(table, id),
    findByName: (table, name) => find(table, (service) => serviceName(service) === name) ?? tx.findByName(table, name),
    list: <T extends TableName>(table: T) => (table === 'service' ? (all as Tables[T][]) : tx.list(table)),
    tasksByNode: (nodeId) => tx.tasksByNode(nodeId),
    tasksByService: (serviceId) => tx.tasksByService(serviceId),
    unassignedTasks: () => tx.unassignedTasks(),
    onNetwork: (table, networkId) => tx.onNetwork(table, networkId),
    networksInUse: (table) => tx.networksInUse(table),
    rows: (table) => tx.rows(table),
  };
}
