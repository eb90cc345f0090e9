import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { clone, create } from '@bufbuild/protobuf';
import { durationMs } from '@bufbuild/protobuf/wkt';
import { createClient } from '@connectrpc/connect';
import { featurePlugin, silentLogger } from '../../../base/index.ts';
import {
  AssignmentsMessage_Type,
  Dispatcher as DispatcherService,
  type SessionRequest,
} from '../../../base/swarmkit/gen/dispatcher_pb.js';
import { NodeSchema, ServiceSchema, TaskSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability } from '../../../base/swarmkit/gen/specs_pb.js';
import {
  CertificateSchema,
  IssuanceStatus_State,
  IssuanceStatusSchema,
  NodeDescriptionSchema,
  NodeStatus_State,
  TaskState,
} from '../../../base/swarmkit/gen/types_pb.js';
import { eventually } from '../../../base/testing.ts';
import { setBack, TestClock } from '../../../base/time/testing-clock.ts';
import { connectManager, managerRole, NodeIdentity } from '../../identity/index.ts';
import { NotLeader, openStore } from '../../store/index.ts';
import { startTestCluster } from '../port/testing/port.ts';
import { Dispatcher } from './dispatcher.ts';
import type { HostWitness } from './witness.ts';

type TestContext = Parameters<typeof startTestCluster>[0];

/** A manager with a test clock, and a joined node's client for its dispatcher. */
async function setUp(t: TestContext, witness?: HostWitness) {
  const clock = new TestClock(Date.now());
  const cluster = await startTestCluster(t, { clock, witness });
  const directory = mkdtempSync(join(tmpdir(), 'skein-node-'));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  const identity = await NodeIdentity.join(
    { directory, clock, logger: silentLogger() },
    {
      addresses: [cluster.address],
      token: cluster.workerToken,
      availability: NodeSpec_Availability.ACTIVE,
      signal: AbortSignal.timeout(10_000),
    },
  );
  const { rootCa } = identity.credentials;
  const connection = connectManager(cluster.address, { rootCa, serverName: managerRole, client: identity.credentials });
  t.after(() => connection[Symbol.dispose]());
  const client = createClient(DispatcherService, connection.transport);
  const { store } = cluster;
  const node = () => store.view((transaction) => transaction.get('node', identity.nodeId));
  /** Opens a session and reads its first message. */
  const openSession = async (sessionId = '', description?: SessionRequest['description']) => {
    const abort = new AbortController();
    t.after(() => abort.abort());
    const messages = client.session({ sessionId, description }, { signal: abort.signal })[Symbol.asyncIterator]();
    const first = await messages.next().catch((error: unknown) => Promise.reject(connection.error(error)));
    if (first.done === true) assert.fail('no session message');
    return { messages, first: first.value, sessionId: first.value.sessionId };
  };
  const failure = async (call: Promise<unknown>) =>
    connection.error(
      await call.then(
        () => assert.fail('was accepted'),
        (error: unknown) => error,
      ),
    ).message;
  return {
    ...cluster,
    managerIdentity: cluster.identity,
    clock,
    client,
    connection,
    identity,
    node,
    openSession,
    failure,
  };
}

const rpc = (code: string, text: string) => `rpc error: code = ${code} desc = ${text}`;

test('a node without heartbeats is DOWN after three periods', async (t) => {
  const { clock, client, node, openSession, failure } = await setUp(t);
  const { sessionId, messages } = await openSession();
  assert.equal(node()?.status?.state, NodeStatus_State.READY);
  await clock.advanceAsync(14_000);
  const { period } = await client.heartbeat({ sessionId });
  const periodMs = period === undefined ? 0 : durationMs(period);
  assert.ok(periodMs >= 500 && periodMs <= 5_500, `${periodMs} ms`);
  await clock.advanceAsync(15_000 - 10);
  assert.equal(node()?.status?.state, NodeStatus_State.READY);
  await clock.advanceAsync(20);
  assert.equal(node()?.status?.state, NodeStatus_State.DOWN);
  assert.equal(node()?.status?.message, 'heartbeat failure');
  const rest = async () => {
    for (let next = await messages.next(); next.done !== true; next = await messages.next());
  };
  assert.equal(await failure(rest()), rpc('Aborted', 'node must disconnect'));
  assert.equal(await failure(client.heartbeat({ sessionId })), rpc('NotFound', 'node not registered'));
});

