import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { clone, create } from '@bufbuild/protobuf';
import { createClient } from '@connectrpc/connect';
import { LogBroker as LogBrokerService, LogStream } from '../../../../base/swarmkit/gen/logbroker_pb.js';
import { NodeSchema, TaskSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State, NodeStatusSchema, TaskState } from '../../../../base/swarmkit/gen/types_pb.js';
import { connectManager, managerRole } from '../../../identity/index.ts';
import { startTestCluster } from '../../port/testing/port.ts';
import { LogBroker } from './broker.ts';

/** A manager, whose own node has the logs. */
async function setUp(t: Parameters<typeof startTestCluster>[0]) {
  const cluster = await startTestCluster(t);
  const { rootCa, certificate, key } = cluster.identity.credentials;
  const security = { rootCa, serverName: managerRole, client: { certificate, key } };
  const connection = connectManager(cluster.address, security);
  t.after(() => connection[Symbol.dispose]());
  const client = createClient(LogBrokerService, connection.transport);
  const { nodeId } = cluster.identity;
  cluster.store.update((transaction) => {
    const status = { state: TaskState.RUNNING };
    transaction.create('task', create(TaskSchema, { id: 't1', serviceId: 's1', nodeId, status }));
  });
  const abort = new AbortController();
  t.after(() => abort.abort());
  const subscriptions = client.listenSubscriptions({}, { signal: abort.signal })[Symbol.asyncIterator]();
  const first = subscriptions.next();
  const publish = async (subscriptionId: string, messages: object[], close = false) => {
    const stream = async function* () {
      yield { subscriptionId, messages };
      if (close) yield { subscriptionId, close };
    };
    await client.publishLogs(stream()).catch((error: unknown) => Promise.reject(connection.error(error)));
  };
  // Calls on one connection arrive in order, so the broker has received ListenSubscriptions when this call fails.
  await assert.rejects(publish('', []), /missing subscription ID/);
  return { ...cluster, nodeId, client, subscriptions, first, publish };
}

async function readAll<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

const request = { serviceIds: ['s1'], taskIds: [], stdout: true, stderr: false };

test("a node gets the reader's request, and its log lines reach the reader", async (t) => {
  const { server, nodeId, first, publish } = await setUp(t);
  const signal = AbortSignal.timeout(5_000);
  const since = 1_700_000_000_123_456_789n;
  const reading = readAll(server.logs.subscribe({ ...request, follow: false, tail: 5, since, signal }));
  const subscription = (await first).value;
  assert.deepEqual(subscription?.selector?.serviceIds, ['s1']);
  assert.deepEqual(subscription?.options?.streams, [LogStream.STDOUT]);
  assert.equal(subscription?.options?.tail, -6n);
  assert.equal(subscription?.options?.since?.nanos, 123_456_789);
  const context = { serviceId: 's1', nodeId, taskId: 't1' };
  const timestamp = { seconds: 1_700_000_000n, nanos: 5 };
  await publish(
    subscription?.id ?? '',
    [{ context, timestamp, stream: LogStream.STDERR, data: Buffer.from('x') }],
    true,
  );
  const [message, ...rest] = await reading;
  assert.deepEqual(rest, []);
  assert.equal(message?.taskId, 't1');
  assert.equal(message?.stream, 'stderr');
  assert.equal(message?.timestamp, '2023-11-14T22:13:20.000000005Z');
});

test('a follower resumes without a gap or a repeat when its node subscribes again', async (t) => {
  const { server, client, nodeId, first, publish } = await setUp(t);
  const stop = new AbortController();
  t.after(() => stop.abort());
  const reader = server.logs.subscribe({ ...request, follow: true, tail: 1, signal: stop.signal });
  const reading = (async () => {
    const lines: string[] = [];
    for await (const { data } of reader) if (lines.push(Buffer.from(data).toString()) === 4) break;
    return lines;
  })();
  const context = { serviceId: 's1', nodeId, taskId: 't1' };
  const line = (seconds: bigint, text: string) => ({ context, timestamp: { seconds }, data: Buffer.from(text) });
  const id = (await first).value?.id ?? '';
  await publish(id, [line(10n, 'a'), line(11n, 'b')]);
  const again = (await client.listenSubscriptions({}, { signal: stop.signal })[Symbol.asyncIterator]().next()).value;
  assert.deepEqual([again?.id, again?.options?.tail, again?.options?.since?.seconds], [id, 0n, 11n]);
  await publish(id, [line(11n, 'b'), line(11n, 'c'), line(12n, 'd')]);
  assert.deepEqual(await reading, ['a', 'b', 'c', 'd']);
});

test('a subscription on the node is closed when its reader leaves', async (t) => {
  const { server, first, subscriptions } = await setUp(t);
  const stop = new AbortController();
  const reading = readAll(server.logs.subscribe({ ...request, follow: true, signal: stop.signal }));
  const opened = (await first).value;
  assert.equal(opened?.close, false);
  stop.abort();
  assert.deepEqual(await reading, []);
  const closed = (await subscriptions.next()).value;
  assert.equal(closed?.id, opened?.id);
  assert.equal(closed?.close, true);
});

test('logs without a valid subscription, or in the name of another node, are refused', async (t) => {
  const { server, first, publish } = await setUp(t);
  const stop = new AbortController();
  const reading = readAll(server.logs.subscribe({ ...request, follow: true, signal: stop.signal }));
  const id = (await first).value?.id ?? '';
  await assert.rejects(publish('', []), { description: 'missing subscription ID', code: 'InvalidArgument' });
  await assert.rejects(publish('unknown', []), { description: 'unknown subscription ID', code: 'NotFound' });
  await assert.rejects(publish(id, [{ context: { nodeId: 'another' } }]), { code: 'PermissionDenied' });
  stop.abort();
  await reading;
});

test('a reader does not wait for a node that goes down while its connection stays open', async (t) => {
  const { server, store, nodeId, first } = await setUp(t);
  const reading = readAll(server.logs.subscribe({ ...request, follow: false, signal: AbortSignal.timeout(5_000) }));
  await first;
  store.update((transaction) => {
    const node = clone(NodeSchema, transaction.get('node', nodeId) ?? create(NodeSchema, { id: nodeId }));
    node.status = create(NodeStatusSchema, { state: NodeStatus_State.DOWN });
    transaction.update('node', node);
  });
  await assert.rejects(reading, { message: /incomplete log stream.*node \S+ is not available/ });
});

test('a reader fails when its leader stops', async (t) => {
  const { store } = await setUp(t);
  const stopping = new AbortController();
  const broker = new LogBroker(store, stopping.signal);
  const reading = readAll(broker.subscribe({ ...request, follow: true, signal: AbortSignal.timeout(5_000) }));
  stopping.abort();
  await assert.rejects(reading, /the log has broken off/);
});

for (const follow of [false, true])
  test(`a ${follow ? 'follower' : 'reader'} fails when a node cannot read a log`, async (t) => {
    const { server, client, first } = await setUp(t);
    const reading = readAll(server.logs.subscribe({ ...request, follow, signal: AbortSignal.timeout(5_000) }));
    const failing = assert.rejects(reading, /incomplete log stream.*EIO/);
    const messages = [{ subscriptionId: (await first).value?.id, error: 'EIO' }];
    await Promise.all([client.publishLogs(Readable.from(messages)), failing]);
  });
