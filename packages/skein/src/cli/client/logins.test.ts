import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type RequestListener, request, type ServerResponse } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { Logins } from './logins.ts';

async function start(t: TestContext, listener: RequestListener) {
  const server = createServer({ keepAliveTimeout: 0 }, listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const dialed: Socket[] = [];
  const logins = new Logins(() => {
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
    dialed.push(socket);
    return socket;
  });
  t.after(() => {
    logins[Symbol.dispose]();
    server.close().closeAllConnections();
  });
  const send = (path: string, body?: string, signal?: AbortSignal) =>
    logins.send({ method: body === undefined ? 'GET' : 'POST', path, headers: {}, body }, signal);
  const stream = async (path: string): Promise<IncomingMessage> =>
    (await once(request({ agent: logins.agent, path }).end(), 'response'))[0];
  return { server, logins, dialed, send, stream };
}

test('eight requests share one connection before the first is answered, and each gets its own answer', async (t) => {
  const waiting: [IncomingMessage, ServerResponse][] = [];
  const { dialed, send } = await start(t, (incoming, response) => {
    if (waiting.push([incoming, response]) < 8) return;
    for (const [{ url }, each] of waiting.splice(0).reverse()) each.end(url);
  });
  const paths = Array.from({ length: 24 }, (_, index) => `/${index}`);
  const answers = await Promise.all(paths.map(async (path) => (await send(path)).text));
  assert.deepEqual(answers, paths);
  assert.equal(dialed.length, 1);
});

test('answers may be large, chunked or empty, and requests may have large bodies', async (t) => {
  const { dialed, send } = await start(t, async (incoming, response) => {
    if (incoming.url === '/unread') return void response.writeHead(403).end('no');
    const body = await text(incoming);
    if (incoming.url === '/empty') return void response.writeHead(204).end();
    if (incoming.url === '/chunked') response.write('ä\r\n');
    response.end(body);
  });
  const large = 'é'.repeat(700_000);
  const paths = ['/unread', '/whole', '/chunked', '/empty', '/whole'];
  const answers = await Promise.all(paths.map((path) => send(path, large)));
  const expected = ['403 no', '200 …', '200 ä\r\n…', '204 ', '200 …'];
  assert.deepEqual(
    answers.map(({ status, text: body }) => `${status} ${body.replace(large, '…')}`),
    expected,
  );
  assert.equal(dialed.length, 1);
});

test('streams and short requests take turns on one connection, and only an open stream needs another', async (t) => {
  const { dialed, send, stream } = await start(t, ({ url }, response) =>
    url === '/open' ? response.flushHeaders() : response.end(url),
  );
  for (let round = 0; round < 3; round++) {
    assert.equal((await send('/short')).text, '/short');
    assert.equal(await text(await stream('/stream')), '/stream');
  }
  (await stream('/open')).on('error', () => {});
  assert.equal(dialed.length, 1);
  assert.equal((await send('/beside')).text, '/beside');
  assert.equal(dialed.length, 2);
});

test('a lost connection fails what is unanswered, repeats nothing, and is replaced', async (t) => {
  const seen: string[] = [];
  const { dialed, send } = await start(t, ({ url = '', socket }, response) => {
    seen.push(url);
    if (url === '/cut') response.writeHead(200, { 'Content-Length': 9 }).write('half', () => socket.end());
    else response.end(url);
  });
  const results = await Promise.allSettled(['/first', '/cut', '/last'].map((path) => send(path, '{}')));
  assert.equal(results.map(({ status }) => status).join(), 'fulfilled,rejected,rejected');
  assert.equal((await send('/again')).text, '/again');
  assert.equal(new Set(seen).size, seen.length);
  assert.equal(dialed.length, 2);
});

test('a connection that ends while it is idle is not used again', async (t) => {
  const { server, dialed, send } = await start(t, (_incoming, response) => response.end('ok'));
  await send('/');
  server.closeAllConnections();
  await Promise.all(dialed.map((socket) => once(socket, 'close')));
  assert.equal((await send('/')).text, 'ok');
});

test('an interruption ends the waiting requests, and a header cannot begin another request', async (t) => {
  const interrupt = new AbortController();
  const { logins, send } = await start(t, () => interrupt.abort(new Error('interrupted')));
  await Promise.all(['/a', '/b'].map((path) => assert.rejects(send(path, undefined, interrupt.signal), /interrupted/)));
  const headers = { 'X-Registry-Auth': 'a\r\n\r\nGET /' };
  await assert.rejects(logins.send({ method: 'GET', path: '/', headers, body: undefined }, undefined), TypeError);
});
