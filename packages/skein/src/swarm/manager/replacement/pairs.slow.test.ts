/** Every cause meets every other in each of its phases. The winners are those of docs/adr/0037-replacement.md. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { ImageReport_State as Fetch, ShutdownSchema } from '../../../base/swarmkit/gen/dispatcher_pb.js';
import type { Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability as Availability } from '../../../base/swarmkit/gen/specs_pb.js';
import {
  NodeStatus_State,
  UpdateConfig_UpdateOrder as Order,
  UpdateStatus_UpdateState as State,
  TaskState,
  UpdateConfigSchema,
} from '../../../base/swarmkit/gen/types_pb.js';
import { handOver } from '../goals/drain/handover.ts';
import { followShutdown } from '../goals/drain/index.ts';
import { replaceTasks } from '../goals/moves/stop.ts';
import { isLeaving, Phase } from '../model/replacement.ts';
import { isAlive, isWanted, stateOf } from '../model/tasks.ts';
import { serviceSpec, setImage, TestCluster } from '../testing/cluster.ts';
import { constrain, containerOf } from '../testing/volume-specs.ts';

const stepMs = 500;

/** `web.1` runs on n1. A pull, a stop and a start each take two steps. */
class Scene extends TestCluster {
  readonly web: string;
  readonly first: string;
  /** The requests that their senders repeat. */
  readonly repeated: (() => void)[] = [];

  constructor(order: Order) {
    super();
    const update = create(UpdateConfigSchema, { parallelism: 1n, order, monitor: { seconds: 2n } });
    const label = { 'skein.failover': 'fast' };
    const spec = serviceSpec('web', { image: 'web:1' });
    Object.assign(spec.annotations?.labels ?? {}, label);
    this.web = this.control.createService({ ...spec, update }).id;
    this.control.createService(serviceSpec('ballast', { change: constrain('node.id==n1') }));
    this.run(1_000, stepMs);
    this.first = this.running(this.web)[0]?.id ?? assert.fail();
    for (const id of ['n2', 'n3']) this.addNode(id);
    const asked = new Map<string, number>();
    const isOver = (key: string) => this.clock.date() - asked.getOrInsert(key, this.clock.date()) >= 2 * stepMs;
    this.fetches = (image, nodeId) => ({ state: isOver(image + nodeId) ? Fetch.READY : Fetch.FETCHING, text: '' });
    this.stops = ({ id }) => isOver(`stop ${id}`);
    this.behaviour = ({ id }) => (isOver(`start ${id}`) ? TaskState.RUNNING : undefined);
  }

  get old(): Task {
    return this.store.view((tx) => tx.get('task', this.first)) ?? assert.fail();
  }

  step(): void {
    for (const request of this.repeated) request();
    this.run(stepMs, stepMs);
  }

  repeat(request: () => void): void {
    this.repeated.push(request);
    request();
  }

  announce(isUrgent: boolean): void {
    this.repeat(() => followShutdown(this.store, 'n1', create(ShutdownSchema, { isUrgent }), this.clock.date()));
  }

  close(availability: Availability): void {
    this.changeNode('n1', ({ spec = assert.fail() }) => {
      spec.availability = Math.max(spec.availability, availability);
    });
  }
}

const { QUEUED, PREPARE, STOP, START, WATCH } = Phase;
const queued = [QUEUED, PREPARE, STOP, START, WATCH];

/** Strongest first. */
const causes: Record<string, { phases: Phase[]; act(scene: Scene): void }> = {
  restart: { phases: [STOP], act: (scene) => isAlive(scene.old) && scene.report(scene.first, TaskState.FAILED) },
  failover: {
    phases: [STOP],
    act: (scene) =>
      scene.changeNode('n1', ({ status }) => Object.assign(status ?? {}, { state: NodeStatus_State.DOWN })),
  },
  move: {
    phases: [STOP],
    act: (scene) => scene.store.update((tx) => replaceTasks(tx, [scene.old], scene.clock.date())),
  },
  'urgent shutdown': { phases: [STOP], act: (scene) => scene.announce(true) },
  update: {
    phases: [PREPARE, STOP, START],
    act: (scene) => scene.update(scene.web, (spec) => setImage(spec, 'web:2')),
  },
  eviction: { phases: [PREPARE, STOP], act: (scene) => scene.close(Availability.DRAIN) },
  shutdown: { phases: queued, act: (scene) => scene.announce(false) },
  drain: {
    phases: queued,
    act(scene) {
      scene.close(Availability.PAUSE);
      scene.repeat(() => scene.store.update((tx) => handOver(tx, 'n1', scene.clock.date())));
    },
  },
  rebalancing: { phases: queued.slice(1), act: (scene) => void scene.control.rebalance(['web'], false) },
};
const names = Object.keys(causes);
const emptying = ['failover', 'urgent shutdown', 'eviction', 'shutdown', 'drain'];
const gentle = ['update', 'shutdown', 'drain', 'rebalancing'];

