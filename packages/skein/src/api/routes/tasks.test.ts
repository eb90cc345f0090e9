import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NodeStatus_State } from '../../base/swarmkit/gen/types_pb.js';
import { serviceSpec, TestCluster } from '../../swarm/manager/testing/cluster.ts';
import type { Call, Engine } from '../types.ts';
import { taskRoutes } from './tasks.ts';

test('clients that follow an update do not wait for a global task on a node that is down', async () => {
  await using cluster = new TestCluster();
  cluster.addNode('n2');
  cluster.control.createService(serviceSpec('agent', { global: true }));
  cluster.run(500);
  const [list] = taskRoutes({ swarm: { control: () => cluster.control } } as unknown as Engine);
  const nodesOf = async (filters: object): Promise<unknown[]> => {
    const query = new URLSearchParams({ filters: JSON.stringify(filters) });
    const reply = await list?.handler({ query } as Call);
    assert.ok(reply?.kind === 'json' && Array.isArray(reply.value));
    return reply.value.map((task: { NodeID?: unknown }) => task.NodeID).sort();
  };
  const upToDate = { '_up-to-date': ['true'] };
  assert.deepEqual(await nodesOf(upToDate), ['n1', 'n2']);
  cluster.changeNode('n2', ({ status }) => status && Object.assign(status, { state: NodeStatus_State.DOWN }));
  cluster.run(500);
  assert.deepEqual(await nodesOf(upToDate), ['n1']);
  assert.deepEqual(await nodesOf({}), ['n1', 'n2']);
});