test('a daemon that has announced its restart stays READY for two minutes, and once back has three periods again', async (t) => {
  const { clock, client, node, openSession } = await setUp(t);
  const status = () => [node()?.status?.state, node()?.status?.message];
  const restart = async () => {
    const { sessionId } = await openSession();
    await client.heartbeat({ sessionId, restarting: true });
    await client.updateTaskStatus({ sessionId, updates: [] });
    await clock.advanceAsync(119_000);
    assert.deepEqual(status(), [NodeStatus_State.READY, 'daemon is restarting']);
  };
  await restart();
  await openSession();
  assert.deepEqual(status(), [NodeStatus_State.READY, '']);
  await clock.advanceAsync(15_100);
  assert.equal(node()?.status?.state, NodeStatus_State.DOWN);
  await restart();
  await clock.advanceAsync(1_100);
  assert.deepEqual(status(), [NodeStatus_State.DOWN, 'heartbeat failure']);
});

test('a node that dies while the manager cannot write is DOWN as soon as it can', async (t) => {
  const { clock, node, openSession, store } = await setUp(t);
  await openSession();
  const { mock } = t.mock.method(store, 'update', () => {
    throw new Error('database or disk is full');
  });
  await clock.advanceAsync(60_000);
  assert.equal(node()?.status?.state, NodeStatus_State.READY);
  mock.restore();
  await clock.advanceAsync(1_000);
  assert.equal(node()?.status?.state, NodeStatus_State.DOWN);
});

test('a busy node whose heartbeats are late stays READY while it calls or resumes its session', async (t) => {
  const { clock, client, node, openSession } = await setUp(t);
  const { sessionId } = await openSession();
  await clock.advanceAsync(14_000);
  await client.updateTaskStatus({ sessionId, updates: [] });
  await clock.advanceAsync(14_000);
  assert.equal((await openSession(sessionId)).sessionId, sessionId);
  await clock.advanceAsync(14_000);
  assert.equal(node()?.status?.state, NodeStatus_State.READY);
  await clock.advanceAsync(2_000);
  assert.equal(node()?.status?.message, 'heartbeat failure');
});

test('a node is DOWN early if its host does not answer, but not if only the gossip has lost it', async (t) => {
  const lost = new Set<string>();
  const witness = { lost: () => [...lost], answers: () => Promise.resolve(false) };
  const setting = await setUp(t, witness);
  const { clock, clusterId, connection, address, node, openSession, store } = setting;
  // Two more nodes, so that the lost one is less than half of all.
  const { credentials } = setting.managerIdentity;
  const { rootCa } = credentials;
  const forwarder = connectManager(address, { rootCa, serverName: managerRole, client: credentials });
  t.after(() => forwarder[Symbol.dispose]());
  for (const id of ['far1', 'far2']) {
    store.update((transaction) => transaction.create('node', create(NodeSchema, { id })));
    const headers = {
      forwarded_cert: 'true',
      forwarded_cert_cn: id,
      forwarded_cert_ou: 'swarm-worker',
      forwarded_cert_org: clusterId,
      remote_addr: '192.0.2.9:1',
    };
    const abort = new AbortController();
    t.after(() => abort.abort());
    const far = createClient(DispatcherService, forwarder.transport).session({}, { headers, signal: abort.signal });
    await far[Symbol.asyncIterator]().next();
  }
  const { messages } = await openSession();
  const pass = async (milliseconds: number) => {
    for (let passed = 0; passed < milliseconds; passed += 100) {
      await clock.advanceAsync(100);
      await new Promise((resolve) => setTimeout(resolve, 5)); // For answers to pings.
    }
  };
  lost.add(node()?.status?.addr ?? '');
  await pass(5_000);
  assert.equal(node()?.status?.state, NodeStatus_State.READY, 'its daemon answers on its connection');
  const ended = assert.rejects(async () => await messages.next(), /connection closed/);
  connection[Symbol.dispose]();
  await ended;
  await pass(2_000);
  assert.equal(node()?.status?.state, NodeStatus_State.DOWN);
  assert.equal(node()?.status?.message, 'host does not answer');
  await pass(9_000);
  assert.equal(node()?.status?.state, NodeStatus_State.DOWN);
  assert.equal(node()?.status?.message, 'heartbeat failure', 'some tasks are replaced only now');
});