/** @returns false if the first cause does not pass through the phase. */
async function meet(pair: [string, string], phase: Phase, order: Order, leaderDies: boolean): Promise<boolean> {
  await using scene = new Scene(order);
  const [first, second] = pair;
  const context = `${second} in ${Phase[phase]} of ${first}, ${Order[order]}, ${leaderDies ? 'dying' : 'one'} leader`;
  let winner: string | undefined;
  scene.store.watch(() => {
    const { cause, next } = scene.old.replacement ?? {};
    if (next) winner ??= cause?.name;
  });
  causes[first]?.act(scene);
  for (let steps = 0; scene.old.replacement?.phase !== phase; steps++) {
    if (steps > 20) return false;
    if (steps === 0) scene.clock.advance(0);
    else scene.step();
  }
  causes[second]?.act(scene);

  const state = () =>
    scene
      .tasks(scene.web)
      .map(({ replacement }) => replacement?.phase)
      .join();
  // The end of a task on a lost node stays unknown.
  const open = () =>
    scene
      .tasks(scene.web)
      .filter((task) => isLeaving(task) && !(pair.includes('failover') && task.id === scene.first && isAlive(task)));
  for (
    let [steps, quiet, seen] = [0, 0, ''];
    steps < 60 && (quiet < 8 || seen !== state() || open().length > 0);
    steps++
  ) {
    quiet = seen === state() ? quiet + 1 : 0;
    if (leaderDies && quiet === 0) await scene.restartLoops();
    seen = state();
    scene.step();
    const up = scene.tasks(scene.web).filter((task) => stateOf(task) === TaskState.RUNNING);
    if (order === Order.STOP_FIRST && !pair.includes('failover')) assert.ok(up.length <= 1, `two run: ${context}`);
    if (order === Order.START_FIRST && pair.every((name) => gentle.includes(name)))
      assert.ok(up.some(isWanted), `none serves: ${context}`);
  }

  const isHandedOver = (name: string) => name !== 'drain' || order === Order.START_FIRST;
  const contenders = phase > PREPARE ? [first] : pair.filter(isHandedOver);
  // Nobody waits for the return of a node that is drained, or of a task with an old spec.
  const instead = pair.includes('failover') && phase <= PREPARE && { eviction: 'eviction', update: 'restart' }[first];
  assert.equal(winner, instead || names.find((name) => contenders.includes(name)), context);
  const wanted = scene.tasks(scene.web).filter(isWanted);
  assert.deepEqual(
    wanted.map((task) => [stateOf(task), containerOf(task.spec).image]),
    [[TaskState.RUNNING, pair.includes('update') ? 'web:2' : 'web:1']],
    context,
  );
  const isEmptied = pair.some((name) => emptying.includes(name) && isHandedOver(name));
  if (isEmptied) assert.notEqual(wanted[0]?.nodeId, 'n1', context);
  assert.ok(scene.tasks(scene.web).length <= 3, `more than one successor for each cause: ${context}`);
  assert.deepEqual(open(), [], context);
  const status = scene.service(scene.web).updateStatus?.state;
  assert.equal(status, pair.includes('update') ? State.COMPLETED : undefined, context);
  assert.deepEqual(scene.control.rebalanceProgress().Left, [], context);
  return true;
}

for (const [first, { phases }] of Object.entries(causes))
  test(`each cause meets ${first}`, async () => {
    const met = new Set<Phase>();
    for (const order of [Order.STOP_FIRST, Order.START_FIRST])
      for (const phase of phases)
        for (const second of names.filter((name) => name !== first))
          for (const leaderDies of [false, true])
            if (await meet([first, second], phase, order, leaderDies)) met.add(phase);
    // A drain hands over only the tasks that start first.
    assert.deepEqual(met, new Set(phases.filter((phase) => first !== 'drain' || phase !== STOP)));
  });
