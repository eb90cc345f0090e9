import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { silentLogger } from '../../../base/index.ts';
import { PresentTasksSchema } from '../../../base/swarmkit/gen/dispatcher_pb.js';
import { NodeStatus_State, TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import { stateOf } from '../model/tasks.ts';
import { serviceSpec, TestCluster } from '../testing/cluster.ts';
import { beginRestoreWait, RestoreWait, restoreWaitMs } from './restore-wait.ts';

const waitsFor = (node: string): string =>
  `the swarm was restored: waiting for node host-${node} to stop newer tasks, which may have the same address`;

/** Two nodes. `lead` starts a leader's wait, and `deploy` creates a service with one task. */
function setUp(t: TestContext) {
  const cluster = new TestCluster();
  const { store, clock } = cluster;
  cluster.addNode('n2');
  const network = cluster.createNetwork('net');
  let wait: RestoreWait | undefined;
  t.after(async () => {
    await wait?.[Symbol.asyncDispose]();
    await cluster[Symbol.asyncDispose]();
  });
  const lead = async (): Promise<RestoreWait> => {
    await wait?.[Symbol.asyncDispose]();
    await cluster.restartLoops();
    wait = new RestoreWait({ store, clock, logger: silentLogger() });
    return wait;
  };
  const restore = (): Promise<RestoreWait> => {
    beginRestoreWait(store, 'n1');
    return lead();
  };
  const deploy = (name: string, networks = [network]) => {
    const { id } = cluster.control.createService(serviceSpec(name, { networks }));
    cluster.run(500);
    return () => cluster.tasks(id)[0] ?? assert.fail(`${name} has no task`);
  };
  return { cluster, lead, restore, deploy };
}

const present = (ids: string[] = [], isRemoving = false) => create(PresentTasksSchema, { ids, isRemoving });

test('after a restore, a task with an address waits until each node has removed its forgotten tasks', async (t) => {
  const { cluster, restore, deploy } = setUp(t);
  const wait = await restore();
  wait.connected('n1', present());
  const [web, plain] = [deploy('web'), deploy('plain', [])];
  assert.equal(stateOf(plain()), TaskState.RUNNING, 'it has no address');
  assert.equal(web().status?.err, waitsFor('n2'));
  for (const tasks of [present(['forgotten']), present([], true)]) {
    wait.connected('n2', tasks);
    cluster.run(60_000);
    assert.equal(stateOf(web()), TaskState.PENDING);
  }
  wait.cleared('n2');
  cluster.run(500);
  assert.equal(stateOf(web()), TaskState.RUNNING);
});

test('an ordinary leader waits for no node', async (t) => {
  const { lead, deploy } = setUp(t);
  await lead();
  assert.equal(stateOf(deploy('web')()), TaskState.RUNNING);
});

test('a new leader continues the wait, and does not repeat one that has ended', async (t) => {
  const { cluster, lead, restore, deploy } = setUp(t);
  (await restore()).connected('n1', present());
  const web = deploy('web');
  const next = await lead();
  next.connected('n2', present());
  cluster.run(500);
  assert.equal(web().status?.err, waitsFor('n1'));
  next.connected('n1', present());
  cluster.run(500);
  assert.equal(stateOf(web()), TaskState.RUNNING);
  await lead();
  assert.equal(stateOf(deploy('later')()), TaskState.RUNNING);
});

const endings: Record<string, [number, (cluster: TestCluster, wait: RestoreWait) => void]> = {
  'is down': [
    restoreWaitMs.down,
    (cluster) =>
      cluster.changeNode('n2', ({ status }) => Object.assign(status ?? {}, { state: NodeStatus_State.DOWN })),
  ],
  'runs dockerd': [restoreWaitMs.unreported, (_, wait) => wait.connected('n2', undefined)],
  'never gets rid of a task': [restoreWaitMs.longest, (_, wait) => wait.connected('n2', present(['stuck']))],
  'is removed': [5_000, (cluster) => cluster.clock.setTimeout(() => cluster.control.removeNode('n2', true), 5_000)],
};
for (const [what, [endMs, arrange]] of Object.entries(endings))
  test(`the wait for a node that ${what} ends`, async (t) => {
    const { cluster, restore, deploy } = setUp(t);
    const wait = await restore();
    wait.connected('n1', present());
    arrange(cluster, wait);
    const web = deploy('web');
    cluster.run(endMs - 1_000);
    assert.equal(web().status?.err, waitsFor('n2'));
    cluster.run(1_000);
    assert.equal(stateOf(web()), TaskState.RUNNING);
  });

test('a task that was starting at the time of the backup is withheld from a node that no longer has it', async (t) => {
  const { cluster, restore, deploy } = setUp(t);
  const running = deploy('running');
  cluster.behaviour = () => TaskState.PREPARING;
  const [gone, kept] = [deploy('gone'), deploy('kept')];
  const wait = await restore();
  for (const node of ['n1', 'n2']) wait.connected(node, present([kept().id, 'forgotten']));
  cluster.run(500);
  assert.deepEqual(
    [gone, kept, running].map((task) => wait.withholds(task())),
    [true, false, false],
  );
  cluster.behaviour = () => undefined;
  cluster.run(500);
  assert.deepEqual([gone().status?.err, kept().status?.err], [waitsFor('n1'), '']);
  for (const node of ['n1', 'n2']) wait.cleared(node);
  cluster.run(500);
  assert.deepEqual([wait.withholds(gone()), gone().status?.err], [false, '']);
});
