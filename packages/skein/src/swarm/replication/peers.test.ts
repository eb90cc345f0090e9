import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Duplex } from 'node:stream';
import { type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { silentLogger } from '../../base/index.ts';
import { eventually } from '../../base/testing.ts';
import { peerSocket } from './etcd-client.ts';
import { Peers } from './peers.ts';
import { SocketDirectory } from './sockets.ts';

/** A connection to another manager. It takes everything, and the test sends what should arrive. */
function openRemote(): { remote: Duplex; opened: Promise<void> } {
  const opened = Promise.withResolvers<void>();
  const remote = new Duplex({
    read() {},
    write(_chunk, _encoding, done) {
      opened.resolve();
      done();
    },
  });
  return { remote, opened: opened.promise };
}

/** Peers of manager `a`, whose connections to `b` are `remotes`. Returns how the etcd of `a` opens one. */
function openPeers(t: TestContext, ...remotes: Duplex[]): () => Socket {
  const directory = mkdtempSync(join(tmpdir(), 'skein-peers-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const sockets = new SocketDirectory(directory);
  t.after(() => sockets[Symbol.dispose]());
  const peers = new Peers({
    nodeId: 'a',
    network: {
      connect: async () => remotes.shift() ?? assert.fail('one connection too many'),
      onStream: () => () => {},
    },
    sockets,
    logger: silentLogger(),
    incarnation: () => 1,
    answer: async () => null,
    onSuperseded: () => {},
  });
  t.after(() => peers[Symbol.dispose]());
  peers.setManagers(['a', 'b']);
  return () => connect(sockets.socket(peerSocket('b')));
}

test('a connection to a slow manager is closed if etcd has given up meanwhile', async (t) => {
  const { remote, opened } = openRemote();
  const etcd = openPeers(t, remote)();
  await opened;
  await new Promise<void>((resolve) => etcd.once('close', () => resolve()).destroy());
  await new Promise((resolve) => setTimeout(resolve, 50));
  remote.push('{"answer":null}\n');
  await eventually('the connection is closed', () => remote.destroyed, 2_000);
});

test('the connections of a manager that is silent for four seconds are replaced', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'] });
  // A whole number, because sums of fractions are not exact.
  let now = Math.ceil(performance.now());
  t.mock.method(performance, 'now', () => now);
  const pass = (milliseconds: number): void => {
    for (let second = 0; second < milliseconds; second += 1_000) {
      now += 1_000;
      t.mock.timers.tick(1_000);
    }
  };
  const { remote, opened } = openRemote();
  const etcd = openPeers(t, remote)();
  await opened;
  remote.push('{"answer":null}\nfirst');
  await once(etcd, 'data');
  pass(2_000);
  remote.push('second');
  await once(etcd, 'data');
  pass(3_000);
  // As etcd 3.4 sends them. They say nothing about whether it still hears anybody.
  for (const routine of ['GET /raft/probing HTTP/1.1\r\n', '1\r\n\0\r\n']) {
    remote.push(routine);
    await once(etcd, 'data');
  }
  await setImmediate();
  assert.equal(remote.destroyed, false);
  pass(1_000);
  await setImmediate();
  assert.equal(remote.destroyed, true);
  await once(etcd, 'close');
});

test("a stream of raft's messages is replaced if it falls behind after an outage, and other silent connections stay", async (t) => {
  let now = Math.ceil(performance.now());
  t.mock.method(performance, 'now', () => now);
  const requests = ['GET /raft/stream/msgapp/1', 'GET /raft/stream/message/1', 'POST /raft/snapshot', 'POST /raft'];
  const ends = requests.map(openRemote);
  const open = openPeers(t, ...ends.map(({ remote }) => remote));
  const locals: Socket[] = [];
  for (const [index, { remote, opened }] of ends.entries()) {
    const etcd = open();
    locals.push(etcd);
    await opened;
    const written = t.mock.method(remote, '_write');
    etcd.write(`${requests[index]} HTTP/1.1\r\n\r\n`);
    remote.push('{"answer":null}\n');
    await eventually('the request is passed on', () => written.mock.callCount() > 0, 2_000);
  }
  const afterMessage = async (milliseconds: number) => {
    now += milliseconds;
    ends[0]?.remote.push('message');
    await once(locals[0] ?? assert.fail(), 'data');
    return ends.slice(0, 3).map(({ remote }) => remote.destroyed);
  };
  assert.deepEqual(await afterMessage(2_500), [false, false, false], 'the manager may be overloaded');
  ends[1]?.remote.push('message');
  await once(locals[1] ?? assert.fail(), 'data');
  now += 2_000;
  ends[3]?.remote.destroy(Object.assign(new Error('no answer to probes'), { code: 'ETIMEDOUT' }));
  await setImmediate();
  assert.deepEqual(await afterMessage(400), [false, false, false]);
  assert.deepEqual(await afterMessage(100), [false, true, false]);
});
