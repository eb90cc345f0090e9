import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { ImageReport_State as Fetch } from '../../../../base/swarmkit/gen/dispatcher_pb.js';
import { TaskState, UpdateConfig_UpdateOrder, UpdateConfigSchema } from '../../../../base/swarmkit/gen/types_pb.js';
import { isWanted } from '../../model/tasks.ts';
import { startMs } from '../../replacement/arrival.ts';
import { serviceSpec, setImage, TestCluster } from '../../testing/cluster.ts';

/** All tasks run on n1, and n2 is empty. */
function lopsided(replicas: Record<string, number>, { order = UpdateConfig_UpdateOrder.STOP_FIRST } = {}) {
  const cluster = new TestCluster();
  // Parallelism 0 would replace all tasks of a service at once.
  const update = create(UpdateConfigSchema, { parallelism: 0n, order });
  for (const [name, count] of Object.entries(replicas))
    cluster.control.createService(
      serviceSpec(name, { replicas: count, change: (spec) => Object.assign(spec, { update }) }),
    );
  cluster.run(1_000);
  cluster.addNode('n2');
  const moved = () => cluster.running().filter(({ nodeId }) => nodeId === 'n2').length;
  return Object.assign(cluster, { moved });
}

test('one task of all services moves at a time, also while the leader changes', async () => {
  await using cluster = lopsided({ a: 4, b: 4 });
  assert.equal(cluster.control.rebalance([], false).Tasks.length, 4);
  assert.throws(() => cluster.control.rebalance([], false), /another rebalancing still has to move/);
  for (let step = 0; step < 600; step++) {
    if (step % 71 === 2) await cluster.restartLoops();
    cluster.run(100);
    assert.ok(cluster.running().length >= 7);
  }
  assert.deepEqual([cluster.moved(), cluster.tasks().length], [4, 12]);
  assert.deepEqual(cluster.control.rebalanceProgress(), { Left: [], Error: '' });
});

test('single replicas move only if they are named, and the dry run says that they pause', async () => {
  await using cluster = lopsided({ a: 1, b: 1, c: 1, d: 1 });
  const all = cluster.control.rebalance([], false);
  assert.deepEqual([all.Tasks, all.Skipped.length], [[], 2]);
  assert.match(all.Skipped[0]?.Reason ?? '', /one replica/);
  const pauses = cluster.control.rebalance(['a'], true).Tasks.map(({ Name, Pauses }) => [Name, Pauses]);
  cluster.run(10_000, 500);
  assert.deepEqual([pauses, cluster.moved()], [[['a.1', true]], 0]);
  cluster.control.rebalance(['a'], false);
  cluster.run(10_000, 500);
  assert.equal(cluster.moved(), 1);
});

test('the first move that fails ends the rebalancing, and the next one can begin', async () => {
  await using cluster = lopsided({ a: 2, b: 2 });
  cluster.behaviour = () => TaskState.FAILED;
  cluster.control.rebalance([], false);
  cluster.run(20_000, 500);
  assert.match(
    cluster.control.rebalanceProgress().Error,
    /^cannot move \w\.\d: the successor .* has failed.* have not moved: \w\.\d$/,
  );
  assert.equal(cluster.running().length, 3);
  cluster.behaviour = () => TaskState.RUNNING;
  cluster.run(20_000, 500);
  cluster.control.rebalance([], false);
  cluster.run(20_000, 500);
  assert.deepEqual([cluster.moved(), cluster.control.rebalanceProgress()], [2, { Left: [], Error: '' }]);
});

test('a successor that never starts is given up, and the old task stays', async () => {
  await using cluster = lopsided({ a: 2 }, { order: UpdateConfig_UpdateOrder.START_FIRST });
  cluster.behaviour = () => undefined;
  cluster.control.rebalance([], false);
  cluster.run(startMs + 60_000, 30_000);
  assert.match(cluster.control.rebalanceProgress().Error, /has not started yet, after 15 minutes/);
  assert.deepEqual([cluster.running().length, cluster.tasks().filter(isWanted).length], [2, 2]);
});

test('a task that a refused update has kept in its place does not count as moved', async () => {
  await using cluster = lopsided({ a: 2 });
  cluster.fetches = (image) => ({ state: image === 'missing' ? Fetch.FAILED : Fetch.FETCHING, text: 'no such image' });
  cluster.control.rebalance([], false);
  cluster.run(1_000);
  cluster.update(cluster.control.findService('a').id, (spec) => setImage(spec, 'missing'));
  cluster.run(10_000);
  assert.deepEqual([cluster.moved(), cluster.running().length], [0, 2]);
  assert.match(cluster.control.rebalanceProgress().Error, /^cannot move a\.\d: its service or its node has changed/);
});
