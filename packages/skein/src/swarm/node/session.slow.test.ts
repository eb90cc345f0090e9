/** Tests the agent together with a real manager. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { clone, create } from '@bufbuild/protobuf';
import { type Clock, silentLogger, systemClock } from '../../base/index.ts';
import { NetworkSchema, NodeSchema, SecretSchema, type Task, TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { IssuanceStatus_State, NodeStatus_State, TaskState } from '../../base/swarmkit/gen/types_pb.js';
import { eventually } from '../../base/testing.ts';
import { TestClock } from '../../base/time/testing-clock.ts';
import { FakeExecutor } from '../agent/testing.ts';
import { NodeIdentity, workerRole } from '../identity/index.ts';
import { startTestCluster } from '../manager/port/testing/port.ts';
import { startManagerServer } from '../manager/port/testing/server.ts';
import type { Store } from '../store/types.ts';
import { expireCertificate } from './testing.ts';
import { joinHost, startAgent } from './testing-hosts.ts';

/** Shortens the agent's 20 s period to 50 ms. */
const impatientClock: Clock = {
  ...systemClock,
  setTimeout: (action, milliseconds) => systemClock.setTimeout(action, milliseconds === 20_000 ? 50 : milliseconds),
};

function assignTask(store: Store, nodeId: string, id: string, secretIds: string[] = []): void {
  const secrets = secretIds.map((secretId) => ({ secretId }));
  const task = create(TaskSchema, {
    id,
    nodeId,
    serviceId: 'service',
    spec: { runtime: { case: 'container', value: { image: 'busybox', secrets } } },
    status: { state: TaskState.ASSIGNED },
    desiredState: TaskState.RUNNING,
  });
  store.update((transaction) => transaction.create('task', task));
}

function readTask(store: Store, id: string): Task | undefined {
  return store.view((transaction) => transaction.get('task', id));
}

function setDesired(store: Store, id: string, desiredState: TaskState): void {
  store.update((transaction) => {
    const task = transaction.get('task', id);
    if (task === undefined) assert.fail(`task ${id} is not in the store`);
    transaction.update('task', Object.assign(clone(TaskSchema, task), { desiredState }));
  });
}

const stateOf = (store: Store, id: string) => readTask(store, id)?.status?.state;

test('a task runs on the host and reports its states, until it is shut down and removed', async (t) => {
  const cluster = await startTestCluster(t);
  const { store } = cluster;
  const { agent, executor, identity } = await joinHost(t, cluster);
  await eventually('session', () => agent.status().connected);
  assert.deepEqual(executor.told.slice(0, 3), ['managers 1', 'node', 'keys 3']);
  const node = store.view((transaction) => transaction.get('node', identity.nodeId));
  assert.equal(node?.status?.state, NodeStatus_State.READY);
  assert.equal(node?.status?.addr, '127.0.0.1');
  assert.equal(node?.description?.hostname, 'fake');
  assert.ok((node?.description?.tlsInfo?.trustRoot.length ?? 0) > 0);

  store.update((transaction) => {
    transaction.create('secret', create(SecretSchema, { id: 's1', spec: { data: Buffer.from('x') } }));
  });
  let secretSeen = '';
  executor.made = (_controller, dependencies) => {
    secretSeen = Buffer.from(dependencies.secret('s1')?.spec?.data ?? '').toString();
  };
  assignTask(store, identity.nodeId, 'task1', ['s1']);
  await eventually('RUNNING', () => stateOf(store, 'task1') === TaskState.RUNNING);
  assert.equal(secretSeen, 'x');
  const status = readTask(store, 'task1')?.status;
  assert.equal(status?.message, 'started');
  assert.equal(status?.container?.containerId, 'container-of-task1');
  assert.equal(status?.appliedBy, cluster.identity.nodeId);

  setDesired(store, 'task1', TaskState.SHUTDOWN);
  await eventually('SHUTDOWN', () => stateOf(store, 'task1') === TaskState.SHUTDOWN);
  store.update((transaction) => transaction.delete('task', 'task1'));
  await eventually('removal', () => executor.controllers.get('task1')?.calls.includes('remove') === true);
});

test('a restarted host adopts its running task without a manager, and reports it once there is one', async (t) => {
  const cluster = await startTestCluster(t);
  const { store } = cluster;
  const host = await joinHost(t, cluster);
  assignTask(store, host.identity.nodeId, 'task1');
  await eventually('RUNNING', () => stateOf(store, 'task1') === TaskState.RUNNING);
  await host.agent.close({ stopTasks: false });
  assert.ok(!host.executor.controllers.get('task1')?.calls.includes('shutdown'));

  const executor = new FakeExecutor();
  const agent = await startAgent(t, host.identity, executor, host.directory, []);
  assert.deepEqual(executor.controllers.get('task1')?.calls, ['wait'], 'adopted before any session');
  assert.deepEqual(
    agent.status().managers.map(({ address }) => address),
    [cluster.address],
    'remembered',
  );
  executor.controllers.get('task1')?.exit(new Error('task: non-zero exit (3)'));
  await eventually('FAILED', () => stateOf(store, 'task1') === TaskState.FAILED);
  assert.equal(readTask(store, 'task1')?.status?.err, 'task: non-zero exit (3)');
});

