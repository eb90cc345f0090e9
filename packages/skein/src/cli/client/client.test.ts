import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import { askReport } from './answers.ts';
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

test("the answers of Skein's own routes are checked, and may be those of a later release", async (t) => {
  using client = new Client({ kind: 'unix', socketPath: '', text: '' });
  let answer = {};
  t.mock.method(client, 'text', async () => JSON.stringify(answer));
  // Otherwise a node would be removed as if it had no data.
  await assert.rejects(client.get('/skein/nodes/a/drain'), /GET \/skein\/nodes\/a\/drain \(Moves: .*use the client/);
  await assert.rejects(client.post('/skein/volumes/moves'), /\(ID: /);
  answer = { Phase: 'later', Message: '', Moves: [], Later: 1 };
  assert.deepEqual(await client.get('/skein/nodes/a/drain/progress'), answer);
});

test('a report needs what decides the exit code, and keeps the order of its members', async (t) => {
  using client = new Client({ kind: 'unix', socketPath: '', text: '' });
  let text = '{"warnings":[],"decisions":[{"reason":"a rule"}]}';
  t.mock.method(client, 'text', async () => text);
  const check = () => askReport(client, 'GET /skein/policy/check', {});
  await assert.rejects(check(), /\(decisions\.0\.verdict: /);
  text = '{"later":1,"warnings":[],"decisions":[{"reason":"a rule","verdict":"deny"}]}';
  assert.equal(JSON.stringify(await check()), text);
});
