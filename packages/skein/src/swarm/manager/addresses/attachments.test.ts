import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { newObjectId } from '../../../base/index.ts';
import { TaskSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { NetworkSpecSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import { NodeStatus_State, TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import { addressesOf, TestCluster } from '../testing/cluster.ts';
import { permanentObstacle } from './holder.ts';

/** Creates the task with which a node attaches a standalone container to a network. @returns its ID. */
function attach(cluster: TestCluster, nodeId: string, target: string, addresses: string[] = []): string {
  const id = newObjectId();
  const task = create(TaskSchema, {
    id,
    nodeId,
    desiredState: TaskState.RUNNING,
    spec: { runtime: { case: 'attachment', value: { containerId: 'c' } }, networks: [{ target, addresses }] },
    status: { state: TaskState.NEW },
  });
  cluster.store.update((tx) => tx.create('task', task));
  cluster.run(300);
  return id;
}

const find = (cluster: TestCluster, id: string) => cluster.tasks().find((task) => task.id === id);

test("a standalone container's attachment gets its address and its node's together, and releases both", async () => {
  await using cluster = new TestCluster();
  const net = cluster.createNetwork('net');
  const states: [number | undefined, number][] = [];
  cluster.store.watch((events) => {
    for (const { table } of events)
      if (table === 'task') states.push([cluster.tasks()[0]?.status?.state, cluster.node('n1').attachments.length]);
  });
  const id = attach(cluster, 'n1', net);
  assert.deepEqual(addressesOf(find(cluster, id) ?? assert.fail()), { [net]: '10.0.1.2/24' });
  assert.deepEqual(
    states.find(([state]) => state === TaskState.ASSIGNED),
    [TaskState.ASSIGNED, 2],
  );
  cluster.store.update((tx) => tx.delete('task', id));
  cluster.run(300);
  assert.equal(cluster.node('n1').attachments.length, 1);
});

test('a requested address is allocated if it is free; otherwise the task shows why not', async () => {
  await using cluster = new TestCluster();
  const net = cluster.createNetwork('net');
  const first = attach(cluster, 'n1', net, ['10.0.1.77']);
  assert.deepEqual(addressesOf(find(cluster, first) ?? assert.fail()), { [net]: '10.0.1.77/24' });
  for (const address of ['10.0.1.77', '10.0.1.1', '10.0.2.5']) {
    const second = find(cluster, attach(cluster, 'n1', net, [address]));
    assert.equal(second?.status?.state, TaskState.NEW);
    assert.equal(second?.status?.err, `address ${address} of network net is in use or outside its subnet`);
  }
});

test('the attachment of a lost node is deleted', async () => {
  await using cluster = new TestCluster();
  cluster.addNode('n2');
  const net = cluster.createNetwork('net');
  const id = attach(cluster, 'n2', net);
  cluster.changeNode('n2', ({ status }) => status && Object.assign(status, { state: NodeStatus_State.DOWN }));
  cluster.control.removeNode('n2', false);
  cluster.run(300);
  assert.equal(find(cluster, id), undefined);
});

test('load balancers of nodes leave the first addresses to users', async () => {
  await using cluster = new TestCluster();
  cluster.addNode('n2');
  const spec = { annotations: { name: 'net' }, driverConfig: { name: 'overlay' } };
  const ipam = { configs: [{ subnet: '10.77.7.0/24', gateway: '10.77.7.254' }] };
  const { id: net } = cluster.control.createNetwork(create(NetworkSpecSchema, { ...spec, ipam }));
  for (const [node, address] of [
    ['n1', '10.77.7.2'],
    ['n2', '10.77.7.3'],
  ] as const) {
    const task = find(cluster, attach(cluster, node, net, [address])) ?? assert.fail();
    assert.deepEqual(addressesOf(task), { [net]: `${address}/24` });
  }
  const ofNodes = ['n1', 'n2'].map((id) => cluster.node(id).attachments.at(-1)?.addresses[0]);
  assert.deepEqual(ofNodes, ['10.77.7.253/24', '10.77.7.252/24']);
  const free = find(cluster, attach(cluster, 'n1', net)) ?? assert.fail();
  assert.deepEqual(addressesOf(free), { [net]: '10.77.7.4/24' }, 'the search continues after the last container');
  cluster.store.view((tx) => {
    const network = tx.get('network', net) ?? assert.fail();
    const why = (address: string) => permanentObstacle(tx, network, address);
    assert.match(why('10.77.7.253'), /belongs to the load balancer of node /);
    assert.equal(why('10.77.7.254'), 'is its gateway');
    assert.equal(why('10.77.8.1'), 'is outside its subnets');
    assert.deepEqual([why('10.77.7.3'), why('10.77.7.9')], ['', '']);
  });
});
