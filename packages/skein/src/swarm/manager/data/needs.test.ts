import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { featurePlugin } from '../../../base/index.ts';
import type { Node } from '../../../base/swarmkit/gen/objects_pb.js';
import { NetworkSpecSchema, ServiceSpecSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import {
  NetworkAttachmentConfigSchema,
  PluginDescriptionSchema,
  TaskState,
} from '../../../base/swarmkit/gen/types_pb.js';
import { serviceSpec, TestCluster } from '../testing/cluster.ts';

const reason =
  'no suitable node (a network with skein.broadcast is not available on 1 node: run this version of Skein there, or exclude such nodes with a constraint)';

function withoutFeatures({ description }: Node): void {
  if (description?.engine)
    description.engine.plugins = description.engine.plugins.filter(({ type }) => type !== 'Skein');
}

function withBroadcast({ description }: Node): void {
  description?.engine?.plugins.push(create(PluginDescriptionSchema, featurePlugin('broadcast')));
}

/** Creates a service on a new network. @returns the service's ID. */
function deploy(cluster: TestCluster, name: string, labels: Record<string, string>, replicas: number | 'global') {
  const network = cluster.control.createNetwork(create(NetworkSpecSchema, { annotations: { name, labels } }));
  const spec = serviceSpec(name, { replicas: replicas === 'global' ? 1 : replicas });
  if (replicas === 'global') spec.mode = create(ServiceSpecSchema, { mode: { case: 'global', value: {} } }).mode;
  spec.task?.networks.push(create(NetworkAttachmentConfigSchema, { target: network.id }));
  const { id } = cluster.control.createService(spec);
  cluster.run(500);
  return id;
}

const placed = (cluster: TestCluster, id: string) =>
  cluster
    .running(id)
    .map(({ nodeId }) => nodeId)
    .sort();
const waiting = (cluster: TestCluster, id: string) =>
  cluster.tasks(id).flatMap(({ status }) => (status?.state === TaskState.PENDING ? status.err : []));

test('a task waits with the reason until a node announces the feature that it needs', async () => {
  await using cluster = new TestCluster();
  cluster.changeNode('n1', withoutFeatures);
  const id = deploy(cluster, 'lan', { 'skein.broadcast': 'true' }, 2);
  assert.deepEqual(waiting(cluster, id), [reason, reason]);
  cluster.addNode('n2');
  cluster.run(500);
  assert.deepEqual(placed(cluster, id), ['n2', 'n2']);
  assert.deepEqual(placed(cluster, deploy(cluster, 'plain', {}, 2)), ['n1', 'n2']);
});

test('a global service runs on the nodes with the feature, and on the others after their upgrade', async () => {
  await using cluster = new TestCluster();
  cluster.changeNode('n1', withoutFeatures);
  cluster.addNode('n2');
  const id = deploy(cluster, 'lan', { 'skein.broadcast': 'true' }, 'global');
  assert.deepEqual([placed(cluster, id), waiting(cluster, id)], [['n2'], [reason]]);
  cluster.changeNode('n1', withBroadcast);
  cluster.run(500);
  assert.deepEqual(placed(cluster, id), ['n1', 'n2']);
});

test('a task with links waits for a node that resolves their aliases', async () => {
  await using cluster = new TestCluster();
  cluster.changeNode('n1', withoutFeatures);
  const spec = serviceSpec('app', { replicas: 1 });
  if (spec.task?.runtime.case === 'container') spec.task.runtime.value.labels['skein.stack.links'] = 'app_db1:db';
  const { id } = cluster.control.createService(spec);
  cluster.run(500);
  assert.match(waiting(cluster, id).join(), /an alias in links is not available on 1 node/);
  cluster.addNode('n2');
  cluster.run(500);
  assert.deepEqual(placed(cluster, id), ['n2']);
});
