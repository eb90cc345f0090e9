import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { type TestContext, test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { createClient, createContextValues } from '@connectrpc/connect';
import { silentLogger } from '../../../base/index.ts';
import { Dispatcher } from '../../../base/swarmkit/gen/dispatcher_pb.js';
import { LogBroker } from '../../../base/swarmkit/gen/logbroker_pb.js';
import { NetworkSchema, TaskSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { ResourceAllocator } from '../../../base/swarmkit/gen/resource_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import { CallBudget } from './call-budget.ts';
import { GrpcCalls } from './grpc-calls.ts';
import { defaultLimits } from './limits.ts';
import { connectNode, joinTestCluster, startTestCluster } from './testing/port.ts';

/** A cluster with two tasks of one service, on the worker and on another node. */
async function setUp(t: TestContext) {
  const cluster = await startTestCluster(t);
  const { nodeId, credentials } = await joinTestCluster(t, cluster);
  const connection = connectNode(t, cluster, credentials);
  cluster.store.update((transaction) => {
    const task = (id: string, of: string) =>
      create(TaskSchema, { id, nodeId: of, serviceId: 'service', status: { state: TaskState.RUNNING } });
    transaction.create('task', task('own', nodeId));
    transaction.create('task', task('foreign', 'another'));
    transaction.create('network', create(NetworkSchema, { id: 'net', spec: { attachable: true } }));
  });
  const dispatcher = createClient(Dispatcher, connection.transport);
  const broker = createClient(LogBroker, connection.transport);
  const failure = async (call: Promise<unknown>) =>
    connection.error(
      await call.then(
        () => assert.fail('was accepted'),
        (error: unknown) => error,
      ),
    ).code;
  return { ...cluster, nodeId, connection, dispatcher, broker, failure };
}

test("a worker cannot forge log lines of other nodes' tasks, or end a log reader with an invalid timestamp", async (t) => {
  const { server, broker, nodeId } = await setUp(t);
  const stop = new AbortController();
  t.after(() => stop.abort());
  const subscriptions = broker.listenSubscriptions({}, { signal: stop.signal })[Symbol.asyncIterator]();
  const asked = subscriptions.next();
  const request = { serviceIds: ['service'], taskIds: [], stdout: true, stderr: true, follow: true };
  const lines = server.logs.subscribe({ ...request, signal: stop.signal })[Symbol.asyncIterator]();
  const reading = lines.next();
  const subscriptionId = (await asked).value?.id ?? '';
  const line = (taskId: string, seconds: bigint, text: string, serviceId = 'service') => ({
    context: { nodeId, taskId, serviceId },
    timestamp: { seconds, nanos: -1 },
    data: Buffer.from(text),
  });
  const messages = [
    line('foreign', 1n, 'forged'),
    line('missing', 1n, 'forged'),
    line('own', 1n, 'forged', 'another service'),
    line('own', 2n ** 62n, 'first'),
    line('own', -(2n ** 62n), 'second'),
  ];
  const publish = async function* () {
    yield { subscriptionId, messages };
    yield { subscriptionId, close: true };
  };
  await broker.publishLogs(publish());
  const received = [await reading, await lines.next()].map(({ value }) => [
    value?.timestamp,
    Buffer.from(value?.data ?? '').toString(),
  ]);
  assert.deepEqual(received, [
    ['', 'first'],
    ['', 'second'],
  ]);
});

test('an invalid timestamp in a task status is replaced, a long text is cut, and an unknown state is refused', async (t) => {
  const { store, dispatcher, failure } = await setUp(t);
  const session = dispatcher.session({})[Symbol.asyncIterator]();
  const { sessionId } = (await session.next()).value ?? assert.fail('no session');
  const report = (status: object) =>
    dispatcher.updateTaskStatus({ sessionId, updates: [{ taskId: 'own', status: { state: 512, ...status } }] });
  const changed = new Promise<void>((resolve) => {
    t.after(store.watch(() => resolve()));
  });
  await report({ timestamp: { seconds: 2n ** 62n }, message: 'x'.repeat(100_000) });
  await changed;
  const status = store.view((transaction) => transaction.get('task', 'own'))?.status;
  assert.equal(status?.message.length, 8 * 1024);
  assert.ok(Math.abs(Number(status?.timestamp?.seconds) - Date.now() / 1000) < 60);
  assert.equal(await failure(report({ state: 513 })), 'InvalidArgument');
  assert.equal(await failure(report({ portStatus: { ports: [{ name: 'x'.repeat(100_000) }] } })), 'InvalidArgument');
  const description = { hostname: 'x'.repeat(300_000) };
  assert.equal(await failure(dispatcher.session({ description })[Symbol.asyncIterator]().next()), 'InvalidArgument');
});

test('a new session, assignments or subscriptions call of a worker ends the previous one', async (t) => {
  const { dispatcher, broker } = await setUp(t);
  const stop = new AbortController();
  t.after(() => stop.abort());
  const options = { signal: stop.signal };
  const open = async <T>(call: AsyncIterable<T>) => {
    const messages = call[Symbol.asyncIterator]();
    return { messages, first: (await messages.next()).value };
  };
  const session = await open(dispatcher.session({}, options));
  const sessionId = session.first?.sessionId ?? '';
  const ended = assert.rejects(session.messages.next(), /node must disconnect/);
  await open(dispatcher.session({ sessionId }, options));
  await ended;

  const assignments = await open(dispatcher.assignments({ sessionId }, options));
  const listEnded = assert.rejects(assignments.messages.next(), /dispatcher is stopped/);
  await open(dispatcher.assignments({ sessionId }, options));
  await listEnded;

  const subscriptions = broker.listenSubscriptions({}, options)[Symbol.asyncIterator]().next();
  // Calls on one connection arrive in order.
  void broker
    .listenSubscriptions({}, options)
    [Symbol.asyncIterator]()
    .next()
    .catch(() => {});
  assert.equal((await subscriptions).done, true);
});

test('a worker cannot fill the store with network attachments', async (t) => {
  const { store, nodeId, connection, failure } = await setUp(t);
  store.update((transaction) => {
    for (let count = 0; count < 1_024; count++) {
      const spec = { runtime: { case: 'attachment', value: {} } } as const;
      transaction.create('task', create(TaskSchema, { id: `attachment${count}`, nodeId, spec }));
    }
  });
  const allocator = createClient(ResourceAllocator, connection.transport);
  assert.equal(await failure(allocator.attachNetwork({ config: { target: 'net' } })), 'ResourceExhausted');
  const aliases = ['x'.repeat(100_000)];
  assert.equal(await failure(allocator.attachNetwork({ config: { target: 'net', aliases } })), 'ResourceExhausted');
});

test('a call ends when its client disconnects without reading the answer', async (t) => {
  const { promise: ended, resolve } = Promise.withResolvers<void>();
  const calls = new GrpcCalls({
    interceptors: [],
    logger: silentLogger(),
    routes: (router) =>
      router.service(Dispatcher, {
        async *session() {
          try {
            for (;;) yield { rootCa: new Uint8Array(100_000) };
          } finally {
            resolve();
          }
        },
      }),
  });
  const budget = new CallBudget({ ...defaultLimits.nodeCalls, calls: 1 });
  const server = createServer();
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    void calls.serve(stream, headers, { budget, contextValues: createContextValues });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  const client = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const headers = { ':method': 'POST', ':path': '/docker.swarmkit.v1.Dispatcher/Session' };
  const call = client.request({ ...headers, 'content-type': 'application/grpc' });
  call.end(Buffer.alloc(5));
  await once(call, 'response');
  client.destroy();
  await ended;
});
