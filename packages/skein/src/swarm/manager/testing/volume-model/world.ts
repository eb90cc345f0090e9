/** For tests: three hosts with fake agents and disks around the real control, scheduler, survey, mover and the nodes' check. */
import { setImmediate as turn } from 'node:timers/promises';
import { hasCode, silentLogger } from '../../../../base/index.ts';
import type { Node, Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State, TaskState } from '../../../../base/swarmkit/gen/types_pb.js';
import { mustWaitFor } from '../../../spec/index.ts';
import { VolumeControl } from '../../control/volumes.ts';
import { noteForgottenNode } from '../../data/roll-call.ts';
import { explainWait, isAlive, isOnNode, isWanted, stateOf } from '../../model/tasks.ts';
import { TestCluster } from '../cluster.ts';
import { FakeNodes, type FakeVolume } from '../volume-nodes.ts';
import { containerOf } from '../volume-specs.ts';
import { keyOf, volumesOf } from './causes.ts';
import { Ledger } from './ledger.ts';
import { Tally } from './tally.ts';

export const nodeIds = ['n1', 'n2', 'n3'];
const tickMs = 400;
/** A node without a manager calls this often. */
const callMs = 8_000;

interface Container {
  readonly task: Task;
  /** Until a job ends, or until a container that should stop has stopped. */
  ticksLeft: number;
}

export class World extends TestCluster {
  readonly nodes = new FakeNodes(this.clock, nodeIds);
  readonly ledger: Ledger = new Ledger(this);
  readonly tally: Tally;
  readonly history: string[] = [];
  /** The writes to the one export of the NFS server. */
  readonly exported: number[] = [];
  /** A command dies with its manager. */
  #session = new AbortController();
  readonly #commands = new Set<Promise<unknown>>();
  readonly #containers = new Map<string, Container>();
  /** The hosts that are in the swarm as far as they know. A restored store may have forgotten them. */
  readonly #joined = new Map<string, Node['description']>();
  /** The forgotten nodes that were running at the restore, or have called since. */
  readonly #callers = new Set<string>();
  /** @returns a whole number below `count`. */
  readonly draw: (count: number) => number;
  readonly volumes = new VolumeControl({
    store: this.store,
    logger: silentLogger(),
    nodeVolumes: this.nodes.api,
    copied: () => 0,
    now: this.clock.date,
  });

  constructor(draw: World['draw'], tally = new Tally()) {
    super();
    this.tally = tally;
    this.draw = draw;
    this.nodeVolumes = this.nodes.api;
    for (const id of nodeIds) this.join(id);
  }

  override async [Symbol.asyncDispose](): Promise<void> {
    await this.endCommands();
    await super[Symbol.asyncDispose]();
  }

  /** A host that joins again gets a new ID. Here it keeps its ID, which therefore leaves the blacklist. */
  join(id: string): void {
    this.addNode(id, ({ status }) => Object.assign(status ?? {}, { state: NodeStatus_State.UNKNOWN }));
    this.changeNode(id, ({ status }) => Object.assign(status ?? {}, { state: NodeStatus_State.READY }));
    this.#joined.set(id, this.store.view((tx) => tx.get('node', id))?.description);
    this.#admit(id);
  }

  removeNode(id: string): void {
    this.#joined.delete(id);
    this.#callers.delete(id);
    this.control.removeNode(id, true);
  }

  isKnown(nodeId: string): boolean {
    return this.#isMember(nodeId) || this.#callers.has(nodeId);
  }

  /** Call it when the store has gone back to a backup. */
  restored(): void {
    this.ledger.causes.restored();
    this.#callers.clear();
    for (const id of this.#forgottenHosts()) this.#callers.add(id);
  }

  #isMember(nodeId: string): boolean {
    return this.store.view((tx) => tx.get('node', nodeId)) !== undefined;
  }

  #forgottenHosts(): string[] {
    return [...this.#joined.keys()].filter((id) => !this.#isMember(id) && this.nodes.get(id).outages === 0);
  }

