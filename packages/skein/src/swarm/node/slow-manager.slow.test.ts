/** Tests the agent with managers that answer late, or not at all. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createSecureServer } from 'node:http2';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { TlsOptions } from 'node:tls';
import { create } from '@bufbuild/protobuf';
import { type Clock, silentLogger, systemClock } from '../../base/index.ts';
import { NodeSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { eventually } from '../../base/testing.ts';
import { TestClock } from '../../base/time/testing-clock.ts';
import { startTestCluster } from '../manager/port/testing/port.ts';
import { startManagerServer } from '../manager/port/testing/server.ts';
import { joinHost, startAgent, type TestContext } from './testing-hosts.ts';

/** Passes connections on to the manager. @returns its address, its connections so far, and a way to stop their traffic. */
async function startProxy(t: TestContext, manager: string) {
  const sockets: Socket[] = [];
  const proxy = createServer((near) => {
    const far = connect(Number(manager.split(':')[1]), '127.0.0.1');
    sockets.push(near, far);
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      from.on('data', (data) => to.write(data)).on('close', () => to.destroy());
      from.on('error', () => to.destroy());
    }
  });
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  t.after(() => {
    for (const socket of sockets) socket.destroy();
    proxy.close();
  });
  return {
    address: `127.0.0.1:${(proxy.address() as AddressInfo).port}`,
    connections: () => sockets.length / 2,
    /** Stops a connection, counted from 0. */
    freeze: (connection: number) => {
      for (const socket of sockets.slice(2 * connection, 2 * connection + 2)) socket.pause();
    },
  };
}

test('a node whose connection is stuck sends its heartbeats to the only manager on new ones', async (t) => {
  const cluster = await startTestCluster(t);
  const proxy = await startProxy(t, cluster.address);
  const { identity, executor, directory, agent: first } = await joinHost(t, cluster);
  await first.close({ stopTasks: false });
  // Heartbeats every 50 ms, and an answer is late after 50 ms. Opening the session may take its usual time.
  const hasty: Clock = {
    ...systemClock,
    setTimeout: (action, milliseconds) =>
      systemClock.setTimeout(action, milliseconds > 4_000 && milliseconds < 6_000 ? 50 : milliseconds),
  };
  const agent = await startAgent(t, identity, executor, directory, [proxy.address], hasty);
  await eventually('session', () => agent.status().connected);
  // On a busy machine, a late heartbeat may already have opened another connection.
  proxy.freeze(0);
  const before = proxy.connections();
  // The second one shows that the first was answered.
  await eventually('two more heartbeats', () => proxy.connections() >= before + 2);
  assert.ok(agent.status().connected, 'the session goes on');
});

/** @returns a server that answers no call, and a function that starts an agent with it as its only manager. */
async function startSilentManager(t: TestContext, SNICallback?: TlsOptions['SNICallback']) {
  const cluster = await startTestCluster(t);
  const { identity, executor, directory, agent: first } = await joinHost(t, cluster);
  await first.close({ stopTasks: false });
  const { certificate: cert, key } = cluster.identity.credentials;
  const silent = createSecureServer({ cert, key, SNICallback });
  silent.on('stream', (stream) => stream.on('error', () => undefined));
  await once(silent.listen(0, '127.0.0.1'), 'listening');
  t.after(() => void silent.close());
  const address = `127.0.0.1:${(silent.address() as AddressInfo).port}`;
  const start = (clock: Clock) => startAgent(t, identity, executor, join(directory, 'anew'), [address], clock);
  return { silent, start };
}

test('the time of a slow handshake does not count for the answer to a new session', { timeout: 60_000 }, async (t) => {
  const greeted = Promise.withResolvers<() => void>();
  const { silent, start } = await startSilentManager(t, (_name, goOn) => greeted.resolve(() => goOn(null)));
  const clock = new TestClock(Date.now());
  const agent = await start(clock);
  const finishHandshake = await greeted.promise;
  // The only manager has 15 s.
  await clock.advanceAsync(10_000);
  finishHandshake();
  await once(silent, 'stream');
  await clock.advanceAsync(10_000);
  await sleep(100);
  assert.equal(agent.status().lastError, '');
  await clock.advanceAsync(5_000);
  await eventually('the node gives up', () => agent.status().lastError.includes('session initiation timed out'));
});

