/** For tests: a database on NFS, with the real fences and watches on modelled hosts and wires. n1 leads. */
import { create } from '@bufbuild/protobuf';
import { delay, silentLogger } from '../../../base/index.ts';
import { type Probe, Silences, untilIsolated } from '../../../base/network/isolation.ts';
import type { Node } from '../../../base/swarmkit/gen/objects_pb.js';
import {
  type FenceOrder,
  ManagerStatusSchema,
  NodeStatus_State,
  TaskState,
} from '../../../base/swarmkit/gen/types_pb.js';
import { closingMs, Fences } from '../data/writers/fences.ts';
import { Loop } from '../model/loop.ts';
import { isAlive, stateOf } from '../model/tasks.ts';
import { type Form, forms, WritingCluster } from './writing-cluster.ts';

interface Host {
  isOn: boolean;
  hasDaemon: boolean;
  heardMs: number;
  order?: FenceOrder | undefined;
  readonly silences: Silences;
}

const [stepMs, heartbeatMs, graceMs] = [1_000, 5_000, 15_000];

export class FencedCluster extends WritingCluster {
  readonly hosts = new Map<string, Host>();
  /** Pairs such as `n1 n2`, in order. */
  readonly cuts = new Set<string>();
  /** The containers that can write, with their nodes. */
  readonly writing = new Map<string, string>();
  /** Counts the containers that a fence has killed, and those that have started beside another. */
  readonly counts = { killed: 0, overlaps: 0 };
  #leader: { readonly fences: Fences; readonly loop: Loop };
  #isEnded = false;
  #steps = 0;

  constructor(nodeIds: readonly string[], form: Form = forms.NFS) {
    super(form, [...nodeIds]);
    for (const id of nodeIds) {
      this.setStatus(id, { addr: id });
      const host = { isOn: true, hasDaemon: true, heardMs: 0, silences: new Silences(this.#probe(id), this.clock) };
      this.hosts.set(id, host);
      void this.#guard(id, host);
    }
    this.changeNode('n1', (node) => Object.assign(node, { managerStatus: create(ManagerStatusSchema) }));
    this.onStart = ({ id, nodeId }) => {
      this.counts.overlaps += this.writing.size;
      this.writing.set(id, nodeId);
    };
    this.#leader = this.#lead();
  }

  setStatus(id: string, change: Partial<NonNullable<Node['status']>>): void {
    this.changeNode(id, ({ status }) => status && Object.assign(status, change));
  }

  set(id: string, change: Partial<Pick<Host, 'isOn' | 'hasDaemon'>>): void {
    Object.assign(this.hosts.get(id) ?? {}, change);
    if (change.isOn === false) this.#end(id, [...this.writing.keys()]);
  }

  cut(id: string, others: readonly string[] = [...this.hosts.keys()]): void {
    for (const other of others) if (other !== id) this.cuts.add([id, other].sort().join(' '));
  }

  /** The next leader knows only the store. */
  async elect(): Promise<void> {
    await this.#leader.loop[Symbol.asyncDispose]();
    await this.restartLoops();
    this.#leader = this.#lead();
  }

  async pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += stepMs) {
      await this.clock.advanceAsync(stepMs);
      const isDue = ++this.#steps % (heartbeatMs / stepMs) === 0;
      if (!this.#runs('n1')) continue;
      for (const [id, host] of this.hosts) this.#dispatch(id, host, isDue);
      this.run(1, 1);
    }
  }

  override async [Symbol.asyncDispose](): Promise<void> {
    this.#isEnded = true;
    for (const { silences } of this.hosts.values()) silences[Symbol.dispose]();
    await this.#leader.loop[Symbol.asyncDispose]();
    await this.clock.advanceAsync(2 * closingMs);
    await super[Symbol.asyncDispose]();
  }

  override report(taskId: string, state: TaskState): void {
    if (state > TaskState.RUNNING) this.writing.delete(taskId);
    super.report(taskId, state);
  }

  #lead(): { fences: Fences; loop: Loop } {
    const context = { store: this.store, clock: this.clock, logger: silentLogger() };
    const fences = new Fences({ ...context, graceMs: () => graceMs, answers: this.#probe('n1') });
    const loop = new Loop(context, fences);
    loop.start();
    return { fences, loop };
  }

  #reaches(from: string, to: string): boolean {
    return [from, to].every((id) => this.hosts.get(id)?.isOn) && !this.cuts.has([from, to].sort().join(' '));
  }

  #runs(id: string): boolean {
    const host = this.hosts.get(id);
    return host?.isOn === true && host.hasDaemon;
  }

  #probe(from: string): Probe {
    return async (to) => {
      if (!this.hosts.get(from)?.isOn) throw new Error('the host is off');
      return this.#reaches(from, to) || delay(this.clock, 1_500).then(() => false);
    };
  }

  #end(nodeId: string, taskIds: readonly string[]): number {
    return taskIds.filter((id) => this.writing.get(id) === nodeId && this.writing.delete(id)).length;
  }

  #dispatch(id: string, host: Host, isDue: boolean): void {
    const now = this.clock.elapsed();
    const status = this.store.view((tx) => tx.get('node', id)?.status);
    const isReady = status?.state === NodeStatus_State.READY;
    const hostAnswers = this.#reaches('n1', id);
    if (!this.#runs(id) || !hostAnswers) {
      // A node must not stay ready here, or its fake agent would go on reporting.
      if (isReady) this.setStatus(id, { state: NodeStatus_State.UNKNOWN });
      const isNews = status?.state !== NodeStatus_State.DOWN || (status.hostAnswers && !hostAnswers);
      if (now - host.heardMs > graceMs && isNews) this.setStatus(id, { state: NodeStatus_State.DOWN, hostAnswers });
      if (!this.#runs(id)) host.silences.watch([]);
      return;
    }
    if (!isReady) this.setStatus(id, { state: NodeStatus_State.READY, hostAnswers: false });
    for (const task of this.tasks().filter((each) => each.nodeId === id && isAlive(each)))
      if (stateOf(task) === TaskState.RUNNING && !this.writing.has(task.id)) this.report(task.id, TaskState.FAILED);
    // The heartbeat crosses the next order.
    const inForce = host.order;
    host.order = status?.fence?.order;
    if (!isDue) return;
    host.heardMs = now;
    host.silences.watch(this.#leader.fences.take(id, inForce, host.silences.report));
  }

  /** The fence's process, which takes all the time that it may. */
  async #guard(id: string, host: Host): Promise<void> {
    const read = () => {
      const { order, heardMs } = host;
      if (!order || this.#isEnded) return undefined;
      return { ...order, heardMs, witnesses: order.witnesses.map(({ address }) => address) };
    };
    while (!this.#isEnded) {
      const lease = await untilIsolated(read, this.#probe(id), this.clock);
      await delay(this.clock, lease ? closingMs - 6_000 : stepMs);
      this.counts.killed += this.#end(id, lease?.taskIds ?? []);
    }
  }
}
