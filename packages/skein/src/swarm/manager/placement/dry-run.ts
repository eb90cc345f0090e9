/** Asks `place` about tasks that do not exist yet. Its assumptions lie over the store, which does not change. */
import { type Refusal, wordsForRefusals } from '../../../base/containers/task-waits.ts';
import type { Node, Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, TableName, Tables } from '../../store/index.ts';
import type { AddressBook } from '../addresses/index.ts';
import { copyIn, type Inventories } from '../data/copies.ts';
import { type SlotSpec, serviceName } from '../data/data.ts';
import { setStatus } from '../model/tasks.ts';
import { NodeLoad } from './node-load.ts';
import { type Placed, type Placement, place, type Request } from './place.ts';
import { nextTask } from './planned.ts';
import { Snapshot } from './snapshot.ts';
import type { Answers } from './with-data.ts';

interface Assumptions {
  /** Only these can get tasks. */
  readonly nodes?: readonly Node[];
  /** As if they were stored. */
  readonly services?: readonly Service[];
  readonly book?: AddressBook;
}

export class DryRun extends Snapshot {
  /** By ID: new tasks, and other versions of stored ones. */
  readonly #tasks: Map<string, Task>;

  constructor(
    stored: ReadTransaction,
    now: number,
    { nodes = stored.list('node'), services = [], book }: Assumptions = {},
  ) {
    const tasks = new Map<string, Task>();
    const loads = nodes.map((node) => new NodeLoad(stored, node, () => now));
    super(overlay(stored, services, tasks), loads, now, book);
    this.#tasks = tasks;
  }

  /** @returns the next task of a slot. */
  taskOf({ service, slot }: Pick<SlotSpec, 'service' | 'slot'>): Task {
    return nextTask(this.tx, service, slot, this.now);
  }

  /** Assumes that the task starts, if it gets a node. */
  schedule(request: Request): Placement {
    const placement = place(this, request);
    if ('load' in placement) this.start(request.task, placement);
    return placement;
  }

  start(task: Task, { load, volumes }: Pick<Placed, 'load' | 'volumes'>): void {
    this.#assume({ ...task, nodeId: load.node.id, expectedVolumes: volumes });
  }

  stop(task: Task): void {
    const stopped = { ...task, desiredState: TaskState.SHUTDOWN };
    setStatus(stopped, this.now, TaskState.COMPLETE, '');
    this.#assume(stopped);
  }

  /** Takes a `stop` back. */
  keep(task: Task): void {
    this.#assume(task);
  }

  /** Frees the room of tasks, which still count as users of their data. */
  free(tasks: readonly Task[]): void {
    for (const { id, nodeId } of tasks) this.loadOf(nodeId)?.remove(id);
  }

  /** Takes room on a node for all the tasks, which bring their data, or for none. @returns the one that does not fit. */
  reserve(tasks: readonly Task[], load: NodeLoad): Misfit | undefined {
    for (const task of tasks) {
      const placement = place(this, { task, among: [load], bringsData: true });
      if ('wait' in placement) {
        for (const { id } of tasks) load.remove(id);
        return { task, refusals: placement.wait.kind === 'no-node' ? placement.wait.refusals : [] };
      }
      load.put(task);
    }
    return undefined;
  }

  #assume(task: Task): void {
    this.#tasks.set(task.id, task);
    this.count(task);
  }
}

interface Misfit {
  readonly task: Task;
  readonly refusals: readonly Refusal[];
}

export const explainMisfit = ({ task, refusals }: Misfit, isCounted = true): string =>
  `${task.serviceAnnotations?.name} cannot run there: ${wordsForRefusals(refusals, isCounted)}`;

/** For a command that has asked all nodes already. */
export const answersIn = (inventories: Inventories): Answers => ({
  of: (nodeId) => {
    const inventory = inventories.get(nodeId);
    return inventory ? { inventory } : { error: 'it does not answer' };
  },
  unheard: () => [],
  pluginOf: (volume) =>
    inventories
      .values()
      .map((inventory) => copyIn(inventory, volume))
      .find((copy) => copy?.plugin && copy.kind === 'free')?.plugin,
});

function overlay(tx: ReadTransaction, services: readonly Service[], tasks: Map<string, Task>): ReadTransaction {
  const assumed = <T extends TableName>(table: T) =>
    (table === 'service' ? services : table === 'task' ? [...tasks.values()] : []) as Tables[T][];
  const assumedWith = (key: 'nodeId' | 'serviceId', id: string) => assumed('task').filter((task) => task[key] === id);
  const merged = <T extends { id: string }>(stored: T[], others: readonly T[]): T[] =>
    others.length === 0 ? stored : [...new Map([...stored, ...others].map((each) => [each.id, each])).values()];
  const service = <T extends TableName>(table: T, isIt: (service: Service) => boolean) =>
    (table === 'service' ? services.find(isIt) : undefined) as Tables[T] | undefined;
  const task = <T extends TableName>(table: T, id: string) =>
    (table === 'task' ? tasks.get(id) : undefined) as Tables[T] | undefined;
  return {
    get: (table, id) => task(table, id) ?? service(table, (each) => each.id === id) ?? tx.get(table, id),
    findByName: (table, name) => service(table, (each) => serviceName(each) === name) ?? tx.findByName(table, name),
    list: (table) => merged(tx.list(table), assumed(table)),
    tasksByNode: (id) => merged(tx.tasksByNode(id), assumedWith('nodeId', id)),
    tasksByService: (id) => merged(tx.tasksByService(id), assumedWith('serviceId', id)),
    unassignedTasks: () => tx.unassignedTasks(),
    onNetwork: (table, networkId) => tx.onNetwork(table, networkId),
    networksInUse: (table) => tx.networksInUse(table),
    rows: (table) => tx.rows(table),
  };
}
