import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import type { Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { EndpointSpecSchema, type ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import {
  UpdateConfig_UpdateOrder as Order,
  PlacementSchema,
  PortConfig_PublishMode as PublishMode,
  UpdateStatus_UpdateState as State,
  TaskState,
  UpdateConfigSchema,
} from '../../../base/swarmkit/gen/types_pb.js';
import { serviceSpec, setImage, TestCluster } from '../testing/cluster.ts';

const imageOf = ({ spec }: Task) => (spec?.runtime.case === 'container' ? spec.runtime.value.image : '');

const onePerNode = (spec: ServiceSpec): void => {
  if (spec.task) spec.task.placement = create(PlacementSchema, { maxReplicas: 1n });
};
const hostPort = (spec: ServiceSpec): void => {
  const ports = [{ targetPort: 80, publishedPort: 80, publishMode: PublishMode.HOST }];
  spec.endpoint = create(EndpointSpecSchema, { ports });
};

/** Updates three tasks from image `one` to `two`. @returns the fewest tasks that ran at a time, and those at the end. */
function update(
  cluster: TestCluster,
  nodes: number,
  options: { limit: (spec: ServiceSpec) => void; global?: boolean; parallelism?: bigint },
) {
  for (let number = 2; number <= nodes; number++) cluster.addNode(`n${number}`);
  const spec = serviceSpec('web', {
    replicas: 3,
    global: options.global ?? false,
    image: 'one',
    change: options.limit,
  });
  spec.update = create(UpdateConfigSchema, { parallelism: options.parallelism ?? 1n, order: Order.START_FIRST });
  const { id } = cluster.control.createService(spec);
  cluster.run(500);
  cluster.update(id, (changed) => setImage(changed, 'two'));
  let fewest = 3;
  for (let step = 0; step < 100; step++) {
    cluster.run(100);
    fewest = Math.min(fewest, cluster.running(id).length);
  }
  const running = cluster.running(id);
  const hosts = new Set(running.map(({ nodeId }) => nodeId)).size;
  return { fewest, images: running.map(imageOf), hosts, state: cluster.service(id).updateStatus?.state };
}

const done = { images: ['two', 'two', 'two'], hosts: 3, state: State.COMPLETED };

for (const parallelism of [1n, 2n, 0n])
  for (const nodes of [3, 4])
    test(`one task per node: ${nodes} nodes update without a gap, with parallelism ${parallelism}`, async () => {
      await using cluster = new TestCluster();
      assert.deepEqual(update(cluster, nodes, { limit: onePerNode, parallelism }), { fewest: 3, ...done });
    });

test('one task per node: the old tasks stay if the new one fails', async () => {
  await using cluster = new TestCluster();
  cluster.behaviour = (task) => (imageOf(task) === 'two' ? TaskState.FAILED : TaskState.RUNNING);
  const kept = { fewest: 3, images: ['one', 'one', 'one'], hosts: 3, state: State.PAUSED };
  assert.deepEqual(update(cluster, 3, { limit: onePerNode }), kept);
});

for (const global of [false, true])
  test(`a host port on every node: one old task at a time stops first${global ? ', in a global service' : ''}`, async () => {
    await using cluster = new TestCluster();
    assert.deepEqual(update(cluster, 3, { limit: hostPort, global }), { fewest: 2, ...done });
  });

for (const parallelism of [1n, 0n])
  test(`a host port and a spare node: no task stops first, with parallelism ${parallelism}`, async () => {
    await using cluster = new TestCluster();
    assert.deepEqual(update(cluster, 4, { limit: hostPort, parallelism }), { fewest: 3, ...done });
  });
