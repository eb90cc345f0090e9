import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clone, create, type MessageInitShape } from '@bufbuild/protobuf';
import { ImageReport_State as Fetch, ShutdownSchema } from '../../../../base/swarmkit/gen/dispatcher_pb.js';
import { ClusterSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import type { ServiceSpec } from '../../../../base/swarmkit/gen/specs_pb.js';
import {
  RestartPolicy_RestartCondition as Condition,
  UpdateConfig_UpdateOrder as Order,
  RestartPolicySchema,
  UpdateStatus_UpdateState as State,
  TaskState,
  TaskStatusSchema,
  UpdateConfigSchema,
} from '../../../../base/swarmkit/gen/types_pb.js';
import { isAlive, isWanted } from '../../model/tasks.ts';
import { afterShutdown } from '../../sessions/shutdown.ts';
import { serviceSpec, setImage, TestCluster } from '../../testing/cluster.ts';
import { type Change, constrain, containerOf, taskOf, withVolumes } from '../../testing/volume-specs.ts';
import { followShutdown } from './shutdown.ts';
import { vacateMs } from './vacate.ts';

const updating =
  (config: MessageInitShape<typeof UpdateConfigSchema>): Change =>
  (spec) => {
    spec.update = Object.assign(create(UpdateConfigSchema, config), { parallelism: 1n });
  };
const restarting =
  (condition: Condition): Change =>
  (spec) => {
    taskOf(spec).restart = create(RestartPolicySchema, { condition });
  };

/** All tasks begin on n1. */
function swarmWith(specs: ServiceSpec[], { others = ['n2', 'n3'] } = {}) {
  const cluster = new TestCluster();
  const ids = specs.map((spec) => cluster.control.createService(spec).id);
  cluster.run(1_000);
  for (const id of others) cluster.addNode(id);
  cluster.run(1_000);
  const announce = (isUrgent = false, nodeId = 'n1') =>
    followShutdown(cluster.store, nodeId, create(ShutdownSchema, { isUrgent }), cluster.clock.date());
  return Object.assign(cluster, {
    ids,
    announce,
    where: (id: string | undefined) =>
      cluster
        .running(id)
        .map(({ nodeId }) => nodeId)
        .sort(),
    /** Repeats the announcement, as the host does. @returns the tasks that still move after that time. */
    shutDown(ms: number, { isUrgent = false, check = () => {} } = {}) {
      for (let passed = 0; passed < ms && announce(isUrgent).length > 0; passed += 100) {
        cluster.run(100);
        check();
      }
      return announce(isUrgent);
    },
  });
}

test('a host that shuts down waits until its tasks run elsewhere, and a service loses one at a time', async () => {
  await using cluster = swarmWith([serviceSpec('three', { replicas: 3 }), serviceSpec('one')]);
  const [three, one] = cluster.ids;
  assert.deepEqual(cluster.announce().sort(), ['one.1', 'three.1', 'three.2', 'three.3']);
  const check = () => {
    assert.ok(cluster.running(three).length >= 2);
    assert.ok(cluster.tasks(one).filter(({ status }) => status?.state === TaskState.RUNNING).length <= 1);
  };
  assert.deepEqual(cluster.shutDown(3_000, { check }), []);
  assert.deepEqual([cluster.running().length, cluster.where(undefined).includes('n1')], [4, false]);
});

test('a task with start-first serves until its successor runs, also when time is short', async () => {
  await using cluster = swarmWith([serviceSpec('web', { change: updating({ order: Order.START_FIRST }) })]);
  cluster.behaviour = () => undefined;
  assert.deepEqual([cluster.shutDown(2_000), cluster.shutDown(2_000, { isUrgent: true })], [['web.1'], ['web.1']]);
  assert.deepEqual([cluster.where(cluster.ids[0]), cluster.tasks().length], [['n1'], 2]);
  cluster.behaviour = () => TaskState.RUNNING;
  assert.deepEqual(cluster.shutDown(2_000), []);
  assert.match(cluster.where(cluster.ids[0]).join(), /^n[23]$/);
});

for (const state of [Fetch.FAILED, Fetch.FETCHING])
  test(`a task leaves with the spec that works while its update's image is ${Fetch[state]}`, async () => {
    await using cluster = swarmWith([serviceSpec('web', { image: 'web:1' })]);
    const [id = ''] = cluster.ids;
    cluster.fetches = (image) => ({ state: image === 'web:2' ? state : Fetch.READY, text: 'some text' });
    cluster.update(id, (spec) => setImage(spec, 'web:2'));
    cluster.run(5_000);
    cluster.shutDown(2_000);
    assert.deepEqual(cluster.shutDown(5_000, { isUrgent: true }), []);
    cluster.run(10_000);
    assert.deepEqual(
      cluster.running(id).map(({ spec, nodeId }) => [containerOf(spec).image, nodeId === 'n1']),
      [['web:1', false]],
    );
  });

test('tasks stay that have data, no other node or no successor, and so do global ones', async () => {
  await using cluster = swarmWith([
    withVolumes('db', ['data'], { policy: 'wait' }),
    serviceSpec('pinned', { change: constrain('node.id==n1') }),
    serviceSpec('once', { change: restarting(Condition.NONE) }),
    serviceSpec('agent', { global: true }),
  ]);
  const before = cluster.running().map(({ id }) => id);
  const reasons = cluster.control.vacating.plan('n1').Staying.map(({ Name, Reason }) => `${Name}: ${Reason}`);
  assert.deepEqual(reasons.sort(), [
    'agent.0: its service is global',
    'db.1: it has data',
    'once.1: its restart policy allows no successor',
    'pinned.1: no other node can run it',
  ]);
  assert.deepEqual(cluster.announce(true), []);
  cluster.run(10_000, 500);
  assert.deepEqual(
    cluster
      .tasks()
      .filter(isWanted)
      .map(({ id }) => id)
      .sort(),
    before.sort(),
  );
});

test('the only node does not wait', async () => {
  await using cluster = swarmWith([serviceSpec('web')], { others: [] });
  assert.deepEqual(cluster.announce(true), []);
  cluster.run(2_000);
  assert.deepEqual([cluster.where(cluster.ids[0]), cluster.tasks().length], [['n1'], 1]);
});

test("a host that cannot wait for an update's delay gets its remaining tasks replaced at once", async () => {
  const change = updating({ delay: { seconds: 600n } });
  await using cluster = swarmWith([serviceSpec('web', { replicas: 3, change })]);
  assert.equal(cluster.shutDown(5_000).length, 2);
  assert.deepEqual(cluster.shutDown(2_000, { isUrgent: true }), []);
  assert.deepEqual([cluster.running().length, cluster.where(undefined).includes('n1')], [3, false]);
  assert.equal(cluster.tasks().filter(isAlive).length, 3);
});

test('a paused update is an obstacle to a planned reboot, and a shutdown does not continue it', async () => {
  await using cluster = swarmWith([serviceSpec('web', { replicas: 6 })]);
  const [web = ''] = cluster.ids;
  cluster.control.rebalance([], false);
  cluster.run(40_000, 500);
  cluster.behaviour = () => TaskState.FAILED;
  cluster.update(web, (spec) => {
    setImage(spec, 'web:2');
    spec.update = create(UpdateConfigSchema, { parallelism: 1n });
  });
  cluster.run(2_000);
  cluster.behaviour = () => TaskState.RUNNING;
  cluster.run(10_000, 500);
  const oldOn = (isHere: boolean) =>
    cluster
      .running(web)
      .filter(({ spec, nodeId }) => containerOf(spec).image !== 'web:2' && (nodeId === 'n1') === isHere);
  const others = [...oldOn(false), ...oldOn(true)].map(({ slot }) => slot).sort();
  assert.match(cluster.control.vacating.step('n1').Obstacles.join(), /the update of web has not ended/);
  assert.deepEqual(cluster.shutDown(10_000), []);
  cluster.run(10_000, 500);
  assert.deepEqual(
    [
      oldOn(true),
      oldOn(false)
        .map(({ slot }) => slot)
        .sort(),
      cluster.running(web).length,
    ],
    [[], others, 6],
  );
  assert.equal(cluster.service(web).updateStatus?.state, State.PAUSED);
});

test('a new leader continues, and two hosts can shut down together', async () => {
  await using cluster = swarmWith([serviceSpec('web', { replicas: 4 })]);
  cluster.shutDown(300);
  await cluster.restartLoops();
  cluster.announce(false, 'n2');
  assert.deepEqual(cluster.shutDown(5_000, { check: () => void cluster.announce(false, 'n2') }), []);
  cluster.run(2_000);
  assert.deepEqual(cluster.where(cluster.ids[0]), ['n3', 'n3', 'n3', 'n3']);
});

test('a node takes no tasks after the announcement, until that lapses', async () => {
  await using cluster = swarmWith([], { others: [] });
  const beat = () => followShutdown(cluster.store, 'n1', undefined, cluster.clock.date());
  cluster.announce();
  const { id } = cluster.control.createService(serviceSpec('web'));
  cluster.run(vacateMs - 1_000, 1_000);
  beat();
  cluster.run(2_000);
  assert.deepEqual(cluster.where(id), []);
  beat();
  cluster.run(1_000);
  assert.deepEqual(cluster.where(id), ['n1']);
});

test('a planned reboot reports a successor that fails, and calling it off leaves the old task alone', async () => {
  const spec = serviceSpec('web', { change: updating({ order: Order.START_FIRST }) });
  await using cluster = swarmWith([spec]);
  const [web = ''] = cluster.ids;
  cluster.behaviour = () => TaskState.FAILED;
  cluster.control.vacating.step('n1');
  cluster.run(2_000);
  assert.match(cluster.control.vacating.step('n1').Obstacles.join(), /^the successor of web.1 has failed/);
  cluster.control.vacating.cancel('n1');
  cluster.run(20_000, 500);
  assert.deepEqual([cluster.tasks(web).filter(isWanted).length, cluster.where(web)], [1, ['n1']]);
  assert.deepEqual(
    [cluster.service(web).updateStatus?.state, cluster.node('n1').status?.vacatedUntilMs],
    [undefined, 0],
  );
});

test('a planned reboot watches the successor, also if the swarm keeps no history of tasks', async () => {
  await using cluster = swarmWith([serviceSpec('web')]);
  cluster.store.update((tx) => {
    const stored = clone(ClusterSchema, tx.list('cluster')[0] ?? assert.fail());
    Object.assign(stored.spec?.orchestration ?? assert.fail(), { taskHistoryRetentionLimit: 0n });
    tx.update('cluster', stored);
  });
  const step = () => cluster.control.vacating.step('n1');
  step();
  cluster.run(2_000);
  const [next = assert.fail()] = cluster.running();
  assert.deepEqual([next.nodeId === 'n1', step().Moving.length, cluster.announce()], [false, 1, []]);
  cluster.report(next.id, TaskState.FAILED);
  cluster.run(1_000);
  assert.match(step().Obstacles.join(), /^the successor of web.1 has failed/);
});

test('a planned reboot refuses to send a task to an empty volume, unless its label allows that', async () => {
  await using cluster = swarmWith([withVolumes('db', ['a']), withVolumes('cache', ['b'], { policy: 'follow' })]);
  cluster.control.volumes.setDefault('follow');
  const obstacles = cluster.control.vacating.plan('n1').Obstacles.filter((text) => text.includes('empty volumes'));
  assert.deepEqual(
    obstacles.map((text) => text.split(' ')[0]),
    ['db'],
  );
});

test('a task with on-failure starts again after it has stopped cleanly with its host', async () => {
  await using cluster = swarmWith([
    withVolumes('db', ['data'], { policy: 'wait', change: restarting(Condition.ON_FAILURE) }),
  ]);
  const { id } = cluster.running()[0] ?? assert.fail();
  const stateAfter = (finished: boolean) =>
    afterShutdown(
      cluster.node('n1'),
      id,
      create(TaskStatusSchema, { state: TaskState.COMPLETE, container: { finished } }),
    ).state;
  assert.equal(stateAfter(false), TaskState.COMPLETE);
  cluster.announce();
  assert.deepEqual([stateAfter(false), stateAfter(true)], [TaskState.FAILED, TaskState.COMPLETE]);
});
