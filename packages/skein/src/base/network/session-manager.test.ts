import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { type ClientHttp2Session, createServer, type ServerHttp2Session, type ServerHttp2Stream } from 'node:http2';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { SessionManager } from './session-manager.ts';

test('a call goes to a new connection while the former one closes, which does not end the process', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-sessions-'));
  const socket = join(directory, 'socket');
  const sessions: ServerHttp2Session[] = [];
  const server = createServer();
  server.on('session', (session) => sessions.push(session));
  server.on('stream', (stream: ServerHttp2Stream) => stream.respond({ ':status': 200 }, { endStream: true }));
  await new Promise<void>((resolve) => server.listen(socket, resolve));
  const manager = new SessionManager('http://localhost', {}, { createConnection: () => connect(socket) });
  t.after(() => {
    manager.abort();
    server.close();
    rmSync(directory, { recursive: true });
  });
  const call = async (): Promise<ClientHttp2Session> => {
    const stream = await manager.request('POST', '/', {}, {});
    const { session } = stream;
    stream.resume().end();
    await once(stream, 'close');
    return session as ClientHttp2Session;
  };
  const former = await call();
  const closed = new Promise((resolve) => former.once('close', resolve));
  sessions[0]?.goaway();
  await once(former, 'goaway');
  assert.ok(former.destroyed);
  await call();
  await closed;
  assert.equal(sessions.length, 2);
});