test('leaving shuts down and removes every task', async (t) => {
  const cluster = await startTestCluster(t);
  const { agent, executor, identity } = await joinHost(t, cluster);
  assignTask(cluster.store, identity.nodeId, 'task1');
  await eventually('RUNNING', () => stateOf(cluster.store, 'task1') === TaskState.RUNNING);
  await agent.close({ stopTasks: true });
  assert.deepEqual(executor.controllers.get('task1')?.calls.slice(-2), ['shutdown', 'remove']);
});

test('a changed Node object is applied before the task that needs it', async (t) => {
  const cluster = await startTestCluster(t);
  const { store } = cluster;
  const { agent, executor, identity } = await joinHost(t, cluster);
  await eventually('session', () => agent.status().connected);
  let portAtTask = 0;
  executor.made = () => {
    portAtTask = executor.node?.vxlanUdpPort ?? 0;
  };
  store.update((transaction) => {
    const node = transaction.get('node', identity.nodeId);
    if (node === undefined) assert.fail('no node');
    transaction.update('node', Object.assign(clone(NodeSchema, node), { vxlanUdpPort: 4790 }));
  });
  assignTask(store, identity.nodeId, 'task1');
  await eventually('RUNNING', () => stateOf(store, 'task1') === TaskState.RUNNING);
  assert.equal(portAtTask, 4790);
});

test('session settings that could not be applied are retried without a new message', async (t) => {
  const cluster = await startTestCluster(t);
  const executor = new FakeExecutor();
  const [configure, setKeys] = [t.mock.method(executor, 'configure'), t.mock.method(executor, 'setNetworkKeys')];
  const failing = async (): Promise<void> => {
    throw new Error('a port is taken');
  };
  configure.mock.mockImplementation(failing);
  setKeys.mock.mockImplementation(failing);
  const { agent } = await joinHost(t, cluster, executor, impatientClock);
  await eventually('session', () => agent.status().connected);
  // Each session repeats the managers.
  const told = () => [...new Set(executor.told)];
  assert.deepEqual(told(), ['managers 1']);
  configure.mock.restore();
  setKeys.mock.restore();
  await eventually('second attempt', () => told().length === 3);
  assert.deepEqual(told(), ['managers 1', 'node', 'keys 3']);
});

test('service logs are read and followed from the host, and missing nodes are named', async (t) => {
  const cluster = await startTestCluster(t);
  const { store, server } = cluster;
  const { agent, executor, identity } = await joinHost(t, cluster);
  executor.made = (controller) => {
    controller.logLines = ['one', 'two'];
  };
  await eventually('session', () => agent.status().connected);
  assignTask(store, identity.nodeId, 'task1');
  await eventually('RUNNING', () => stateOf(store, 'task1') === TaskState.RUNNING);
  const request = { serviceIds: ['service'], taskIds: [], follow: false, stdout: true, stderr: true };
  const lines: string[] = [];
  for await (const { data, nodeId, timestamp } of server.logs.subscribe({
    ...request,
    signal: AbortSignal.timeout(5_000),
  })) {
    assert.equal(nodeId, identity.nodeId);
    assert.equal(timestamp, '2026-03-04T05:06:07.123456789Z');
    lines.push(Buffer.from(data).toString());
  }
  assert.deepEqual(lines, ['one', 'two']);

  const stop = new AbortController();
  const followed: string[] = [];
  for await (const { data } of server.logs.subscribe({ ...request, follow: true, signal: stop.signal })) {
    followed.push(Buffer.from(data).toString());
    if (followed.length === 2) assignTask(store, identity.nodeId, 'task2');
    if (followed.length === 4) stop.abort();
  }
  assert.deepEqual(followed, ['one', 'two', 'one', 'two']);

  assignTask(store, 'elsewhere', 'task3');
  setRunning(store, 'task3');
  const absent = server.logs.subscribe({ ...request, signal: AbortSignal.timeout(5_000) });
  await assert.rejects(async () => {
    for await (const _ of absent);
  }, /incomplete log stream.*node elsewhere is not available/);
});

function setRunning(store: Store, id: string): void {
  store.update((transaction) => {
    const task = transaction.get('task', id);
    if (task === undefined) assert.fail(`task ${id} is not in the store`);
    const next = clone(TaskSchema, task);
    if (next.status !== undefined) next.status.state = TaskState.RUNNING;
    transaction.update('task', next);
  });
}

