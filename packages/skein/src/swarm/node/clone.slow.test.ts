/** Two real agents with one certificate, and a real manager. */
import assert from 'node:assert/strict';
import { cpSync, existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { createClient } from '@connectrpc/connect';
import { Dispatcher } from '../../base/swarmkit/gen/dispatcher_pb.js';
import { TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../base/swarmkit/gen/types_pb.js';
import { eventually } from '../../base/testing.ts';
import { FakeExecutor } from '../agent/testing.ts';
import { connectManager, managerRole } from '../identity/index.ts';
import { startTestCluster } from '../manager/port/testing/port.ts';
import { joinHost, startAgent } from './testing-hosts.ts';

function executorOn(hostId: string): FakeExecutor {
  const executor = new FakeExecutor();
  executor.description.hostId = hostId;
  return executor;
}

test('a clone gets no session and stops its tasks, until the user lets it replace the original', async (t) => {
  const cluster = await startTestCluster(t);
  const { store } = cluster;
  const { agent, executor, identity, directory } = await joinHost(t, cluster, executorOn('original'));
  const task = create(TaskSchema, {
    id: 'db',
    nodeId: identity.nodeId,
    spec: { runtime: { case: 'container', value: { image: 'busybox' } } },
    status: { state: TaskState.ASSIGNED },
    desiredState: TaskState.RUNNING,
  });
  store.update((tx) => tx.create('task', task));
  const state = () => store.view((tx) => tx.get('task', 'db'))?.status?.state;
  const clones = () => store.view((tx) => tx.get('node', identity.nodeId))?.status?.clones;
  await eventually('the task runs', () => state() === TaskState.RUNNING);
  const told = [...executor.told];

  const [image, other] = [join(directory, 'image'), executorOn('copy')];
  cpSync(join(directory, 'agent'), join(image, 'agent'), { recursive: true });
  const clone = await startAgent(t, identity, other, image, [cluster.address]);
  await eventually('the refusal', () => /this host is a clone of node fake/.test(clone.status().lastError), 60_000);
  await eventually('its task stops', () => other.controllers.get('db')?.calls.includes('shutdown') === true);
  assert.deepEqual([other.told, executor.told], [[], told]);
  assert.deepEqual([state(), clones()], [TaskState.RUNNING, ['127.0.0.1']]);

  await agent.close({ stopTasks: false });
  const mark = /remove (\S+)$/.exec(clone.status().lastError)?.[1] ?? '';
  rmSync(mark);
  await eventually('the session of the clone', () => clone.status().connected, 60_000);
  assert.deepEqual([clones(), existsSync(mark)], [[], false]);
});

test('after an undo of a migration, dockerd takes the session from the stand-in, but not from an engine', async (t) => {
  const cluster = await startTestCluster(t);
  const { agent, identity } = await joinHost(t, cluster, executorOn('original'));
  await eventually(
    'its host is known',
    () => cluster.store.view((tx) => tx.get('node', identity.nodeId))?.description?.hostId,
  );
  const { rootCa, certificate, key } = identity.credentials;
  using connection = connectManager(cluster.address, { rootCa, serverName: managerRole, client: { certificate, key } });
  const dispatcher = createClient(Dispatcher, connection.transport);
  const open = async (request: object) => (await dispatcher.session(request)[Symbol.asyncIterator]().next()).value;
  const dockerd = { description: { hostname: 'dockerd' } };
  await assert.rejects(open(dockerd), /waiting until node fake/);
  await agent.close({ stopTasks: false });
  await eventually('the stand-in has the session', () => open({}));
  assert.ok((await open(dockerd)).sessionId);
});
