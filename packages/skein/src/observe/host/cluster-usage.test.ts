import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { partOf } from '../../base/testing.ts';
import { managerRole, workerRole } from '../../swarm/identity/index.ts';
import { startSwarm, type TestNode } from '../../swarm/rpc/testing.ts';
import type { NodeQueries, QueriedNode } from '../../swarm/rpc/types.ts';
import type { HostUsage } from '../model/host.ts';
import { askedAtOnce, ClusterUsage } from './cluster-usage.ts';

const disk = { path: '/data', size: 40e9, free: 4e9, inodes: 0, freeInodes: 0 };
const usage: HostUsage = {
  cpu: { count: 2, seconds: 9, busy: 0.5 },
  memory: { total: 8, available: 2 },
  disks: [disk],
};

const readTasks = async (service: string) => [{ id: `${service}.1`, memoryBytes: 5, cpus: 0.5 }];

test('a manager gets the usage of each node, or the reason why it is unknown', async (context) => {
  const nodes = await startSwarm(context, 181, [managerRole, workerRole, workerRole]);
  const [manager, worker, broken] = nodes;
  const members = () => [...nodes.map(({ nodeId }) => nodeId), 'dockerd'].map((id) => ({ id, hostname: id }));
  const start = ({ queries, nodeId: id }: TestNode, read: () => Promise<HostUsage>) =>
    new ClusterUsage({ queries, read, readTasks, dataRoot: '/data', node: () => ({ id, hostname: '' }), members });
  start(worker, async () => usage);
  start(broken, () => Promise.reject(new Error('EIO: i/o error')));
  const cluster = start(manager, async () => usage);
  const report = await cluster.report();
  const rated = { ...usage, dataRoot: '/data', disks: [{ ...disk, level: 'low' }] };
  assert.deepEqual(
    report.nodes.map((node) => node.usage ?? node.problem),
    [rated, rated, 'EIO: i/o error', 'it runs dockerd, or gossip does not know it'],
  );
  const ofService = await cluster.ofService('web', new Set([worker.nodeId]));
  assert.deepEqual(
    ofService.nodes.map((node) => [node.id, node.usage?.tasks]),
    [[worker.nodeId, await readTasks('web')]],
  );
  await assert.rejects(worker.queries.ask(manager.nodeId, 'usage', null, context.signal), { code: 'PermissionDenied' });
});

test('readers share one bounded round over 500 nodes', async () => {
  const members = Array.from({ length: 500 }, (_, index) => ({ id: `${index}`, hostname: '' }));
  const count = { asked: 0, open: 0, most: 0 };
  const queries: NodeQueries = {
    answer: () => {},
    nodes: () => members.map(({ id }) => partOf<QueriedNode>({ nodeId: id, alive: true })),
    ask: async () => {
      count.asked++;
      count.most = Math.max(count.most, ++count.open);
      await turn();
      count.open--;
      return usage;
    },
  };
  const node = () => ({ id: '0', hostname: '' });
  const cluster = new ClusterUsage({
    queries,
    read: async () => usage,
    readTasks,
    dataRoot: '/data',
    node,
    members: () => members,
  });
  const [{ nodes }] = await Promise.all([cluster.report(), cluster.report()]);
  assert.equal(nodes.filter((each) => each.usage).length, 500);
  assert.deepEqual(count, { asked: 499, open: 0, most: askedAtOnce });
});
