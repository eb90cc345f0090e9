import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { durationFromMs } from '@bufbuild/protobuf/wkt';
import type { Node, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability, type ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import {
  UpdateConfig_FailureAction as FailureAction,
  NodeStatus_State,
  UpdateConfig_UpdateOrder as Order,
  PlacementSchema,
  UpdateStatus_UpdateState as State,
  TaskState,
  TaskStatusSchema,
  type UpdateConfig,
  UpdateConfigSchema,
} from '../../../base/swarmkit/gen/types_pb.js';
import { setBack } from '../../../base/time/testing-clock.ts';
import { isWanted } from '../model/tasks.ts';
import { serviceSpec, setImage, TestCluster } from '../testing/cluster.ts';

const image = (task: Task) => (task.spec?.runtime.case === 'container' ? task.spec.runtime.value.image : '');
const images = (cluster: TestCluster, id: string) =>
  Object.fromEntries([...Map.groupBy(cluster.running(id), image)].map(([name, tasks]) => [name, tasks.length]).sort());
const status = (cluster: TestCluster, id: string) => cluster.service(id).updateStatus;

interface Config {
  parallelism?: bigint;
  delayMs?: number;
  monitorMs?: number;
  ratio?: number;
  action?: FailureAction;
  order?: Order;
}

function config({
  parallelism = 1n,
  delayMs = 0,
  monitorMs = 5000,
  ratio = 0,
  action = FailureAction.PAUSE,
  order = Order.STOP_FIRST,
}: Config): UpdateConfig {
  return create(UpdateConfigSchema, {
    parallelism,
    delay: durationFromMs(delayMs),
    monitor: durationFromMs(monitorMs),
    maxFailureRatio: ratio,
    failureAction: action,
    order,
  });
}

/** Creates a running service with four tasks of image `one`. */
function deploy(cluster: TestCluster, update: Config): string {
  cluster.addNode('n2');
  const spec = serviceSpec('web', { replicas: 4, image: 'one' });
  spec.update = config(update);
  spec.rollback = config({ parallelism: 0n, monitorMs: 1000 });
  const { id } = cluster.control.createService(spec);
  cluster.run(500);
  assert.deepEqual(images(cluster, id), { one: 4 });
  return id;
}

/** Makes containers of image `two` fail to start. */
const badTwo = (task: Task) => (image(task) === 'two' ? TaskState.FAILED : TaskState.RUNNING);

test('an update replaces one task at a time with a delay, and ends after monitoring the last one', async () => {
  await using cluster = new TestCluster();
  const id = deploy(cluster, { delayMs: 2000 });
  cluster.update(id, (spec) => setImage(spec, 'two'));
  cluster.run(600);
  assert.deepEqual([status(cluster, id)?.state, status(cluster, id)?.message], [State.UPDATING, 'update in progress']);
  assert.deepEqual(images(cluster, id), { one: 3, two: 1 });
  cluster.run(2400);
  assert.deepEqual(images(cluster, id), { one: 2, two: 2 });
  cluster.run(7000);
  assert.deepEqual(images(cluster, id), { two: 4 });
  assert.equal(status(cluster, id)?.state, State.UPDATING);
  cluster.run(6000);
  assert.deepEqual([status(cluster, id)?.state, status(cluster, id)?.message], [State.COMPLETED, 'update completed']);
  assert.ok(status(cluster, id)?.completedAt);
});

test('stop-first never runs more tasks than replicas; start-first never fewer', async () => {
  for (const [order, check] of [
    [Order.STOP_FIRST, (count: number) => count <= 4],
    [Order.START_FIRST, (count: number) => count >= 4],
  ] as const) {
    await using cluster = new TestCluster();
    const id = deploy(cluster, { order, parallelism: 2n });
    cluster.update(id, (spec) => setImage(spec, 'two'));
    for (let i = 0; i < 120; i++) {
      cluster.run(100);
      const up = cluster.tasks(id).filter((task) => task.status?.state === TaskState.RUNNING).length;
      assert.ok(check(up), `${order}: ${up} tasks up`);
    }
    assert.deepEqual(images(cluster, id), { two: 4 });
    assert.equal(status(cluster, id)?.state, State.COMPLETED);
  }
});

test('a task that crashes before its turn returns with its own spec', async () => {
  await using cluster = new TestCluster();
  const id = deploy(cluster, {});
  cluster.behaviour = (task) => (image(task) === 'two' ? TaskState.STARTING : TaskState.RUNNING);
  cluster.update(id, (spec) => setImage(spec, 'two'));
  cluster.run(300);
  cluster.report(cluster.running(id).find(({ slot }) => slot === 4n)?.id ?? '', TaskState.FAILED);
  cluster.run(20_000);
  assert.deepEqual(images(cluster, id), { one: 3 });
  cluster.behaviour = () => TaskState.RUNNING;
  cluster.run(20_000);
  assert.deepEqual(images(cluster, id), { two: 4 });
});

test('a rollback begins with the slot whose new task was rejected before its turn', async () => {
  await using cluster = new TestCluster();
  const id = deploy(cluster, { action: FailureAction.ROLLBACK });
  cluster.update(id, (spec) => Object.assign(spec, { rollback: config({}) }));
  cluster.stops = (task) => task.slot !== 2n;
  cluster.update(id, (spec) => setImage(spec, 'two'));
  cluster.run(2000);
  const held = cluster.tasks(id).find((task) => task.slot === 2n && isWanted(task)) as Task;
  cluster.report(held.id, TaskState.REJECTED);
  cluster.run(1000);
  assert.equal(status(cluster, id)?.state, State.ROLLBACK_STARTED);
  const wanted = cluster.tasks(id).filter(isWanted);
  assert.deepEqual(wanted.map((task) => `${task.slot} ${image(task)}`).sort(), ['1 two', '2 one', '3 one', '4 one']);
});

test('a replacement is held back until the old task has stopped, for a minute at most', async () => {
  for (const stopsAfterMs of [3000, Number.POSITIVE_INFINITY]) {
    await using cluster = new TestCluster();
    const id = deploy(cluster, { parallelism: 0n });
    cluster.stops = () => false;
    cluster.update(id, (spec) => setImage(spec, 'two'));
    cluster.run(2900);
    const held = cluster.tasks(id).filter((task) => image(task) === 'two');
    assert.deepEqual(new Set(held.map((task) => task.desiredState)), new Set([TaskState.READY]));
    if (stopsAfterMs < 60_000) cluster.stops = () => true;
    else cluster.run(56_000);
    assert.deepEqual(images(cluster, id), {});
    cluster.run(2000);
    assert.deepEqual(images(cluster, id), { two: 4 });
  }
});

test('an old task that dies while its replacement starts is not replaced twice', async () => {
  await using cluster = new TestCluster();
  const id = deploy(cluster, { order: Order.START_FIRST, parallelism: 0n });
  cluster.behaviour = () => TaskState.PREPARING;
  cluster.update(id, (spec) => setImage(spec, 'two'));
  cluster.run(300);
  for (const task of cluster.running(id)) cluster.report(task.id, TaskState.FAILED);
  cluster.run(500);
  const wanted = cluster.tasks(id).filter((task) => task.desiredState <= TaskState.RUNNING);
  assert.deepEqual(
    wanted.map((task) => [image(task), task.desiredState]),
    Array.from({ length: 4 }, () => ['two', TaskState.RUNNING]),
  );
});

test('parallelism 0 replaces all at once; a forced update replaces tasks of the same spec', async () => {
  await using cluster = new TestCluster();
  const id = deploy(cluster, { parallelism: 0n });
  const before = new Set(cluster.running(id).map((task) => task.id));
  cluster.update(id, (spec) => {
    if (spec.task) spec.task.forceUpdate = 1n;
  });
  cluster.run(400);
  assert.deepEqual(
    cluster.running(id).filter((task) => before.has(task.id)),
    [],
  );
  assert.equal(cluster.running(id).length, 4);
});

test('an update whose tasks fail is paused, names the task, and leaves the others alone', async () => {
  await using cluster = new TestCluster();
  const id = deploy(cluster, {});
  cluster.behaviour = badTwo;
  cluster.update(id, (spec) => setImage(spec, 'two'));
  cluster.run(3000);
  assert.equal(status(cluster, id)?.state, State.PAUSED);
  assert.match(
    status(cluster, id)?.message ?? '',
    /^update paused due to failure or early termination of task [a-z0-9]{25}$/,
  );
  assert.deepEqual(images(cluster, id), { one: 3 });
  cluster.update(id, (spec) => setImage(spec, 'three'));
  cluster.run(20_000);
  assert.deepEqual(images(cluster, id), { three: 4 });
  assert.equal(status(cluster, id)?.state, State.COMPLETED);
});

test('a paused start-first update leaves no slot with two running tasks', async () => {
  for (const restarts of [false, true]) {
    await using cluster = new TestCluster();
    const id = deploy(cluster, { order: Order.START_FIRST, parallelism: 2n });
    // One new task fails and pauses the update while the other one is starting.
    cluster.behaviour = (task) => (image(task) === 'two' ? TaskState.STARTING : TaskState.RUNNING);
    cluster.update(id, (spec) => setImage(spec, 'two'));
    cluster.run(500);
    const [failing, other] = cluster.tasks(id).filter((task) => image(task) === 'two');
    assert.ok(failing && other);
    cluster.report(failing.id, TaskState.FAILED);
    cluster.run(1000);
    assert.equal(status(cluster, id)?.state, State.PAUSED);
    assert.deepEqual(images(cluster, id), { one: 4 });
    if (restarts) await cluster.restartLoops();
    cluster.report(other.id, TaskState.RUNNING);
    cluster.run(1000);
    assert.deepEqual(images(cluster, id), { one: 3, two: 1 });
    // The failed one is restarted and finally runs.
    cluster.behaviour = () => TaskState.RUNNING;
    cluster.run(10_000);
    assert.deepEqual(images(cluster, id), { one: 2, two: 2 });
    assert.equal(status(cluster, id)?.state, State.PAUSED);
  }
});

test('failing tasks do not stop an update with the action continue, or within the failure ratio', async () => {
  for (const update of [{ action: FailureAction.CONTINUE }, { ratio: 1 }]) {
    await using cluster = new TestCluster();
    const id = deploy(cluster, update);
    cluster.behaviour = badTwo;
    cluster.update(id, (spec) => setImage(spec, 'two'));
    cluster.run(8000);
    assert.deepEqual(images(cluster, id), {});
    assert.notEqual(status(cluster, id)?.state, State.PAUSED);
  }
});

test('a failing update with the action rollback returns to the previous spec', async () => {
  for (const order of [Order.STOP_FIRST, Order.START_FIRST]) {
    await using cluster = new TestCluster();
    const id = deploy(cluster, { action: FailureAction.ROLLBACK, order });
    cluster.behaviour = badTwo;
    cluster.update(id, (spec) => setImage(spec, 'two'));
    cluster.run(700);
    assert.equal(status(cluster, id)?.state, State.ROLLBACK_STARTED);
    assert.match(
      status(cluster, id)?.message ?? '',
      /^update rolled back due to failure or early termination of task /,
    );
    cluster.run(8000);
    assert.equal(status(cluster, id)?.state, State.ROLLBACK_COMPLETED);
    assert.match(status(cluster, id)?.message ?? '', /^rollback completed: update rolled back due to failure /);
    assert.deepEqual(images(cluster, id), { one: 4 });
  }
});

test('a task counts as failed only if it dies within the monitoring time', async () => {
  for (const [afterMs, expected] of [
    [3000, State.PAUSED],
    [8000, State.COMPLETED],
  ] as const) {
    await using cluster = new TestCluster();
    const id = deploy(cluster, { parallelism: 0n });
    cluster.update(id, (spec) => setImage(spec, 'two'));
    cluster.run(afterMs);
    cluster.report(cluster.running(id)[0]?.id ?? '', TaskState.FAILED);
    cluster.run(8000);
    assert.equal(status(cluster, id)?.state, expected);
  }
});

test('a requested rollback swaps the two specs', async () => {
  await using cluster = new TestCluster();
  const id = deploy(cluster, {});
  assert.throws(() => rollBack(cluster, id), { message: /does not have a previous spec/ });
  cluster.update(id, (spec) => setImage(spec, 'two'));
  cluster.run(20_000);
  rollBack(cluster, id);
  assert.equal(status(cluster, id)?.message, 'manually requested rollback');
  cluster.run(10_000);
  assert.deepEqual(images(cluster, id), { one: 4 });
  assert.equal(status(cluster, id)?.state, State.ROLLBACK_COMPLETED);
});

function rollBack(cluster: TestCluster, id: string): void {
  const service = cluster.service(id);
  const version = service.meta?.version?.index ?? 0n;
  cluster.control.updateService(id, version, service.spec ?? assert.fail(), { rollback: 'previous' });
}

test('a new update replaces a running one', async () => {
  await using cluster = new TestCluster();
  const id = deploy(cluster, { delayMs: 1000 });
  cluster.update(id, (spec) => setImage(spec, 'two'));
  cluster.run(1500);
  cluster.update(id, (spec) => setImage(spec, 'three'));
  cluster.run(20_000);
  assert.deepEqual(images(cluster, id), { three: 4 });
  assert.equal(status(cluster, id)?.state, State.COMPLETED);
});

test('an update continues after a restart of the loops and after the loss of a node', async () => {
  for (const order of [Order.STOP_FIRST, Order.START_FIRST])
    for (const afterMs of [0, 100, 200, 300, 1000, 2500]) {
      await using cluster = new TestCluster();
      const id = deploy(cluster, { delayMs: 500, order });
      cluster.update(id, (spec) => setImage(spec, 'two'));
      cluster.run(afterMs);
      await cluster.restartLoops();
      cluster.run(300);
      cluster.changeNode('n2', ({ status: node }) => {
        if (node) node.state = 1;
      });
      cluster.run(30_000);
      assert.deepEqual(images(cluster, id), { two: 4 }, `${order}, restarted after ${afterMs} ms`);
      assert.equal(status(cluster, id)?.state, State.COMPLETED);
    }
});

test('updates and restarts continue when somebody sets the clock back', async (t) => {
  await using cluster = new TestCluster();
  const id = deploy(cluster, { delayMs: 2_000 });
  cluster.update(id, (spec) => setImage(spec, 'two'));
  cluster.run(3_000);
  cluster.report(cluster.running(id).find((task) => image(task) === 'one')?.id ?? '', TaskState.FAILED);
  cluster.run(500);
  setBack(t, cluster.clock);
  cluster.run(30_000);
  assert.deepEqual(images(cluster, id), { two: 4 });
  assert.equal(status(cluster, id)?.state, State.COMPLETED);
  cluster.report(cluster.running(id)[0]?.id ?? '', TaskState.FAILED);
  cluster.run(6_000);
  assert.deepEqual(images(cluster, id), { two: 4 });
});

test('a changed placement replaces nothing if the current nodes satisfy it', async () => {
  await using cluster = new TestCluster();
  const id = deploy(cluster, {});
  const before = cluster.running(id).map((task) => task.id);
  cluster.update(id, (spec) => {
    if (spec.task)
      spec.task.placement = {
        $typeName: 'docker.swarmkit.v1.Placement',
        constraints: ['node.platform.os==linux'],
        preferences: [],
        platforms: [],
        maxReplicas: 0n,
      };
  });
  cluster.run(7000);
  assert.deepEqual(
    cluster.running(id).map((task) => task.id),
    before,
  );
});

test('an update that only changes the placement lets waiting tasks run, in both orders', async () => {
  for (const order of [Order.STOP_FIRST, Order.START_FIRST]) {
    await using cluster = new TestCluster();
    const place = (constraint: string) => (spec: ServiceSpec) => {
      if (spec.task) spec.task.placement = create(PlacementSchema, { constraints: [constraint] });
      spec.update = config({ order });
    };
    const { id } = cluster.control.createService(
      serviceSpec('web', { replicas: 2, change: place('node.hostname==nowhere') }),
    );
    cluster.run(500);
    assert.equal(cluster.running(id).length, 0);
    cluster.update(id, place('node.hostname==host-n1'));
    cluster.run(20_000);
    assert.equal(cluster.running(id).length, 2, `order ${order}`);
  }
});

test('a rollback leaves no slot with a second task on a host that does not answer', async () => {
  await using cluster = new TestCluster();
  for (const id of ['n2', 'n3', 'n4']) cluster.addNode(id);
  const change = (spec: ServiceSpec) => {
    spec.update = config({ order: Order.START_FIRST, parallelism: 0n, monitorMs: 1_000 });
    spec.rollback = config({ order: Order.START_FIRST, monitorMs: 1_000 });
    if (spec.annotations) spec.annotations.labels = { 'skein.failover': 'patient' };
  };
  const { id } = cluster.control.createService(serviceSpec('web', { replicas: 5, change }));
  cluster.run(20_000);
  cluster.update(id, (spec) => setImage(spec, 'two'));
  cluster.run(1_000);
  rollBack(cluster, id);
  cluster.run(0);
  cluster.changeNode('n2', ({ status }) => {
    if (status) Object.assign(status, { state: NodeStatus_State.DOWN, message: 'host does not answer' });
  });
  cluster.run(20_000);
  const wanted = cluster.tasks(id).filter(isWanted);
  assert.deepEqual(wanted.map(({ slot }) => slot).sort(), [1n, 2n, 3n, 4n, 5n]);
});

test('a task that has finished is not replaced, and fails only an update that it ends a running service with', async () => {
  await using cluster = new TestCluster();
  const { id } = cluster.control.createService(serviceSpec('once'));
  const exit = (finished: boolean): void => {
    cluster.run(1_000);
    const task = cluster.running(id)[0] ?? assert.fail('no task runs');
    const status = create(TaskStatusSchema, { state: TaskState.COMPLETE, container: { finished } });
    cluster.store.update((tx) => tx.update('task', { ...task, status }));
    cluster.run(10_000);
  };
  exit(false);
  exit(true);
  assert.deepEqual(cluster.tasks(id).filter(isWanted), []);
  cluster.update(id, (spec) => setImage(spec, 'second'));
  exit(true);
  assert.equal(status(cluster, id)?.state, State.COMPLETED);
  cluster.update(id, (spec) => setImage(spec, 'server'));
  cluster.run(10_000);
  cluster.update(id, (spec) => setImage(spec, 'broken'));
  exit(true);
  assert.deepEqual([status(cluster, id)?.state, images(cluster, id)], [State.ROLLBACK_COMPLETED, { server: 1 }]);
});

test('a task that fails pauses its update, also if the labels have changed since its start', async () => {
  await using cluster = new TestCluster();
  const id = deploy(cluster, {});
  cluster.behaviour = (task) => (image(task) === 'two' ? TaskState.STARTING : TaskState.RUNNING);
  cluster.update(id, (spec) => setImage(spec, 'two'));
  cluster.run(2_000);
  cluster.update(id, ({ annotations }) => Object.assign(annotations?.labels ?? {}, { team: 'blue' }));
  cluster.run(1_000);
  cluster.behaviour = badTwo;
  cluster.run(10_000);
  assert.deepEqual([status(cluster, id)?.state, images(cluster, id)], [State.PAUSED, { one: 3 }]);
});

for (const [name, change] of Object.entries({
  'a new leader': (cluster: TestCluster) => cluster.restartLoops(),
  'a change of its labels': (cluster: TestCluster, id: string) =>
    cluster.update(id, ({ annotations }) => Object.assign(annotations?.labels ?? {}, { team: 'blue' })),
  'a further image': (cluster: TestCluster, id: string) => cluster.update(id, (spec) => setImage(spec, 'three')),
}))
  test(`an update keeps to its parallelism after ${name}`, async () => {
    await using cluster = new TestCluster();
    const id = deploy(cluster, {});
    cluster.behaviour = (task) => (task.slot === 2n && image(task) !== 'one' ? TaskState.STARTING : TaskState.RUNNING);
    cluster.update(id, (spec) => setImage(spec, 'two'));
    cluster.run(2_000);
    assert.deepEqual(images(cluster, id), { one: 2, two: 1 });
    await change(cluster, id);
    cluster.run(10_000);
    assert.deepEqual(images(cluster, id), { one: 2, two: 1 });
    cluster.behaviour = () => TaskState.RUNNING;
    cluster.run(20_000);
    assert.equal(status(cluster, id)?.state, State.COMPLETED);
  });

for (const [name, lose] of Object.entries({
  'does not answer': ({ status }: Node) =>
    Object.assign(status ?? {}, { state: NodeStatus_State.DOWN, message: 'host does not answer' }),
  'is drained': ({ spec }: Node) => Object.assign(spec ?? {}, { availability: NodeSpec_Availability.DRAIN }),
}))
  for (const fails of [false, true])
    test(`if a new task's node ${name}, the update waits for the replacement${fails ? ', and notices its failure' : ''}`, async () => {
      await using cluster = new TestCluster();
      for (const id of ['n3', 'n4', 'n5']) cluster.addNode(id);
      const id = deploy(cluster, {});
      cluster.behaviour = (task) => (image(task) === 'two' ? TaskState.STARTING : TaskState.RUNNING);
      cluster.update(id, (spec) => setImage(spec, 'two'));
      cluster.run(2_000);
      const { nodeId } = cluster.tasks(id).find((task) => image(task) === 'two') as Task;
      cluster.changeNode(nodeId, lose);
      cluster.run(30_000);
      assert.deepEqual(images(cluster, id), { one: 3 });
      cluster.behaviour = fails ? badTwo : () => TaskState.RUNNING;
      cluster.run(30_000);
      assert.deepEqual(images(cluster, id), fails ? { one: 3 } : { two: 4 });
      assert.equal(status(cluster, id)?.state, fails ? State.PAUSED : State.COMPLETED);
    });