test('the status of a node that is down says whether its host answers', async (t) => {
  let answers = true;
  const { clock, node, openSession } = await setUp(t, { lost: () => [], answers: async () => answers });
  await openSession();
  const after = async (seconds: number) => {
    for (let step = 0; step < seconds * 10; step++) await clock.advanceAsync(100);
    return [node()?.status?.state, node()?.status?.hostAnswers];
  };
  assert.deepEqual(await after(40), [NodeStatus_State.DOWN, true]);
  answers = false;
  assert.deepEqual(await after(1), [NodeStatus_State.DOWN, true], 'one lost probe gives up no host');
  assert.deepEqual(await after(4), [NodeStatus_State.DOWN, false]);
});

test('a known session is resumed, an unknown ID starts a new one, and too many registrations are refused', async (t) => {
  const { client, openSession, failure, identity } = await setUp(t);
  const first = await openSession();
  assert.equal((await openSession(first.sessionId)).sessionId, first.sessionId);
  const second = await openSession('expired');
  assert.notEqual(second.sessionId, first.sessionId);
  assert.equal(
    await failure(client.heartbeat({ sessionId: first.sessionId })),
    rpc('InvalidArgument', 'session invalid'),
  );
  await openSession();
  assert.equal(
    await failure(openSession()),
    rpc('Unavailable', `node ${identity.nodeId} exceeded rate limit count of registrations`),
  );
});

test('nodes of a starting manager are UNKNOWN, and DOWN after six periods', async (t) => {
  const clock = new TestClock(Date.now());
  const logger = silentLogger();
  const store = openStore({ path: ':memory:', logger });
  t.after(() => store[Symbol.dispose]());
  store.update((transaction) => {
    transaction.create('node', create(NodeSchema, { id: 'n1', status: { state: NodeStatus_State.READY } }));
  });
  const dispatcher = new Dispatcher({ store, clusterId: 'c', nodeId: 'm', clock, logger });
  t.after(() => dispatcher.close());
  const status = () => store.view((transaction) => transaction.get('node', 'n1'))?.status;
  assert.equal(status()?.state, NodeStatus_State.UNKNOWN);
  await clock.advanceAsync(29_000);
  assert.equal(status()?.state, NodeStatus_State.UNKNOWN);
  await clock.advanceAsync(1_500);
  assert.equal(status()?.state, NodeStatus_State.DOWN);
  assert.equal(status()?.message, 'heartbeat failure for node in "unknown" state');
});

test('the next leader gives a restarting node its two minutes, too', async (t) => {
  const { client, clock, openSession, server, store, node } = await setUp(t);
  await client.heartbeat({ sessionId: (await openSession()).sessionId, restarting: true });
  await server.close();
  const next = new Dispatcher({ store, clusterId: 'c', nodeId: 'm', clock, logger: silentLogger() });
  t.after(() => next.close());
  await clock.advanceAsync(119_000);
  assert.equal(node()?.status?.state, NodeStatus_State.READY);
  await clock.advanceAsync(1_500);
  assert.equal(node()?.status?.state, NodeStatus_State.DOWN);
});

