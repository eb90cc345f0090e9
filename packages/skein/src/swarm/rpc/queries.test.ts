import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { test } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { newObjectId } from '../../base/index.ts';
import { type Credentials, createRootCa, managerRole, workerRole } from '../../swarm/identity/index.ts';
import { askNode } from './client.ts';
import type { Queries } from './queries.ts';
import { Nodes, network, testCredentials } from './testing.ts';
import type { JsonValue } from './types.ts';

const dayMs = 86_400_000;

const soon = (): AbortSignal => AbortSignal.timeout(5_000);

test('nodes answer each other, and know from the certificate who asks', async (t) => {
  const authority = await createRootCa(Date.now());
  const nodes = new Nodes(t);
  const swarm = newObjectId();
  const [manager, worker, stranger] = await Promise.all([
    testCredentials(authority, managerRole, swarm),
    testCredentials(authority, workerRole, swarm),
    testCredentials(authority, workerRole, swarm),
  ]);
  const one = await nodes.start('127.0.0.31', manager);
  const two = await nodes.start('127.0.0.32', worker, [network]);
  const three = await nodes.start('127.0.0.33', stranger);
  const ask = (from: Queries, to: Credentials): Promise<JsonValue> => from.ask(to.nodeId, 'who', { a: [1] }, soon());
  const answer = { request: { a: [1] } };
  assert.deepEqual(await ask(one, worker), { ...answer, caller: manager.nodeId, manager: true, about: true });
  assert.deepEqual(await ask(two, manager), { ...answer, caller: worker.nodeId, manager: false, about: true });
  assert.deepEqual(await ask(three, manager), { ...answer, caller: stranger.nodeId, manager: false, about: false });
  assert.deepEqual(await ask(one, manager), { ...answer, caller: manager.nodeId, manager: true, about: true });
  await assert.rejects(one.ask(worker.nodeId, 'what', null, soon()), { code: 'Unimplemented' });
  await assert.rejects(one.ask('nobody', 'who', null, soon()), { code: 'Unimplemented' });
  const now = performance.now() + 1_000;
  // The same second, however long it takes.
  t.mock.method(performance, 'now', () => now);
  // One at a time: on a busy machine, handshakes that share this process would all time out.
  for (let count = 0; count < 20; count++) await ask(two, manager);
  // The limit applies to handshakes, too.
  await assert.rejects(ask(two, manager), { code: 'Unavailable' });
});

test('a node that cannot be reached is asked through another one, with the rights of the node that asks', async (t) => {
  const authority = await createRootCa(Date.now());
  const nodes = new Nodes(t);
  const swarm = newObjectId();
  const [asker, relay, target] = await Promise.all([
    testCredentials(authority, workerRole, swarm),
    testCredentials(authority, managerRole, swarm),
    testCredentials(authority, workerRole, swarm),
  ]);
  const one = await nodes.start('127.0.0.37', asker);
  const two = await nodes.start('127.0.0.38', relay);
  await nodes.start('127.0.0.39', target);
  const ask = (from: Queries): Promise<JsonValue> => from.ask(target.nodeId, 'who', 1, soon());
  await ask(one);
  assert.equal(one.relayOf(target.nodeId), undefined);
  // Nobody listens at this address.
  nodes.misdirect('127.0.0.37', '127.0.0.39', '127.0.0.40');
  assert.deepEqual(await ask(one), { request: 1, caller: asker.nodeId, manager: false, about: false });
  assert.equal(one.relayOf(target.nodeId), 'host-127.0.0.38');
  assert.deepEqual(await ask(two), { request: 1, caller: relay.nodeId, manager: true, about: true });
  const long = 'x'.repeat(200_000);
  assert.equal(((await one.ask(target.nodeId, 'who', long, soon())) as { request: string }).request, long);
  nodes.misdirect('127.0.0.38', '127.0.0.39', '127.0.0.40');
  await assert.rejects(ask(one), {
    code: 'Unavailable',
    message: /^127\.0\.0\.40 does not answer on TCP .*ECONNREFUSED/,
  });
});

test('a relay connects like the node that it runs on, for example through WireGuard', async (t) => {
  const authority = await createRootCa(Date.now());
  const nodes = new Nodes(t);
  const swarm = newObjectId();
  const [asker, relay, target] = await Promise.all([
    testCredentials(authority, workerRole, swarm),
    testCredentials(authority, workerRole, swarm),
    testCredentials(authority, workerRole, swarm),
  ]);
  const one = await nodes.start('127.0.0.41', asker);
  // Only this node has a way to the target's address in gossip.
  await nodes.start('127.0.0.42', relay, [], () => connect({ host: '127.0.0.43', port: nodes.port }));
  await nodes.start('127.0.0.43', target);
  for (const host of ['127.0.0.41', '127.0.0.42']) nodes.misdirect(host, '127.0.0.43', '127.0.0.44');
  await one.ask(target.nodeId, 'who', 1, soon());
  assert.equal(one.relayOf(target.nodeId), 'host-127.0.0.42');
});

