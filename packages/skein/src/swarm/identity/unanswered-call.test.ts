import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { Code, createClient } from '@connectrpc/connect';
import { createGrpcTransport } from '@connectrpc/connect-node';
import { SessionManager } from '../../base/network/session-manager.ts';
import { Managers } from '../../base/swarmkit/gen/managers_pb.js';

test('a call fails at once if the server closes it without an answer or an error', async (t) => {
  const server = createServer().on('stream', (stream) => stream.resume().once('end', () => stream.close()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const baseUrl = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const sessionManager = new SessionManager(baseUrl);
  t.after(() => {
    sessionManager.abort();
    server.close();
  });
  const client = createClient(Managers, createGrpcTransport({ baseUrl, sessionManager }));
  await assert.rejects(client.leave({}, { timeoutMs: 30_000 }), { code: Code.Unavailable });
});