test('a dispatcher that cannot write when it starts leaves nothing running', async (t) => {
  const clock = new TestClock(Date.now());
  const logger = silentLogger();
  const store = openStore({ path: ':memory:', logger });
  t.after(() => store[Symbol.dispose]());
  store.update((transaction) => {
    for (const id of ['n1', 'n2']) transaction.create('node', create(NodeSchema, { id }));
  });
  const write = store.update.bind(store);
  const { mock } = t.mock.method(store, 'update', (work: Parameters<typeof write>[0]) => {
    if (mock.callCount() > 0) throw new Error('database or disk is full');
    return write(work);
  });
  const witness = { lost: t.mock.fn(() => []), answers: () => Promise.resolve(true) };
  assert.throws(() => new Dispatcher({ store, clusterId: 'c', nodeId: 'm', clock, logger, witness }), /full/);
  await clock.advanceAsync(60_000);
  assert.equal(witness.lost.mock.callCount(), 0);
  assert.equal(mock.callCount(), 2, 'no timer has tried to write');
});

test('a manager that no longer leads ends its sessions, and tries no more to write', async (t) => {
  const { clock, client, openSession, store, identity, server } = await setUp(t);
  const { sessionId } = await openSession();
  const { nodeId } = identity;
  store.update((transaction) => {
    transaction.create('task', create(TaskSchema, { id: 't1', nodeId, status: { state: TaskState.ASSIGNED } }));
  });
  await client.updateTaskStatus({ sessionId, updates: [{ taskId: 't1', status: { state: TaskState.RUNNING } }] });
  const { mock } = t.mock.method(store, 'update', () => {
    throw new NotLeader();
  });
  await server.close();
  const attempts = mock.callCount();
  await clock.advanceAsync(10_000);
  assert.equal(mock.callCount(), attempts);
});

test('policy rules arrive with the task that needs them, and only at nodes that want them', async (t) => {
  const { clock, client, openSession, store, identity } = await setUp(t);
  const { sessionId } = await openSession();
  const abort = new AbortController();
  t.after(() => abort.abort());
  const follow = (wantsPolicy: boolean) =>
    client.assignments({ sessionId, wantsPolicy }, { signal: abort.signal })[Symbol.asyncIterator]();
  const messages = follow(true);
  assert.deepEqual((await messages.next()).value?.policy?.services, []);
  await clock.advanceAsync(1000);
  store.update((transaction) => {
    const annotations = { name: 'db', labels: { 'skein.policy.from': 'api' } };
    transaction.create('service', create(ServiceSchema, { id: 's1', spec: { annotations } }));
    const task = { id: 't1', serviceId: 's1', nodeId: identity.nodeId, status: { state: TaskState.ASSIGNED } };
    transaction.create('task', create(TaskSchema, task));
  });
  const next = messages.next();
  await new Promise((resolve) => setImmediate(resolve));
  await clock.advanceAsync(100);
  const { policy, changes } = (await next).value;
  assert.deepEqual([policy?.services[0]?.name, changes.length], ['db', 1]);
  assert.equal((await follow(false).next()).value?.policy, undefined);
});

test('assignments start with a COMPLETE message, followed by numbered batches of changes', async (t) => {
  const { clock, client, openSession, store, identity } = await setUp(t);
  const { sessionId } = await openSession();
  const abort = new AbortController();
  t.after(() => abort.abort());
  const messages = client.assignments({ sessionId }, { signal: abort.signal })[Symbol.asyncIterator]();
  const first = (await messages.next()).value;
  assert.equal(first?.type, AssignmentsMessage_Type.COMPLETE);
  assert.deepEqual([first?.appliesTo, first?.resultsIn, first?.changes.length], ['', '1', 0]);
  const { nodeId } = identity;
  for (const id of ['t1', 't2', 't3']) {
    store.update((transaction) => {
      transaction.create('task', create(TaskSchema, { id, nodeId, status: { state: TaskState.ASSIGNED } }));
    });
  }
  const next = messages.next();
  await new Promise((resolve) => setImmediate(resolve));
  await clock.advanceAsync(100);
  const second = (await next).value;
  assert.equal(second?.type, AssignmentsMessage_Type.INCREMENTAL);
  assert.deepEqual([second?.appliesTo, second?.resultsIn, second?.changes.length], ['1', '2', 3]);

  const third = messages.next();
  await clock.advanceAsync(1000);
  store.update((transaction) => transaction.delete('task', 't1'));
  await new Promise((resolve) => setImmediate(resolve));
  await clock.advanceAsync(0);
  assert.deepEqual((await third).value?.changes.length, 1, 'after a pause a change is sent at once');

  setBack(t, clock);
  const fourth = messages.next();
  store.update((transaction) => transaction.delete('task', 't2'));
  await new Promise((resolve) => setImmediate(resolve));
  await clock.advanceAsync(100);
  assert.deepEqual((await fourth).value?.changes.length, 1, 'a clock that was set back delays nothing');
});

