/** The manager's work for a change must not depend on how much else the swarm has. These tests count work, not time. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { NodeStatus_State, ResourceRequirementsSchema, TaskState } from '../../base/swarmkit/gen/types_pb.js';
import { MemoryTables } from '../store/tables.ts';
import { filters } from './placement/filters.ts';
import { serviceSpec, TestCluster } from './testing/cluster.ts';

/** Creates a service on a network of its own, and lets its tasks run. */
function deploy(cluster: TestCluster, name: string, replicas: number): string {
  const networks = [cluster.createNetwork(name)];
  const { id } = cluster.control.createService(serviceSpec(name, { networks, replicas }));
  cluster.clock.advance(100);
  for (const task of cluster.tasks(id)) cluster.report(task.id, TaskState.RUNNING);
  cluster.clock.advance(100);
  return id;
}

function clusterOf(nodes: number): TestCluster {
  const cluster = new TestCluster();
  for (let index = 2; index <= nodes; index++) cluster.addNode(`n${index}`);
  return cluster;
}

/** @returns the number of tasks that the store hands out in lists during `work`. */
function tasksRead(t: TestContext, work: () => void): number {
  const methods = ['list', 'tasksByNode', 'tasksByService', 'unassignedTasks', 'onNetwork'] as const;
  const spies = methods.map((method) => t.mock.method(MemoryTables.prototype, method).mock);
  work();
  const objects = spies.flatMap(({ calls }) => calls.flatMap(({ result }): { $typeName: string }[] => result ?? []));
  for (const spy of spies) spy.restore();
  return objects.filter(({ $typeName }) => $typeName.endsWith('.Task')).length;
}

test('a new service reads as many tasks in a busy swarm as in a nearly empty one', async (t) => {
  await using cluster = clusterOf(4);
  deploy(cluster, 'first', 4);
  const early = tasksRead(t, () => deploy(cluster, 'early', 4));
  for (let index = 0; index < 5; index++) deploy(cluster, `other${index}`, 20);
  const late = tasksRead(t, () => deploy(cluster, 'late', 4));
  assert.equal(cluster.running().length, 112);
  assert.ok(early > 0);
  assert.equal(late, early);
});

test('a node that reconnects to a new leader costs no pass over any tasks', async (t) => {
  await using cluster = clusterOf(2);
  deploy(cluster, 'web', 20);
  const read = tasksRead(t, () => {
    for (const state of [NodeStatus_State.UNKNOWN, NodeStatus_State.READY]) {
      cluster.store.update((tx) => {
        const node = cluster.node('n2');
        tx.update('node', { ...node, status: { ...(node.status ?? assert.fail()), state } });
      });
      cluster.clock.advance(100);
    }
  });
  assert.equal(read, 0);
});

test('the scheduler does not run its filters for each pair of task and node', async (t) => {
  await using cluster = clusterOf(40);
  const { mock } = t.mock.method(filters[0] ?? assert.fail(), 'passes');
  const id = deploy(cluster, 'web', 40);
  assert.equal(new Set(cluster.running(id).map(({ nodeId }) => nodeId)).size, 40);
  assert.ok(mock.callCount() <= 2 * 40, `${mock.callCount()} calls`);
});

test('the scheduler forgets the decisions of a transaction that failed', async () => {
  await using cluster = clusterOf(1);
  const stop = cluster.store.annotate((events) => {
    if (events.some(({ table }) => table === 'node')) throw new Error('disk full');
    return [];
  });
  const spec = serviceSpec('web', { networks: [cluster.createNetwork('net')] });
  // The task needs all of the node's processors.
  const resources = create(ResourceRequirementsSchema, { reservations: { nanoCpus: 4_000_000_000n } });
  Object.assign(spec.task ?? {}, { resources });
  const { id } = cluster.control.createService(spec);
  cluster.run(100);
  assert.equal(cluster.running(id).length, 0);
  stop();
  cluster.run(1000);
  assert.equal(cluster.running(id).length, 1);
});

test('an address that one node gives up does not go to another in the same transaction', async () => {
  await using cluster = clusterOf(2);
  const network = cluster.createNetwork('net');
  const addressOf = (nodeId: string) =>
    cluster.node(nodeId).attachments.find((each) => each.network?.id === network)?.addresses[0];
  cluster.attach('old', 'n1', network);
  cluster.run(200);
  const released = addressOf('n1') ?? assert.fail('n1 has no address');
  cluster.store.update((tx) => {
    const old = tx.get('task', 'old') ?? assert.fail();
    tx.delete('task', 'old');
    tx.create('task', { ...old, id: 'new', nodeId: 'n2' });
  });
  cluster.run(200);
  assert.equal(addressOf('n1'), undefined);
  assert.notEqual(addressOf('n2') ?? released, released);
});