test('strangers, foreign certificates and half a handshake get no answer', async (t) => {
  const [own, foreign] = await Promise.all([createRootCa(Date.now()), createRootCa(Date.now())]);
  const swarm = newObjectId();
  const nodes = new Nodes(t);
  const credentials = await testCredentials(own, managerRole, swarm);
  const intruder = await testCredentials(foreign, managerRole, swarm);
  const other = await testCredentials(own, managerRole, newObjectId());
  await nodes.start('127.0.0.34', credentials);
  const outside = await nodes.start('127.0.0.35', intruder);
  await assert.rejects(outside.ask(credentials.nodeId, 'who', null, soon()), { code: 'Unavailable' });
  const to = { host: '127.0.0.34', port: nodes.port, rejectUnauthorized: false, ALPNProtocols: ['skein-query/1'] };
  for (const shown of [undefined, intruder, other]) {
    const socket = connectTls({ ...to, ...(shown && { cert: shown.certificate, key: shown.key }) });
    socket.on('error', () => {});
    let text = '';
    socket.setEncoding('utf8').on('data', (chunk) => (text += chunk));
    socket.write('{"name":"who","request":null}\n');
    if (!socket.closed) await once(socket, 'close');
    assert.equal(text, '');
  }
  const half = connect({ host: to.host, port: to.port });
  half.on('error', () => {}).write(Buffer.from([22, 3, 1, 2, 0, 1, 0]));
  half.resume();
  // Node's own limit for a handshake is two minutes.
  await once(half, 'close', { signal: AbortSignal.timeout(60_000) });
});

test('a removed manager has no more rights than a worker, and a new one has its rights at once', async (t) => {
  const authority = await createRootCa(Date.now() - dayMs);
  const nodes = new Nodes(t);
  const swarm = newObjectId();
  const worker = await testCredentials(authority, workerRole, swarm);
  const [old, fresh] = [
    await testCredentials(authority, managerRole, swarm, Date.now() - dayMs),
    await testCredentials(authority, managerRole, swarm),
  ];
  await nodes.start('127.0.0.45', worker);
  const [one, two] = [await nodes.start('127.0.0.46', old), await nodes.start('127.0.0.47', fresh)];
  const hasRights = async (from: Queries): Promise<boolean> =>
    ((await from.ask(worker.nodeId, 'who', null, soon())) as { manager: boolean }).manager;
  assert.deepEqual([await hasRights(one), await hasRights(two)], [true, true]);
  // The worker has not heard of the new one yet.
  for (const { nodeId } of [old, fresh]) nodes.removed.add(nodeId);
  assert.deepEqual([await hasRights(one), await hasRights(two)], [false, true]);
});

test('a manager forgets dead nodes that were removed from the swarm', async (t) => {
  const authority = await createRootCa(Date.now());
  const nodes = new Nodes(t);
  const swarm = newObjectId();
  const [own, other] = await Promise.all([
    testCredentials(authority, managerRole, swarm),
    testCredentials(authority, workerRole, swarm),
  ]);
  const queries = await nodes.start('127.0.0.48', own);
  await nodes.start('127.0.0.49', other);
  const known = (): string[] => queries.nodes().map(({ nodeId }) => nodeId);
  nodes.members = [own.nodeId];
  assert.deepEqual(known(), [other.nodeId], 'it still answers');
  nodes.kill('127.0.0.49');
  assert.deepEqual(known(), []);
  nodes.members = [own.nodeId, other.nodeId];
  assert.deepEqual(known(), [other.nodeId], 'it is only down');
  nodes.members = undefined;
  assert.deepEqual(known(), [other.nodeId], 'a worker cannot tell');
});

test('a node that does not read its answer is disconnected', async (t) => {
  const authority = await createRootCa(Date.now());
  const nodes = new Nodes(t);
  const credentials = await testCredentials(authority, managerRole, newObjectId());
  const queries = await nodes.start('127.0.0.36', credentials);
  queries.answer('long', async () => 'x'.repeat(4_000_000));
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const { certificate: cert, key } = credentials;
  const socket = connectTls({ host: '127.0.0.36', port: nodes.port, rejectUnauthorized: false, cert, key });
  socket.on('error', () => {}).write('{"name":"long","request":null}\n');
  await once(socket, 'readable');
  t.mock.timers.tick(60_000);
  // The kernel may have taken the whole answer, so its length tells nothing. A closed connection refuses further bytes.
  const writing = setInterval(() => socket.write('\n'), 10);
  t.after(() => {
    clearInterval(writing);
    socket.destroy();
  });
  const [error] = await once(socket, 'error', { signal: soon() });
  assert.match(error.code, /^(EPIPE|ECONNRESET)$/);
});

test('a silent daemon is busy, but a silent keeper has no daemon', async () => {
  await using server = createServer((socket) => socket.resume()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const credentials = await testCredentials(await createRootCa(Date.now()), managerRole, newObjectId());
  const asker = { port, credentials, relays: [], dial: (address: string) => connect(port, address) };
  const ask = (kept = {}) =>
    askNode({ nodeId: 'a', address: '127.0.0.1', ...kept }, asker, { name: 'who', request: null }, soon());
  await Promise.all([
    assert.rejects(ask(), { code: 'DeadlineExceeded' }),
    assert.rejects(ask({ isKept: true }), { code: 'Unavailable', message: /skeind has stopped/ }),
  ]);
});
