/** For tests: a database on fake nodes, whose volumes the real control, scheduler, survey and mover handle. */
import assert from 'node:assert/strict';
import { setImmediate as turn } from 'node:timers/promises';
import { hasCode, silentLogger } from '../../../base/index.ts';
import type { Task, VolumeMove } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { NodeStatus_State, TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import { drainControl } from '../control/drains.ts';
import { VolumeControl } from '../control/volumes.ts';
import { claimsIn, isCurrent, isUnderWay, movesIn, Phase } from '../data/claims.ts';
import { Drainer } from '../goals/drain/index.ts';
import { isAlive } from '../model/tasks.ts';
import { TestCluster } from './cluster.ts';
import { FakeNodes } from './volume-nodes.ts';
import { containerOf } from './volume-specs.ts';

const tickMs = 250;
/** The name of a container that belongs to no task. */
export const standalone = 'backup';

/** Each running container writes at each tick. The invariants are checked then, and after each change of the claims. */
export class MovingCluster extends TestCluster {
  readonly nodes = new FakeNodes(this.clock, ['n1', 'n2', 'n3']);
  /** By volume. */
  readonly acknowledged = new Map<string, number[]>();
  /** A failed test prints these events. */
  readonly history: string[] = [];
  readonly #options = {
    store: this.store,
    logger: silentLogger(),
    nodeVolumes: this.nodes.api,
    copied: (id: string) => this.mover?.copied(id) ?? 0,
    round: (move: VolumeMove) => this.mover?.round(move),
    now: this.clock.date,
  };
  readonly volumes = new VolumeControl(this.#options);
  readonly drains = drainControl(this.#options, this.volumes);
  #drainer: Drainer | undefined;
  /** False for tests in which the user or the policy `follow` gives up data. */
  isChecked = true;
  readonly #closed = new AbortController();
  readonly signal = this.#closed.signal;
  readonly #actions = new Set<Promise<unknown>>();
  #restarted = Promise.resolve();
  #writes = 0;

  /** @returns a cluster in which the service has written to its volumes on n1. */
  static async with(spec: ServiceSpec): Promise<MovingCluster> {
    const cluster = new MovingCluster();
    await cluster.restartLoops();
    cluster.control.createService(spec);
    await cluster.until('the service writes', () => cluster.#writes > 0);
    for (const id of ['n2', 'n3']) cluster.addNode(id);
    return cluster;
  }

  private constructor() {
    super();
    this.nodeVolumes = this.nodes.api;
    this.behaviour = (task) => this.#startContainer(task);
    this.stops = ({ id, nodeId }) => {
      if (this.nodes.get(nodeId).containers.delete(id)) this.nodes.onPoint('a container has stopped');
      return true;
    };
    this.store.watch((events) => {
      if (events.some(({ table }) => table === 'claim' || table === 'move')) this.#check();
    });
  }

  override async [Symbol.asyncDispose](): Promise<void> {
    this.#closed.abort();
    this.#drainer?.[Symbol.dispose]();
    await Promise.all(this.#actions);
    await super[Symbol.asyncDispose]();
  }

  /** Restarts take turns. Two at once would both start loops, and one store would have two leaders. */
  override restartLoops(): Promise<void> {
    this.#restarted = this.#restarted.then(async () => {
      this.#drainer?.[Symbol.dispose]();
      await super.restartLoops();
      this.#drainer = new Drainer({ ...this.#options, clock: this.clock }, this.volumes, this.successors);
    });
    return this.#restarted;
  }

  get moves(): readonly VolumeMove[] {
    return this.store.view(movesIn);
  }

  get move(): VolumeMove {
    return this.moves.at(-1) ?? assert.fail('no move');
  }

  get isQuiet(): boolean {
    return this.#actions.size === 0 && !this.moves.some(isUnderWay);
  }

  /** @returns the nodes whose copy is valid according to the claims. */
  validOn(volume: string): string[] {
    const claims = this.store.view((tx) => claimsIn(tx).ofVolume(volume));
    return [...new Set(claims.filter(isCurrent).map(({ nodeId }) => nodeId))];
  }

  /** @returns the node of each running container. */
  containers(): string[] {
    return this.nodes.all.flatMap(([id, { containers }]) => [...containers.keys()].map(() => id));
  }

  note(text: string): void {
    this.history.push(`${this.clock.elapsed()} ms: ${text}`);
  }

  /** Runs an action beside the test, which fails if the action does. */
  spawn(action: Promise<unknown>): void {
    const watched: Promise<unknown> = action
      .catch((error: unknown) => error === this.signal.reason || this.failures.push(error))
      .finally(() => this.#actions.delete(watched));
    this.#actions.add(watched);
  }

  /** Lets time pass until a command has ended. */
  async finish<T>(command: Promise<T>): Promise<T> {
    let hasEnded = false;
    void Promise.allSettled([command]).then(() => {
      hasEnded = true;
    });
    await this.until('the command ends', () => hasEnded, 10);
    return await command;
  }

  startMove(to: string, volume = 'data'): Promise<string> {
    return this.finish(this.volumes.startMove({ Volume: volume, Node: to, From: '' }, this.signal));
  }

  assign(to: string, from = '') {
    return this.volumes.assign({ Volume: 'data', Node: to, From: from, Empty: false }, this.signal);
  }

  /** For a command that may come too late or too early. */
  async unlessRefused(command: Promise<unknown>): Promise<void> {
    await command.catch((error: unknown) => {
      if (!hasCode(error, 'Conflict', 'InvalidArgument')) throw error;
      this.note(`refused: ${error}`);
    });
  }

  /** The host loses its containers and keeps its disk. @returns a function that boots it. */
  powerOff(nodeId: string): () => void {
    const node = this.nodes.get(nodeId);
    const setState = (state: NodeStatus_State) =>
      this.changeNode(nodeId, ({ status }) => Object.assign(status ?? {}, { state }));
    node.outages += 1;
    node.containers.clear();
    setState(NodeStatus_State.DOWN);
    return () => {
      node.outages -= 1;
      setState(NodeStatus_State.READY);
      for (const { id, nodeId: on } of this.running())
        if (on === nodeId && !node.containers.has(id)) this.report(id, TaskState.FAILED);
    };
  }

  async until(what: string, isReached: () => boolean, stepMs = tickMs): Promise<void> {
    const deadline = this.clock.elapsed() + 2_000 * stepMs;
    for (await turn(); !isReached(); await this.#tick(stepMs))
      if (this.clock.elapsed() > deadline) throw this.#failure(`timed out until ${what}`);
    this.checkFailures();
  }

  async pass(ms: number, stepMs = tickMs): Promise<void> {
    const end = this.clock.elapsed() + ms;
    await this.until(`${ms} ms have passed`, () => this.clock.elapsed() >= end, stepMs);
  }

  async #tick(stepMs: number): Promise<void> {
    await this.clock.advanceAsync(stepMs - 1);
    for (const [nodeId, node] of this.nodes.all)
      for (const [id, volumes] of node.containers) {
        const task = this.store.view((tx) => tx.get('task', id));
        for (const volume of volumes) this.#write(nodeId, volume);
        if (id !== standalone && !(task && isAlive(task))) node.containers.delete(id);
      }
    this.run(1, 1);
    await turn();
    this.#check();
    this.checkFailures();
  }

  #startContainer(task: Task): TaskState | undefined {
    const { id, nodeId, spec } = task;
    const node = this.nodes.get(nodeId);
    if (node.admit(task, 'prepare') ?? node.admit(task, 'start')) return undefined;
    const volumes = containerOf(spec).mounts.map(({ source }) => source);
    this.note(`a container starts on ${nodeId} with ${volumes}`);
    node.containers.set(id, volumes);
    for (const volume of volumes) this.#write(nodeId, volume);
    return TaskState.RUNNING;
  }

  #write(nodeId: string, volume: string): void {
    const writes = this.nodes.get(nodeId).volumes.get(volume)?.writes ?? [];
    this.#require(this.#isWhole(volume, writes), `a task on ${nodeId} runs on a stale or empty copy of ${volume}`);
    this.#require(
      this.validOn(volume).every((id) => id === nodeId),
      `a task on ${nodeId} writes to ${volume}, which is valid elsewhere`,
    );
    writes.push(++this.#writes);
    if (!this.acknowledged.has(volume)) this.acknowledged.set(volume, []);
    this.acknowledged.get(volume)?.push(this.#writes);
  }

  #isWhole(volume: string, writes: readonly number[] = []): boolean {
    const all = this.acknowledged.get(volume) ?? [];
    return writes.length === all.length && writes.at(-1) === all.at(-1);
  }

  #check(): void {
    for (const volume of this.acknowledged.keys()) {
      const valid = this.validOn(volume);
      this.#require(valid.length === 1, `the valid copies of ${volume} are on [${valid}]`);
      // Until the target has installed its copy, the source must be able to provide it again.
      const installing = this.moves.find(({ phase, volumes }) => phase === Phase.INSTALL && volumes.includes(volume));
      for (const nodeId of installing ? [installing.from] : valid) {
        const writes = this.nodes.get(nodeId).volumes.get(volume)?.writes;
        this.#require(this.#isWhole(volume, writes), `${volume} on ${nodeId} lacks acknowledged writes`);
      }
    }
  }

  /** The store does not propagate the errors of its listeners. */
  #require(holds: boolean, violation: string): void {
    if (!holds && this.isChecked) this.failures.push(this.#failure(violation));
  }

  #failure(text: string): Error {
    const moves = this.moves.map(({ from, to, phase, error }) => `move ${from} to ${to}: ${Phase[phase]} ${error}`);
    return new Error([text, ...this.history.slice(-40), ...moves].join('\n  '));
  }
}
