import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempDisposableSync, readdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { removeForwardSockets } from './forward-socket.ts';

test("a daemon removes the sockets of its earlier forwards, and no other daemon's", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-forward-'));
  await using servers = new AsyncDisposableStack();
  for (const name of ['a.sock', 'a.sock.forward-1', 'b.sock.forward-1'])
    await once(servers.use(createServer().listen(join(directory.path, name))), 'listening');
  writeFileSync(join(directory.path, 'a.sock.forward-notes'), '');
  removeForwardSockets(join(directory.path, 'a.sock'));
  assert.deepEqual(readdirSync(directory.path).sort(), ['a.sock', 'a.sock.forward-notes', 'b.sock.forward-1']);
});