  #admit(id: string): void {
    this.store.update((tx) => {
      for (const cluster of tx.list('cluster')) {
        const { [id]: entry, ...blacklistedCertificates } = cluster.blacklistedCertificates;
        if (entry) tx.update('cluster', { ...cluster, blacklistedCertificates });
      }
    });
  }

  #call(id: string): void {
    this.#callers.add(id);
    this.#admit(id);
    this.store.update((tx) => noteForgottenNode(tx, id, this.#joined.get(id)));
  }

  note(text: string): void {
    this.history.push(`${this.clock.elapsed()} ms: ${text}`);
  }

  /** Runs a command beside the history. A refusal is a result. */
  command(what: string, run: (signal: AbortSignal) => Promise<unknown>): void {
    const { signal } = this.#session;
    this.note(what);
    const command: Promise<unknown> = run(signal)
      .then(
        () => this.note(`  done: ${what}`),
        (error: unknown) => {
          if (hasCode(error, 'Conflict', 'InvalidArgument', 'NotFound', 'Unavailable'))
            this.note(`  refused: ${error}`);
          else if (error !== signal.reason) this.failures.push(error);
        },
      )
      .finally(() => this.#commands.delete(command));
    this.#commands.add(command);
  }

  async endCommands(): Promise<void> {
    this.#session.abort();
    this.#session = new AbortController();
    await Promise.all(this.#commands);
  }

  isUp(nodeId: string): boolean {
    return this.nodes.get(nodeId).outages === 0 && this.#isMember(nodeId);
  }

  /** @param how without its daemon, a host keeps its containers. */
  setHost(nodeId: string, how: 'up' | 'off' | 'no daemon'): void {
    const node = this.nodes.get(nodeId);
    if (how === 'up' && node.outages > 0) this.ledger.causes.returned(nodeId);
    if (how !== 'up' && !this.store.view((tx) => tx.rows('restore')[0]?.forgottenNodes[nodeId]))
      this.#callers.delete(nodeId);
    node.outages = Number(how !== 'up');
    if (how === 'off') for (const id of node.containers.keys()) this.#end({ id, nodeId });
    if (!this.#isMember(nodeId)) return;
    const state = how === 'up' ? NodeStatus_State.READY : NodeStatus_State.DOWN;
    this.changeNode(nodeId, ({ status }) =>
      Object.assign(status ?? {}, { state, hostAnswers: how !== 'off' && node.containers.size > 0 }),
    );
  }

  async pass(ticks: number): Promise<void> {
    for (let tick = 0; tick < ticks; tick++) {
      await turn();
      await this.clock.advanceAsync(tickMs);
      for (const { task } of this.#containers.values()) this.ledger.write(task);
      if (this.clock.elapsed() % callMs < tickMs) for (const id of this.#forgottenHosts()) this.#call(id);
      this.answerOrders();
      this.#stopContainers();
      for (const task of this.tasks().filter((each) => isOnNode(each) && this.isUp(each.nodeId))) {
        const next = this.#step(task);
        if (typeof next === 'string')
          this.store.update((tx) => explainWait(tx, task, this.clock.date(), { kind: 'data-node', detail: next }));
        else if (next > stateOf(task)) this.report(task.id, next);
      }
      this.checkFailures();
    }
  }

  #stopContainers(): void {
    for (const container of this.#containers.values()) {
      const { id, nodeId } = container.task;
      const stored = this.#assigned(id, nodeId);
      const isUp = this.isUp(nodeId);
      const shouldStop = isUp && !(stored && isWanted(stored) && isAlive(stored));
      if (!(shouldStop || container.task.jobIteration) || container.ticksLeft-- > 0) continue;
      this.#end(container.task);
      if (isUp && stored && isAlive(stored)) this.report(id, shouldStop ? TaskState.SHUTDOWN : TaskState.COMPLETE);
    }
  }

  #end(task: Pick<Task, 'id' | 'nodeId'>): void {
    this.#containers.delete(keyOf(task));
    this.nodes.get(task.nodeId).containers.delete(task.id);
  }

  /** An agent knows only the tasks of its own node. */
  #assigned(id: string, nodeId: string): Task | undefined {
    const stored = this.store.view((tx) => tx.get('task', id));
    return stored?.nodeId === nodeId ? stored : undefined;
  }

  /** @returns the task's next state, or why it waits. */
  #step(task: Task): TaskState | string {
    const [node, state] = [this.nodes.get(task.nodeId), stateOf(task)];
    if (this.#containers.has(keyOf(task))) return TaskState.RUNNING;
    if (!isWanted(task)) return TaskState.SHUTDOWN;
    if (state === TaskState.RUNNING) return TaskState.FAILED;
    const refusal = node.admit(task, 'prepare', () => this.#newCopy(task));
    if (refusal) return refusal;
    for (const name of volumesOf(task)) if (!node.volumes.has(name)) node.volumes.set(name, this.#newCopy(task));
    if (state < TaskState.READY || task.desiredState < TaskState.RUNNING) return TaskState.READY;
    if (state === TaskState.READY) return TaskState.STARTING;
    return this.#blocker(task) ?? node.admit(task, 'start') ?? this.#start(task);
  }

  /** @returns the volume that a container gets if its node has none. */
  #newCopy(task: Task): FakeVolume {
    const [mount] = containerOf(task.spec).mounts;
    if (mount?.volumeOptions?.driverConfig) return { writes: this.exported, isShared: true };
    return { writes: [], ...(!mount && { slot: volumesOf(task).join() }) };
  }

  #start(task: Task): TaskState {
    const running = [...this.#containers.values()].map((container) => container.task);
    this.ledger.start(task, running);
    this.#containers.set(keyOf(task), { task, ticksLeft: this.draw(task.jobIteration ? 8 : 4) });
    this.nodes.get(task.nodeId).containers.set(task.id, volumesOf(task));
    return TaskState.RUNNING;
  }

  #blocker(task: Task): string | undefined {
    const node = this.nodes.get(task.nodeId);
    const isBusy = task.expectedVolumes.some((own) =>
      node.users(own.volume).some((id) => mustWaitFor(task, own, this.#assigned(id, task.nodeId))),
    );
    // As `ExclusiveSlots`. The node knows the volumes of an image before the managers do.
    const keepsVolumes = volumesOf(task).some((name) => node.volumes.get(name)?.slot);
    const hasPredecessor = this.#containers.values().some(({ task: other }) => {
      const stored = this.#assigned(other.id, task.nodeId);
      const isOfSlot = other.nodeId === task.nodeId && other.serviceId === task.serviceId && other.slot === task.slot;
      return isOfSlot && (keepsVolumes || !stored || !isWanted(stored));
    });
    return isBusy || hasPredecessor ? 'waiting for a task to stop' : undefined;
  }
}