for (const [engine, plugins, pauseMs] of [
  ['dockerd', [], 100],
  ['Skein', [featurePlugin('manager')], 0],
] as const) {
  test(`${engine} learns of a container's attachment after ${pauseMs} ms`, async (t) => {
    const { clock, client, openSession, store, identity } = await setUp(t);
    const { sessionId } = await openSession('', create(NodeDescriptionSchema, { engine: { plugins: [...plugins] } }));
    const messages = client.assignments({ sessionId }, { signal: t.signal })[Symbol.asyncIterator]();
    await messages.next();
    await clock.advanceAsync(1000);
    const spec = { runtime: { case: 'attachment', value: {} } } as const;
    const task = { id: 't1', nodeId: identity.nodeId, spec, status: { state: TaskState.ASSIGNED } };
    store.update((transaction) => transaction.create('task', create(TaskSchema, task)));
    const assignedAt = clock.elapsed();
    let arrivedAfterMs: number | undefined;
    const arrival = messages.next().finally(() => (arrivedAfterMs = clock.elapsed() - assignedAt));
    for (const ms of pauseMs > 0 ? [pauseMs - 1, 1] : [0]) {
      // A message that has been sent arrives before a later call's answer.
      await client.heartbeat({ sessionId });
      await clock.advanceAsync(ms);
    }
    assert.equal(await eventually('the task arrives', () => arrivedAfterMs), pauseMs);
    assert.equal((await arrival).value.changes.length, 1);
  });
}

test("reported statuses are written in batches; lower states and other nodes' tasks are not accepted", async (t) => {
  const { clock, client, openSession, store, identity } = await setUp(t);
  const { sessionId } = await openSession();
  const remark = 'spread over fewer nodes: why';
  store.update((transaction) => {
    const make = (id: string, nodeId: string) =>
      transaction.create(
        'task',
        create(TaskSchema, { id, nodeId, status: { state: TaskState.ASSIGNED, err: remark } }),
      );
    make('t1', identity.nodeId);
    make('t2', identity.nodeId);
    make('foreign', 'another');
  });
  const report = (taskId: string, state: TaskState) =>
    client.updateTaskStatus({ sessionId, updates: [{ taskId, status: { state } }] });
  const before = store.version;
  await report('t1', TaskState.RUNNING);
  await report('t2', TaskState.PREPARING);
  await report('gone', TaskState.RUNNING);
  await clock.advanceAsync(0);
  assert.equal(store.version, before + 1n, 'at once, in one transaction');
  await report('t1', TaskState.STARTING);
  await report('t2', TaskState.READY);
  await clock.advanceAsync(90);
  assert.equal(store.version, before + 1n, 'not sooner than after 100 ms');
  await clock.advanceAsync(10);
  const states = ['t1', 't2'].map((id) => store.view((transaction) => transaction.get('task', id))?.status?.state);
  assert.deepEqual(states, [TaskState.RUNNING, TaskState.READY]);
  assert.equal(store.view((transaction) => transaction.get('task', 't1'))?.status?.err, remark, 'of the scheduler');
  // A restored store may not have given the task to this node yet. An error would end each of the node's sessions.
  const updates = ['foreign', 't2'].map((taskId) => ({ taskId, status: { state: TaskState.RUNNING } }));
  await client.updateTaskStatus({ sessionId, updates });
  await clock.advanceAsync(100);
  const later = updates.map(
    ({ taskId }) => store.view((transaction) => transaction.get('task', taskId))?.status?.state,
  );
  assert.deepEqual(later, [TaskState.ASSIGNED, TaskState.RUNNING]);
});

