/** The order of tasks is that of an update with `start-first`, as Docker documents it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import * as fc from 'fast-check';
import { NodeSpec_Availability as Availability } from '../../../../base/swarmkit/gen/specs_pb.js';
import {
  UpdateConfig_FailureAction as FailureAction,
  UpdateConfig_UpdateOrder as Order,
  TaskState,
  UpdateConfigSchema,
} from '../../../../base/swarmkit/gen/types_pb.js';
import { createdMs } from '../../model/tasks.ts';
import { serviceSpec, setImage } from '../../testing/cluster.ts';
import { MovingCluster } from '../../testing/moving-cluster.ts';
import { withVolumes } from '../../testing/volume-specs.ts';

/** A database and two tasks of `web` are on n1. Tasks of `web` need three seconds to start. */
async function scene(failureAction = FailureAction.PAUSE) {
  const cluster = await MovingCluster.with(withVolumes('db', ['data'], { policy: 'wait' }));
  const setAvailability = (id: string, availability: Availability) => {
    const { meta, spec = assert.fail() } = cluster.node(id);
    cluster.control.updateNode(id, meta?.version?.index ?? 0n, { ...spec, availability });
  };
  for (const id of ['n2', 'n3']) setAvailability(id, Availability.PAUSE);
  const spec = serviceSpec('web', { replicas: 2 });
  spec.update = create(UpdateConfigSchema, { parallelism: 1n, order: Order.START_FIRST, failureAction });
  const web = cluster.control.createService(spec).id;
  const state = { start: TaskState.RUNNING as TaskState | undefined, fewest: 2 };
  const { behaviour } = cluster;
  cluster.behaviour = (task) => {
    if (task.serviceId !== web) return behaviour(task);
    return cluster.clock.date() - createdMs(task) < 3_000 ? TaskState.STARTING : state.start;
  };
  await cluster.until('web runs', () => cluster.running(web).length === 2);
  for (const id of ['n2', 'n3']) setAvailability(id, Availability.ACTIVE);
  cluster.store.watch(() => {
    state.fewest = Math.min(state.fewest, cluster.running(web).length);
  });
  const report = () => cluster.drains.inspect('n1');
  const reach = (phase: string) => cluster.until(`the drain is ${phase}`, () => report().Phase === phase);
  const begin = () => cluster.finish(cluster.drains.start('n1', false, cluster.signal));
  const hosts = (id?: string) => cluster.running(id).map(({ nodeId }) => nodeId);
  const availability = () => Availability[cluster.node('n1').spec?.availability ?? 0];
  const parts = { cluster, web, state, report, reach, begin, hosts, availability, setAvailability };
  return { ...parts, [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose]() };
}

test('a drain moves the data and never lacks a task with start-first, whenever the leader changes', async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(6_000), { maxLength: 3 }), async (pauses) => {
      await using swarm = await scene();
      const { cluster, state } = swarm;
      await swarm.begin();
      for (const pauseMs of pauses) {
        await cluster.pass(pauseMs);
        await cluster.restartLoops();
      }
      await swarm.reach('done');
      await cluster.pass(10_000);
      const { hosts, availability, web } = swarm;
      assert.deepEqual([state.fewest, hosts().length, hosts().includes('n1'), availability()], [2, 3, false, 'DRAIN']);
      assert.deepEqual([cluster.moves.length, cluster.service(web).updateStatus?.state], [1, undefined]);
    }),
    { numRuns: 8 },
  );
});

for (const action of [FailureAction.PAUSE, FailureAction.CONTINUE, FailureAction.ROLLBACK])
  test(`if new tasks fail, the old ones stay and the node is active again (${FailureAction[action]})`, async () => {
    await using swarm = await scene(action);
    const { cluster, state, web } = swarm;
    const before = cluster.running(web).map(({ id }) => id);
    state.start = TaskState.FAILED;
    await swarm.begin();
    await swarm.reach('failed');
    assert.match(swarm.report().Message, /web/);
    const tasks = cluster.tasks(web).length;
    await cluster.pass(30_000);
    assert.deepEqual([cluster.running(web).map(({ id }) => id), swarm.availability()], [before, 'ACTIVE']);
    assert.ok(cluster.tasks(web).length <= tasks, 'no further task is tried');
    state.start = TaskState.RUNNING;
    await swarm.begin();
    await swarm.reach('done');
    assert.equal(state.fewest, 2);
  });

for (const how of ['cancel', 'node update'])
  test(`"${how}" ends a drain, and a task that still starts does not replace one that serves`, async () => {
    await using swarm = await scene();
    const { cluster, state, web } = swarm;
    state.start = undefined;
    await swarm.begin();
    await swarm.reach('handing over');
    await cluster.pass(5_000);
    assert.equal(swarm.availability(), 'PAUSE');
    if (how === 'cancel') cluster.drains.cancel('n1');
    else swarm.setAvailability('n1', Availability.ACTIVE);
    state.start = TaskState.RUNNING;
    await cluster.pass(30_000);
    assert.deepEqual(
      [swarm.report().Phase, swarm.availability(), swarm.hosts(web)],
      ['failed', 'ACTIVE', ['n1', 'n1']],
    );
    assert.throws(() => cluster.drains.cancel('n1'), /no drain of n1 is under way/);
  });

test('an update during the drain costs no task', async () => {
  await using swarm = await scene();
  const { cluster, state, web } = swarm;
  await swarm.begin();
  await swarm.reach('handing over');
  await cluster.pass(1_000);
  cluster.update(web, (spec) => setImage(spec, 'next'));
  await swarm.reach('done');
  await cluster.pass(20_000);
  assert.deepEqual([state.fewest, swarm.hosts(web).length, swarm.hosts().includes('n1')], [2, 2, false]);
});

test('a drain without a place for the data is refused, and changes nothing', async () => {
  await using swarm = await scene();
  for (const id of ['n2', 'n3']) swarm.setAvailability(id, Availability.DRAIN);
  await assert.rejects(swarm.begin(), /cannot drain n1:\nno other node can take volume data/);
  assert.equal(
    swarm.cluster.store.view((tx) => tx.rows('drain').length),
    0,
  );
});
