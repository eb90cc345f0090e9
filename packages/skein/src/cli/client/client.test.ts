import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import { Client } from './client.ts';

test('an upload that is refused at once fails with the reason, and ends', { timeout: 30_000 }, async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-client-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const socketPath = join(directory, 'sock');
  const stream = new PassThrough();
  const closed = Promise.withResolvers<void>();
  const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
    if (request.url === '/_ping') return void response.end();
    request.socket.once('close', () => closed.resolve());
    // The next write comes before the client reads, and after a server would have closed the connection.
    response.once('finish', () => {
      if (request.socket.writableEnded) request.socket.destroy();
      stream.write('more');
    });
    response.writeHead(400).end('{"message":"no room"}');
  });
  await once(server.listen(socketPath), 'listening');
  t.after(() => server.close().closeAllConnections());
  stream.write('first');
  using client = new Client({ kind: 'unix', socketPath, text: `unix://${socketPath}` });
  await assert.rejects(client.text('POST', '/images/load', { stream }), /no room/);
  await closed.promise;
});
