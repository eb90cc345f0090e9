import assert from 'node:assert/strict';
import { clone, create } from '@bufbuild/protobuf';
import { builtInFeaturePlugins, silentLogger } from '../../../base/index.ts';
import {
  type ImageOrder,
  type ImageReport,
  ImageReport_State,
  ImageReportSchema,
} from '../../../base/swarmkit/gen/dispatcher_pb.js';
import { type Node, NodeSchema, type Service, type Task, TaskSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import {
  NetworkSpecSchema,
  NodeSpec_Availability,
  type ServiceSpec,
  ServiceSpecSchema,
} from '../../../base/swarmkit/gen/specs_pb.js';
import { NodeStatus_State, RootCASchema, TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import { TestClock } from '../../../base/time/testing-clock.ts';
import type { NodeVolumes } from '../../rpc/index.ts';
import { openStore, type Store } from '../../store/index.ts';
import { type LocalRoute, Quarantine } from '../addresses/index.ts';
import { createControl } from '../control/index.ts';
import { createClusterObjects } from '../control/predefined.ts';
import type { Control } from '../control/types.ts';
import { Survey } from '../data/survey.ts';
import { Mover } from '../goals/moves/mover.ts';
import { recallAfterRestore } from '../goals/recall.ts';
import { startManagerLoops } from '../loops.ts';
import { createdMs, isAlive, isWanted, setStatus, stateOf } from '../model/tasks.ts';
import { ImageOrders } from '../replacement/image-orders.ts';
import { Successors } from '../replacement/index.ts';

/** The state that a fake agent reports for a task that should run. undefined: no change. */
export type Behaviour = (task: Task) => TaskState | undefined;

const logger = silentLogger();

/** For tests: a cluster in one process and in virtual time, with the real store, control and loops, and fake agents. */
export class TestCluster implements AsyncDisposable {
  readonly clock = new TestClock();
  readonly store: Store;
  control: Control;
  behaviour: Behaviour = () => TaskState.RUNNING;
  /** Whether an agent has stopped a task that should stop. */
  stops: (task: Task) => boolean = () => true;
  /** Errors of store listeners, which the store does not propagate. */
  readonly failures: unknown[] = [];
  /** If set, the loops that `restartLoops` starts ask the nodes about volumes, and carry out moves. */
  nodeVolumes: NodeVolumes | undefined;
  mover: Mover | undefined;
  orders!: ImageOrders;
  successors!: Successors;
  /** A fake agent's report about an image that it was told to fetch. */
  fetches: (image: string, nodeId: string) => Pick<ImageReport, 'state' | 'text'> = () => ({
    state: ImageReport_State.READY,
    text: '',
  });
  #loops: AsyncDisposable;
  /** While a backup is restored: when the next object was created. */
  #createdMs: number | undefined;
  readonly #routes: readonly LocalRoute[];

  constructor(options: { pools?: string[]; subnetSize?: number; routes?: readonly LocalRoute[] } = {}) {
    this.#routes = options.routes ?? [];
    const now = () => this.#createdMs ?? this.clock.date();
    const localRoutes = () => this.#routes;
    this.store = openStore({ path: ':memory:', logger, now });
    createClusterObjects(this.store, {
      clusterId: 'cluster',
      rootCa: create(RootCASchema, { joinTokens: { worker: 'SWMTKN-1-d-w', manager: 'SWMTKN-1-d-m' } }),
      defaultAddressPool: options.pools ?? [],
      subnetSize: options.subnetSize ?? 0,
      dataPathPort: 0,
      spec: undefined,
      node: { id: 'n1', availability: NodeSpec_Availability.ACTIVE, certificate: new Uint8Array() },
      allocation: { localRoutes },
    });
    this.addNode('n1');
    ({ control: this.control, loops: this.#loops } = this.#start());
  }

  #start(): { control: Control; loops: AsyncDisposableStack } {
    const { store, clock, nodeVolumes } = this;
    const context = { store, clock, logger };
    const localRoutes = () => this.#routes;
    const loops = new AsyncDisposableStack();
    const quarantine = loops.use(new Quarantine(store, clock));
    const survey = nodeVolumes && loops.use(new Survey(context, nodeVolumes));
    const orders = loops.use(new ImageOrders(clock));
    const successors = new Successors(clock, orders, quarantine);
    [this.orders, this.successors] = [orders, successors];
    loops.use(startManagerLoops({ ...context, localRoutes, quarantine, survey, orders, successors }));
    this.mover = survey && loops.use(new Mover(context, nodeVolumes, survey, successors));
    const control = createControl({ store, logger, localRoutes, quarantine, orders, now: () => clock.date() });
    return { control, loops };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#loops[Symbol.asyncDispose]();
    assert.equal(this.clock.pending, 0, 'the stopped loops left timers');
    this.store[Symbol.dispose]();
  }

  /** Replaces all loops and the control with new ones that only know the store. */
  async restartLoops(): Promise<void> {
    await this.#loops[Symbol.asyncDispose]();
    ({ control: this.control, loops: this.#loops } = this.#start());
  }

  /**
   * @returns a function that puts the store back to this moment, and starts a new leader. A manager does not notice that its
   * whole machine has gone back to a snapshot.
   */
  backUp(): (isNoticed?: boolean) => Promise<void> {
    const tables = ['cluster', 'node', 'service', 'task'] as const;
    const rowTables = ['claim', 'writer', 'move', 'drain', 'rebalancing', 'restore'] as const;
    const saved = this.store.view((tx) =>
      tables.flatMap((table) => tx.list(table).map((object) => ({ table, object }))),
    );
    const lists = this.store.view((tx) => rowTables.map((table) => ({ table, rows: tx.rows(table) })));
    return async (isNoticed = true) => {
      await this.#loops[Symbol.asyncDispose]();
      this.store.update((tx) => {
        for (const table of tables) for (const { id } of [...tx.list(table)]) tx.delete(table, id);
        for (const { table, rows } of lists) tx.setRows(table, rows);
      });
      for (const { table, object } of saved) {
        this.#createdMs = createdMs(object);
        this.store.update((tx) => tx.create(table, { ...object, meta: undefined }));
      }
      this.#createdMs = undefined;
      if (isNoticed) this.store.update((tx) => recallAfterRestore(tx, this.clock.date()));
      ({ control: this.control, loops: this.#loops } = this.#start());
    };
  }

  addNode(id: string, change: (node: Node) => void = () => {}): void {
    this.store.update((tx) => {
      const stored = tx.get('node', id);
      const node = stored ? clone(NodeSchema, stored) : create(NodeSchema, { id, spec: {} });
      const description = create(NodeSchema, {
        description: {
          hostname: `host-${id}`,
          platform: { architecture: 'x86_64', os: 'linux' },
          resources: { nanoCpus: 4_000_000_000n, memoryBytes: 8n * 1024n ** 3n },
          engine: {
            plugins: [
              ...['overlay', 'bridge', 'host'].map((name) => ({ type: 'Network', name })),
              ...builtInFeaturePlugins,
            ],
          },
        },
        status: { state: NodeStatus_State.READY, addr: '192.0.2.1' },
      });
      node.description = description.description;
      node.status = description.status;
      change(node);
      if (stored) tx.update('node', node);
      else tx.create('node', node);
    });
  }

  changeNode(id: string, change: (node: Node) => void): void {
    this.store.update((tx) => {
      const node = clone(NodeSchema, tx.get('node', id) ?? assert.fail(`no node ${id}`));
      change(node);
      tx.update('node', node);
    });
  }

  checkFailures(): void {
    if (this.failures.length > 0) throw this.failures[0];
  }

  /** Advances the time by `ms`. Agents report every `step` ms. */
  run(ms: number, step = 100): void {
    for (let passed = 0; passed < ms; passed += step) {
      this.clock.advance(step);
      this.#act();
    }
    this.clock.advance(0);
  }

  protected answerOrders(): void {
    for (const { id: nodeId, status } of this.store.view((tx) => tx.list('node'))) {
      const reportOf = ({ id, container }: ImageOrder) =>
        create(ImageReportSchema, { id, ...this.fetches(container?.image ?? '', nodeId) });
      if (status?.state === NodeStatus_State.READY) this.orders.take(nodeId, this.orders.of(nodeId).map(reportOf));
    }
  }

  /** Reports for the agents of all nodes that are up. */
  #act(): void {
    this.answerOrders();
    for (const task of this.tasks()) {
      const node = this.store.view((tx) => tx.get('node', task.nodeId));
      if (node?.status?.state !== NodeStatus_State.READY || !isAlive(task) || stateOf(task) < TaskState.ASSIGNED)
        continue;
      if (!isWanted(task)) {
        if (this.stops(task)) this.report(task.id, TaskState.SHUTDOWN);
      } else if (task.desiredState >= TaskState.RUNNING && stateOf(task) < TaskState.RUNNING) {
        const next = this.behaviour(task);
        if (next !== undefined) this.report(task.id, next);
      }
    }
  }

  /** Attaches a standalone container to a network, as its node would request it. */
  attach(id: string, nodeId: string, target: string): void {
    this.store.update((tx) => {
      const task = create(TaskSchema, {
        id,
        nodeId,
        spec: { runtime: { case: 'attachment', value: { containerId: id } }, networks: [{ target }] },
        status: { state: TaskState.NEW },
        desiredState: TaskState.RUNNING,
      });
      tx.create('task', task);
    });
  }

  report(taskId: string, state: TaskState): void {
    this.store.update((tx) => {
      const task = clone(TaskSchema, tx.get('task', taskId) ?? assert.fail(`no task ${taskId}`));
      setStatus(task, this.clock.date(), state, 'reported');
      tx.update('task', task);
    });
  }

  tasks(serviceId?: string): Task[] {
    return this.store.view((tx) => (serviceId === undefined ? tx.list('task') : tx.tasksByService(serviceId)));
  }

  /** Tasks that run and should run. */
  running(serviceId?: string): Task[] {
    return this.tasks(serviceId).filter(
      (task) => stateOf(task) === TaskState.RUNNING && task.desiredState === TaskState.RUNNING,
    );
  }

  service(id: string): Service {
    return this.store.view((tx) => tx.get('service', id)) ?? assert.fail(`no service ${id}`);
  }

  node(id: string): Node {
    return this.store.view((tx) => tx.get('node', id)) ?? assert.fail(`no node ${id}`);
  }

  createNetwork(name: string, subnet?: string): string {
    const spec = create(NetworkSpecSchema, {
      annotations: { name },
      driverConfig: { name: 'overlay' },
      ipam: subnet ? { configs: [{ subnet }] } : undefined,
    });
    return this.control.createNetwork(spec).id;
  }

  update(id: string, change: (spec: ServiceSpec) => void): void {
    const service = this.service(id);
    const spec = clone(ServiceSpecSchema, service.spec ?? assert.fail());
    change(spec);
    this.control.updateService(id, service.meta?.version?.index ?? 0n, spec, { rollback: 'none' });
  }
}

/** @returns the spec of a service `name` with `replicas` tasks, or one on each node. */
export function serviceSpec(
  name: string,
  options: {
    replicas?: number;
    global?: boolean;
    mode?: ServiceSpec['mode'];
    networks?: string[];
    image?: string;
    change?: (spec: ServiceSpec) => void;
  } = {},
): ServiceSpec {
  const spec = create(ServiceSpecSchema, {
    annotations: { name },
    task: {
      runtime: { case: 'container', value: { image: options.image ?? 'ubuntu:latest' } },
      networks: (options.networks ?? []).map((target) => ({ target })),
    },
    mode:
      options.mode ??
      (options.global
        ? { case: 'global', value: {} }
        : { case: 'replicated', value: { replicas: BigInt(options.replicas ?? 1) } }),
  });
  options.change?.(spec);
  return spec;
}

/** Sets the image of a spec, which makes all tasks outdated. */
export function setImage(spec: ServiceSpec, image: string): void {
  if (spec.task?.runtime.case === 'container') spec.task.runtime.value.image = image;
}

/** @returns a task's addresses by network ID. */
export function addressesOf(task: Task): Record<string, string> {
  return Object.fromEntries(task.networks.map(({ network, addresses }) => [network?.id ?? '', addresses[0] ?? '']));
}

/** Makes a node look like a dockerd. */
export function withoutFeatures({ description }: Node): void {
  if (description?.engine)
    description.engine.plugins = description.engine.plugins.filter(({ type }) => type !== 'Skein');
}
