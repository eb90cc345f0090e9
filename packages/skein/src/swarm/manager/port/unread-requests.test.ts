import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type ClientHttp2Session, connect, createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { type TestContext, test } from 'node:test';
import { narrowestWindow, noteRead } from '../../../base/network/receive-window.ts';
import { connectTls, managerRole } from '../../identity/index.ts';
import type { UnreadLimits } from './limits.ts';
import { joinTestCluster, startTestCluster } from './testing/port.ts';
import { UnreadRequests } from './unread-requests.ts';

const megabyte = 1024 * 1024;

async function untilWindow(client: ClientHttp2Session, fits: (bytes: number) => boolean): Promise<void> {
  while (!fits(client.remoteSettings.initialWindowSize ?? 0)) await once(client, 'remoteSettings');
}

/** @returns a connection with a wide window. The server reads the beginning of its upload, and then stalls. */
async function stalledUpload(t: TestContext, limits: UnreadLimits): Promise<ClientHttp2Session> {
  const unread = new UnreadRequests(limits);
  const server = createServer().on('session', (session) => unread.add(session, () => session.destroy()));
  server.on('stream', (stream: ServerHttp2Stream) => {
    stream.on('error', () => {});
    noteRead(stream, megabyte);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`).on('error', () => {});
  t.after(() => [client.destroy(), server.close()]);
  const request = client.request({ ':method': 'POST' }).on('error', () => {});
  await untilWindow(client, (bytes) => bytes > narrowestWindow);
  request.write(Buffer.alloc(4 * megabyte));
  return client;
}

test('windows become narrow when stalled readers hold much', { timeout: 60_000 }, async (t) => {
  const client = await stalledUpload(t, { narrowBytes: megabyte, closeBytes: 64 * megabyte });
  await untilWindow(client, (bytes) => bytes === narrowestWindow);
  assert.equal(client.destroyed, false);
});

test('a connection is closed when it holds more than the last limit', { timeout: 60_000 }, async (t) => {
  const client = await stalledUpload(t, { narrowBytes: megabyte / 2, closeBytes: megabyte });
  await new Promise((closed) => client.once('close', closed));
  assert.equal(client.destroyed, true);
});

test("the manager's port widens the window of a node that sends much", { timeout: 60_000 }, async (t) => {
  const cluster = await startTestCluster(t);
  const { credentials } = await joinTestCluster(t, cluster);
  const security = { rootCa: credentials.rootCa, serverName: managerRole, client: credentials };
  const socket = await connectTls({ host: '127.0.0.1', port: cluster.server.port }, security, t.signal);
  const client = connect(`https://${managerRole}`, { createConnection: () => socket }).on('error', () => {});
  t.after(() => client.destroy());
  const path = '/docker.swarmkit.v1.Dispatcher/UpdateTaskStatus';
  // The beginning of a message of 3 MB.
  client
    .request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' })
    .on('error', () => {})
    .write(Buffer.concat([Buffer.of(0, 0, 0x30, 0, 0), Buffer.alloc(2 * megabyte)]));
  await untilWindow(client, (bytes) => bytes > narrowestWindow);
  assert.equal(client.destroyed, false);
});