test('a stopping manager sends a last message, ends the session and marks the node as disconnected', async (t) => {
  const { openSession, server, node } = await setUp(t);
  const { messages } = await openSession();
  let last: unknown;
  const reading = assert.rejects(async () => {
    for (let next = await messages.next(); next.done !== true; next = await messages.next()) last = next.value;
  }, /node must disconnect/);
  await server.close();
  await reading;
  assert.ok(last !== undefined, 'a last message came first');
  assert.equal(node()?.status?.state, NodeStatus_State.DISCONNECTED);
});

test('a manager that no longer leads ends its services, although it cannot write, and they stay ended', async (t) => {
  const { clock, client, openSession, server, store, identity, node } = await setUp(t);
  store.update((transaction) => {
    transaction.create('node', create(NodeSchema, { id: 'silent', status: { state: NodeStatus_State.READY } }));
    transaction.create('task', create(TaskSchema, { id: 't1', nodeId: identity.nodeId }));
  });
  const { sessionId } = await openSession();
  await client.updateTaskStatus({ sessionId, updates: [{ taskId: 't1', status: { state: TaskState.RUNNING } }] });
  const refuse = () => {
    throw new NotLeader();
  };
  store.useJournal({ admit: refuse, append: refuse, settled: async () => {} });
  await server.close();
  store.useJournal(undefined);
  const before = store.version;
  await clock.advanceAsync(60_000);
  assert.equal(store.version, before, 'a later leadership of this manager must not see old timers');
  store.update((transaction) => {
    const stored = node() ?? assert.fail();
    const certificate = clone(CertificateSchema, stored.certificate ?? assert.fail());
    certificate.status = create(IssuanceStatusSchema, { state: IssuanceStatus_State.RENEW });
    transaction.update('node', Object.assign(clone(NodeSchema, stored), { certificate }));
  });
  await new Promise((resolve) => setTimeout(resolve, 100));
  assert.equal(node()?.certificate?.status?.state, IssuanceStatus_State.RENEW, 'its signer has ended');
});

test('removing a node from the cluster ends its session', async (t) => {
  const { openSession, store, identity, failure } = await setUp(t);
  const { messages } = await openSession();
  store.update((transaction) => transaction.delete('node', identity.nodeId));
  assert.equal(await failure(messages.next()), rpc('Aborted', 'node must disconnect'));
  assert.equal(await failure(openSession()), rpc('Unknown', 'node not found'));
});

test('sessions do not watch the store themselves, so a commit costs the same with many of them', async (t) => {
  const { store, client, openSession } = await setUp(t);
  const { mock } = t.mock.method(store, 'watch');
  const { sessionId } = await openSession();
  const assignments = client.assignments({ sessionId }, { signal: t.signal })[Symbol.asyncIterator]();
  assert.equal((await assignments.next()).value?.type, AssignmentsMessage_Type.COMPLETE);
  assert.equal(mock.callCount(), 0);
});

test('a node of a release before 0.5.0 gets no session, unlike a dockerd', async (t) => {
  const { openSession, node } = await setUp(t);
  const describe = (engineVersion: string, plugins = [featurePlugin('growing-networks')]) =>
    create(NodeDescriptionSchema, { hostname: 'old', engine: { engineVersion, plugins } });
  for (const version of ['0.1.0', '0.3.0-dev+e557f58', '0.4.0+13c20e8']) {
    await assert.rejects(openSession('', describe(version)), /old runs Skein .* needs 0\.5\.0 or later: install/);
    assert.equal(node()?.description?.engine?.engineVersion, version);
    assert.notEqual(node()?.status?.state, NodeStatus_State.READY);
  }
  for (const description of [describe('0.5.0+a797a0f'), describe('0.10.0'), describe('0.1.0', [])])
    assert.ok((await openSession('', description)).sessionId);
});
