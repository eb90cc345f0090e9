import assert from 'node:assert/strict';
import { mock, test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { silentLogger } from '../../base/index.ts';
import { TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { eventually, partOf } from '../../base/testing.ts';
import type { Execs } from '../../runtime/container/index.ts';
import { managerRole, workerRole } from '../../swarm/identity/index.ts';
import { serviceSpec, TestCluster, withoutFeatures } from '../../swarm/manager/testing/cluster.ts';
import { startSwarm, type TestNode } from '../../swarm/rpc/testing.ts';
import { containerIdOf } from '../executor/index.ts';
import { chooseTask } from './choose.ts';
import { execChannel, frames } from './protocol.ts';
import { serveExecs } from './server.ts';

const attach = { AttachStdin: false, AttachStdout: true, AttachStderr: true };
const request = { taskId: 'task', Cmd: ['true'], Env: [], User: '', WorkingDir: '', Tty: false, ...attach };

test('only a node that has the certificate of a manager, and still is one, may run a command', async (context) => {
  const roles = [workerRole, managerRole, workerRole, managerRole] as const;
  const [target, manager, worker, demoted] = await startSwarm(context, 71, roles);
  const execs = { create: mock.fn<Execs['create']>(async () => 'exec'), hangUp: mock.fn(async () => {}) };
  // The list has the worker, so its certificate alone is refused.
  const mayOrder = ({ manager, nodeId }: { manager: boolean; nodeId: string }) => manager && nodeId !== demoted.nodeId;
  serveExecs({ queries: target.queries, execs: partOf<Execs>(execs), mayOrder, logger: silentLogger() });
  const ask = async ({ queries }: TestNode): Promise<void> => {
    using channel = await queries.open(target.nodeId, execChannel, { ...request, Privileged: true }, context.signal);
    await channel.expect(frames.created);
  };
  for (const node of [worker, demoted])
    await assert.rejects(ask(node), { code: 'PermissionDenied', message: /only managers may run commands in tasks/ });
  assert.equal(execs.create.mock.callCount(), 0);

  await ask(manager);
  const [container, spec] = execs.create.mock.calls[0]?.arguments ?? [];
  assert.equal(container, containerIdOf('task'));
  assert.equal(spec?.Privileged, false);
  await eventually('the abandoned exec is dropped', () => execs.hangUp.mock.callCount() === 1);
});

test('a target is a service, a slot, the node of a global service, or the name of a task', async () => {
  await using cluster = new TestCluster();
  cluster.addNode('n2', ({ description }) => Object.assign(description ?? {}, { hostname: 'b.example.org' }));
  const web = cluster.control.createService(serviceSpec('web', { replicas: 2 })).id;
  cluster.control.createService(serviceSpec('agent', { global: true }));
  cluster.control.createService(serviceSpec('idle', { replicas: 0 }));
  cluster.run(1_000);
  const choose = (target: string) => chooseTask(cluster.control, target);
  const inSlot = (slot: bigint) => (cluster.running(web).find((task) => task.slot === slot) ?? create(TaskSchema)).id;
  assert.equal(choose('web').taskId, inSlot(1n));
  assert.equal(choose('web.2').taskId, inSlot(2n));
  assert.equal(choose(`web.2.${inSlot(2n)}`).taskId, inSlot(2n));
  assert.equal(choose('agent.b.example.org').nodeId, 'n2');
  assert.equal(choose('agent.n1').host, 'host-n1');
  assert.throws(() => choose('web.3'), { message: 'web.3 has no running task: try web.1, web.2' });
  assert.throws(() => choose('idle'), { message: 'idle has no running task: see "service ps idle"' });
  assert.throws(() => choose('nosuch.1'), { code: 'NotFound' });
});

test('a task on a dockerd is passed over, or refused with a remedy', async () => {
  await using cluster = new TestCluster();
  cluster.addNode('n0', withoutFeatures);
  cluster.control.createService(serviceSpec('agent', { global: true }));
  cluster.run(1_000);
  assert.equal(chooseTask(cluster.control, 'agent').nodeId, 'n1');
  const message = /runs on host-n0, which has dockerd: run "docker exec /;
  assert.throws(() => chooseTask(cluster.control, 'agent.host-n0'), { code: 'Unimplemented', message });
});
