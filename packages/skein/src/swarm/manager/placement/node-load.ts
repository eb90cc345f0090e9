import { timestampMs } from '@bufbuild/protobuf/wkt';
import { overlapsText } from '../../../base/network/subnet.ts';
import type { Node, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import {
  type GenericResource,
  PortConfig_PublishMode,
  type Resources,
  TaskState,
} from '../../../base/swarmkit/gen/types_pb.js';
import { allPorts } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { isOnNode, isWanted, stateOf } from '../model/tasks.ts';

/** How long a failure of a service on a node counts against the node (swarmkit manager/scheduler: monitorFailures). */
const failureMemoryMs = 5 * 60_000;

/** The tasks on a node, and the resources that they leave. It follows each change, so no run has to count all tasks. */
export class NodeLoad {
  nanoCpus = 0n;
  memoryBytes = 0n;
  /** Free amounts by kind; a named resource counts as one. */
  readonly generic = new Map<string, bigint>();
  /** By `protocol/port`, and then by task: the subnets in which the task has that port. */
  readonly #hostPorts = new Map<string, Map<string, readonly string[]>>();
  /** The version of each task that is counted. BOUNDED by the node's tasks. */
  readonly #tasks = new Map<string, Task>();
  readonly #byService = new Map<string, number>();
  readonly #bySlot = new Map<string, number>();
  /** By service: when its tasks failed, by task. */
  readonly #failures = new Map<string, Map<string, number>>();
  readonly #now: () => number;
  #node: Node;
  total = 0;

  constructor(tx: ReadTransaction, node: Node, now: () => number) {
    this.#node = node;
    this.#now = now;
    this.#addResources(node.description?.resources, 1n);
    for (const task of tx.tasksByNode(node.id)) this.put(task);
  }

  get node(): Node {
    return this.#node;
  }

  set node(node: Node) {
    if (node.description !== this.#node.description) {
      this.#addResources(this.#node.description?.resources, -1n);
      this.#addResources(node.description?.resources, 1n);
    }
    this.#node = node;
  }

  tasksOf(serviceId: string): number {
    return this.#byService.get(serviceId) ?? 0;
  }

  /** @returns the number of wanted tasks on the node that have this task's slot. */
  tasksInSlotOf({ serviceId, slot }: Task): number {
    return this.#bySlot.get(`${serviceId}.${slot}`) ?? 0;
  }

  recentFailures(serviceId: string): number {
    const failures = this.#failures.get(serviceId);
    if (!failures) return 0;
    const since = this.#now() - failureMemoryMs;
    return [...failures.values()].filter((at) => at > since).length;
  }

  /** @param leaving the ID of a task whose ports count as free. */
  hasPortsFor(task: Task, leaving?: string): boolean {
    return hostPortsOf(task).every(({ port, subnets }) =>
      [...(this.#hostPorts.get(port) ?? [])].every(([user, taken]) => user === leaving || !collide(subnets, taken)),
    );
  }

  /** Counts a task of the node, in place of its earlier version. */
  put(task: Task): void {
    this.remove(task.id);
    this.#tasks.set(task.id, task);
    this.#count(task, 1);
    const state = stateOf(task);
    if ((state !== TaskState.FAILED && state !== TaskState.REJECTED) || !task.status?.timestamp) return;
    this.#failures.getOrInsert(task.serviceId, new Map()).set(task.id, timestampMs(task.status.timestamp));
  }

  remove(taskId: string): void {
    const task = this.#tasks.get(taskId);
    if (!task) return;
    this.#tasks.delete(taskId);
    this.#count(task, -1);
    const failures = this.#failures.get(task.serviceId);
    if (failures?.delete(taskId) && failures.size === 0) this.#failures.delete(task.serviceId);
  }

  /** @returns the answer to `question` as if the node did not have these tasks. */
  without<T>(tasks: readonly Task[], question: () => T): T {
    const counted = tasks.flatMap(({ id }) => this.#tasks.get(id) ?? []);
    for (const { id } of counted) this.remove(id);
    const answer = question();
    for (const task of counted) this.put(task);
    return answer;
  }

  #count(task: Task, step: 1 | -1): void {
    if (!isOnNode(task)) return;
    this.#addResources(task.spec?.resources?.reservations, BigInt(-step));
    for (const { port, subnets } of hostPortsOf(task)) {
      const users = this.#hostPorts.get(port) ?? new Map<string, readonly string[]>();
      if (step > 0) this.#hostPorts.set(port, users.set(task.id, subnets));
      else if (users.delete(task.id) && users.size === 0) this.#hostPorts.delete(port);
    }
    if (!isWanted(task)) return;
    this.total += step;
    addTo(this.#bySlot, `${task.serviceId}.${task.slot}`, step);
    addTo(this.#byService, task.serviceId, step);
  }

  #addResources(resources: Resources | undefined, sign: bigint): void {
    if (!resources) return;
    this.nanoCpus += sign * resources.nanoCpus;
    this.memoryBytes += sign * resources.memoryBytes;
    for (const [kind, amount] of genericAmounts(resources)) {
      const free = (this.generic.get(kind) ?? 0n) + sign * amount;
      if (free === 0n) this.generic.delete(kind);
      else this.generic.set(kind, free);
    }
  }
}

function addTo(counts: Map<string, number>, key: string, step: number): void {
  const count = (counts.get(key) ?? 0) + step;
  if (count === 0) counts.delete(key);
  else counts.set(key, count);
}

/** @returns the amount of each generic resource. */
export function genericAmounts(resources: Resources | undefined): Map<string, bigint> {
  const amounts = new Map<string, bigint>();
  const add = (kind: string, amount: bigint) => amounts.set(kind, (amounts.get(kind) ?? 0n) + amount);
  for (const { resource } of (resources?.generic ?? []) as GenericResource[]) {
    if (resource.case === 'namedResourceSpec') add(resource.value.kind, 1n);
    if (resource.case === 'discreteResourceSpec') add(resource.value.kind, resource.value.value);
  }
  return amounts;
}

/** @returns the fixed host-mode ports of a task, as `protocol/port`. Without subnets, a port takes all addresses. */
export function hostPortsOf(task: Task): { port: string; subnets: readonly string[] }[] {
  return allPorts(task.endpoint)
    .filter((port) => port.publishMode === PortConfig_PublishMode.HOST && port.publishedPort !== 0)
    .map((each) => ({ port: `${each.protocol}/${each.publishedPort}`, subnets: each.scope?.addresses ?? [] }));
}

const collide = (ones: readonly string[], others: readonly string[]): boolean =>
  ones.length === 0 || others.length === 0 || ones.some((one) => others.some((other) => overlapsText(one, other)));
