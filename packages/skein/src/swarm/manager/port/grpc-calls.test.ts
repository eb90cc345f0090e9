import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { createClient, createContextValues } from '@connectrpc/connect';
import { createGrpcTransport, Http2SessionManager } from '@connectrpc/connect-node';
import { silentLogger } from '../../../base/index.ts';
import { Dispatcher } from '../../../base/swarmkit/gen/dispatcher_pb.js';
import { LogBroker } from '../../../base/swarmkit/gen/logbroker_pb.js';
import { type CertificateSubject, workerRole } from '../../identity/index.ts';
import { CallBudget } from './call-budget.ts';
import { GrpcCalls } from './grpc-calls.ts';
import { defaultLimits } from './limits.ts';
import { peerKey } from './peer.ts';

/** Opens the streams of three sessions at once, and then 20 new sessions. @returns the calls that start in each turn. */
async function startsByTurn(subject: CertificateSubject | undefined): Promise<string[]> {
  const turns: string[][] = [];
  using closing = new DisposableStack();
  const beginTurn = () => {
    turns.push([]);
    if (!closing.disposed) setImmediate(beginTurn);
  };
  beginTurn();
  const stream = (name: string) =>
    async function* () {
      turns.at(-1)?.push(name);
      yield {};
    };
  const calls = new GrpcCalls({
    interceptors: [],
    routes: (router) =>
      router
        .service(Dispatcher, { session: stream('session'), assignments: stream('assignments') })
        .service(LogBroker, { listenSubscriptions: stream('subscriptions') }),
    logger: silentLogger(),
  });
  const peer = { address: '127.0.0.1', subject, ping: async () => true };
  const contextValues = () => createContextValues().set(peerKey, peer);
  const caller = { budget: new CallBudget(defaultLimits.nodeCalls), contextValues };
  const server = createServer().on('stream', (call: ServerHttp2Stream, headers) => calls.serve(call, headers, caller));
  closing.defer(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const baseUrl = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const sessionManager = closing.adopt(new Http2SessionManager(baseUrl), (manager) => manager.abort());
  await sessionManager.connect();
  const transport = createGrpcTransport({ baseUrl, sessionManager });
  const [dispatcher, broker] = [createClient(Dispatcher, transport), createClient(LogBroker, transport)];

  const earlier = [1, 2, 3].flatMap(() => [dispatcher.assignments({}), broker.listenSubscriptions({})]);
  const answers = [...earlier, ...Array.from({ length: 20 }, () => dispatcher.session({}))].map((each) =>
    Readable.from(each).toArray(),
  );
  for (const messages of await Promise.all(answers)) assert.equal(messages.length, 1);
  return turns.map((names) => names.join(' ')).filter(Boolean);
}

const sessions = (count: number) => Array(count).fill('session').join(' ');

test('new sessions start in groups, before the streams of other sessions, which start one in each turn', async () => {
  const turns = await startsByTurn({ organization: 'c', units: [workerRole], nodeId: 'n' });
  assert.deepEqual(turns.slice(0, 2), [sessions(15), `assignments ${sessions(5)}`]);
  assert.deepEqual(turns.slice(2), ['subscriptions', 'assignments', 'subscriptions', 'assignments', 'subscriptions']);
});

test('the calls of a stranger take no turns from the nodes', async () => {
  assert.deepEqual(await startsByTurn(undefined), [`${'assignments subscriptions '.repeat(3)}${sessions(20)}`]);
});