test('each attempt to open a session waits twice as long as one that timed out', { timeout: 60_000 }, async (t) => {
  const { silent, start } = await startSilentManager(t);
  const clock = new TestClock(Date.now());
  let opened = once(silent, 'stream');
  await start(clock);
  for (const timeoutMs of [15_000, 30_000, 40_000, 40_000]) {
    const [stream] = await opened;
    opened = once(silent, 'stream');
    await clock.advanceAsync(timeoutMs - 1);
    await sleep(100);
    assert.equal(stream.closed, false, `the node waits ${timeoutMs} ms`);
    await clock.advanceAsync(1);
    await eventually('the node gives up', () => stream.closed);
    // The pause ends, and the next attempt begins only afterwards.
    clock.advance(8_000);
  }
});

test('a pause of the node does not use up the time for a new session', { timeout: 60_000 }, async (t) => {
  const { silent, start } = await startSilentManager(t);
  const time = new TestClock(Date.now());
  /** The timers that fall due during the pause. */
  let late: (() => void)[] | undefined = [];
  const clock: Clock = {
    ...time,
    setTimeout: (action, milliseconds) => time.setTimeout(() => (late ? late.push(action) : action()), milliseconds),
  };
  const opened = once(silent, 'stream');
  await start(clock);
  const [stream] = await opened;
  time.advance(60_000);
  for (const action of late) action();
  late = undefined;
  await time.advanceAsync(13_000);
  await sleep(100);
  assert.equal(stream.closed, false);
  await time.advanceAsync(1_000);
  await eventually('the node gives up', () => stream.closed);
});

/** Connects an agent to the new leader of a swarm with two managers, and stops the connection's traffic. */
async function silenceNewLeader(t: TestContext, otherWorkers: number) {
  const cluster = await startTestCluster(t);
  const { store } = cluster;
  const { identity, executor, directory, agent: first } = await joinHost(t, cluster);
  await first.close({ stopTasks: false });
  await cluster.server.close();
  store.update((transaction) => {
    for (let index = 0; index < otherWorkers; index++)
      transaction.create('node', create(NodeSchema, { id: `w${index}` }));
    transaction.create('node', create(NodeSchema, { id: 'follower', managerStatus: { addr: '127.0.0.1:1' } }));
  });
  const server = await startManagerServer({
    ...cluster,
    listen: { host: '127.0.0.1', port: 0 },
    logger: silentLogger(),
  });
  const proxy = await startProxy(t, `127.0.0.1:${server.port}`);
  store.update((transaction) => {
    const leader = transaction.get('node', cluster.identity.nodeId);
    assert.ok(leader?.managerStatus);
    transaction.update('node', { ...leader, managerStatus: { ...leader.managerStatus, addr: proxy.address } });
  });
  const agent = await startAgent(t, identity, executor, join(directory, 'anew'), [proxy.address]);
  // The node opens a second session when it learns of the follower.
  await eventually('the second session', () => proxy.connections() === 2 && agent.status().connected);
  const errors: string[] = [];
  agent.onChange(({ connected, lastError }) => connected || errors.push(lastError));
  proxy.freeze(1);
  return { errors, [Symbol.asyncDispose]: () => server.close() };
}

test('a node gives up a silent leader', async (t) => {
  await using node = await silenceNewLeader(t, 0);
  await eventually('the end of the session', () => node.errors.length > 0);
  assert.match(node.errors[0] ?? '', /code = Unavailable desc = PING timed out/);
});

test('a node keeps its session with an overloaded leader that is silent for longer than a call may take', async (t) => {
  await using node = await silenceNewLeader(t, 100);
  // The next heartbeat is due within 5.5 s.
  await sleep(11_000);
  assert.deepEqual(node.errors, []);
});