test('an agent reconnects to a restarted manager, reports its tasks again, and says why it was disconnected', async (t) => {
  const cluster = await startTestCluster(t);
  const { store, identity: managerIdentity, clusterId } = cluster;
  const { agent, identity } = await joinHost(t, cluster);
  assignTask(store, identity.nodeId, 'task1');
  await eventually('RUNNING', () => stateOf(store, 'task1') === TaskState.RUNNING);
  await cluster.server.close();
  await eventually('disconnection', () => !agent.status().connected && agent.status().lastError !== '');
  assert.match(agent.status().lastError, /^rpc error: code = (Aborted|Unavailable|Canceled|Unknown) desc = /);

  store.update((transaction) => {
    const task = transaction.get('task', 'task1');
    if (task === undefined) assert.fail('no task');
    const next = clone(TaskSchema, task);
    if (next.status !== undefined) next.status.state = TaskState.ASSIGNED;
    transaction.update('task', next);
  });
  const port = Number(cluster.address.split(':')[1]);
  const server = await startManagerServer({
    listen: { host: '127.0.0.1', port },
    store,
    identity: managerIdentity,
    clusterId,
    clock: systemClock,
    logger: silentLogger(),
  });
  try {
    await eventually('new session', () => agent.status().connected);
    await eventually('report', () => stateOf(store, 'task1') === TaskState.RUNNING);
  } finally {
    await server.close();
  }
});

test('a node learns the leader first, and then the managers in the order in which they would campaign', async (t) => {
  const cluster = await startTestCluster(t);
  cluster.store.update((transaction) => {
    for (const id of ['z', '0', 'm'])
      transaction.create('node', create(NodeSchema, { id, managerStatus: { addr: `127.0.0.1:${id.charCodeAt(0)}` } }));
  });
  const executor = new FakeExecutor();
  const told = t.mock.method(executor, 'setManagers');
  await joinHost(t, cluster, executor);
  const { arguments: given } = await eventually('the managers', () => told.mock.calls[0]);
  assert.deepEqual(
    given[0]?.map(({ peer }) => peer?.nodeId),
    [cluster.identity.nodeId, '0', 'm', 'z'],
  );
});

const attachment = { target: 'net', containerId: 'container', addresses: [], aliases: [] };

test('containers attach to a network before the first session, and while the node renews its session', async (t) => {
  const cluster = await startTestCluster(t);
  const { store } = cluster;
  const spec = { annotations: { name: 'net' }, attachable: true };
  store.update((transaction) => transaction.create('network', create(NetworkSchema, { id: 'n1', spec })));
  const { agent, executor, identity } = await joinHost(t, cluster, new FakeExecutor(), impatientClock);
  assert.equal(agent.status().connected, false);
  const ids: string[] = [];
  for (const hostname of ['first', 'second', 'third', 'fourth']) {
    executor.description = { ...executor.description, hostname };
    do ids.push(await agent.attachNetwork(attachment));
    while (store.view((tx) => tx.get('node', identity.nodeId))?.description?.hostname !== hostname);
  }
  const stored = store.view((tx) => tx.list('task')).map(({ id }) => id);
  assert.deepEqual(stored.sort(), ids.sort());
});

test('without a manager, an attachment fails with the reason after 15 s, or when the daemon stops', async (t) => {
  const cluster = await startTestCluster(t);
  const { agent, executor, identity, directory } = await joinHost(t, cluster);
  await agent.close({ stopTasks: false });
  await cluster.server[Symbol.asyncDispose]();
  const clock = new TestClock();
  const again = await startAgent(t, identity, executor, directory, [cluster.address], clock);
  await eventually('an error', () => again.status().lastError !== '');
  const outcome = () => again.attachNetwork(attachment).catch(String);
  const late = outcome();
  clock.advance(14_000);
  assert.equal(await Promise.race([late, sleep(50, 'waits')]), 'waits');
  clock.advance(1_000);
  assert.match(await late, /no session with a manager: .*connection refused/);
  const stopped = outcome();
  await again.close({ stopTasks: false });
  assert.match(await stopped, /no session with a manager/);
});

test('a node renews its certificate when the cluster requests a rotation', async (t) => {
  const cluster = await startTestCluster(t);
  const { store } = cluster;
  const { agent, identity } = await joinHost(t, cluster);
  await eventually('session', () => agent.status().connected);
  const before = identity.credentials.certificate;
  store.update((transaction) => {
    const node = transaction.get('node', identity.nodeId);
    if (node === undefined) assert.fail('no node');
    const next = clone(NodeSchema, node);
    if (next.certificate?.status !== undefined) next.certificate.status.state = IssuanceStatus_State.ROTATE;
    transaction.update('node', next);
  });
  await eventually('renewal', () => identity.credentials.certificate !== before);
});

test('a worker whose certificate expired while it was off says how to come back', async (t) => {
  const cluster = await startTestCluster(t);
  const { agent, executor, identity, directory } = await joinHost(t, cluster);
  await agent.close({ stopTasks: false });
  const stored = cluster.store.view((tx) => tx.get('cluster', cluster.clusterId)) ?? assert.fail();
  const context = { directory: join(directory, 'certificates'), clock: systemClock, logger: silentLogger() };
  await expireCertificate(context.directory, stored, { nodeId: identity.nodeId, role: workerRole });
  const expired = (await NodeIdentity.load(context)) ?? assert.fail();
  t.after(() => expired[Symbol.dispose]());
  const again = await startAgent(t, expired, executor, directory, [cluster.address]);
  await eventually('an error', () => again.status().lastError !== '');
  assert.match(again.status().lastError, /certificate has expired.*"docker swarm leave" and join again/);
});
