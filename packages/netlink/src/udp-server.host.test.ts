import assert from 'node:assert/strict';
import { on } from 'node:events';
import { after, test } from 'node:test';
import { udpClientIn } from './sockets.ts';
import { TestNamespaces } from './testing.ts';
import { UdpServer } from './udp-server.ts';

const namespaces = new TestNamespaces('udp-server');
after(() => namespaces[Symbol.dispose]());
const [left, right] = namespaces.pair('left', 'right');
const place = { address: '10.99.0.2', port: 0 };

/** Answers of every kind, so that the slots of requests and answers differ. */
function answer(request: Buffer) {
  const number = Number(String(request).split(' ')[1]);
  if (number % 7 === 1) return undefined;
  if (number % 7 === 2) throw new Error('refused');
  if (number % 7 === 3) return Promise.resolve().then(() => request);
  return Buffer.concat([request, Buffer.alloc(number % 7 === 4 ? 2000 : 0, ' ')]);
}

test('in a burst, each client gets the answers to its own requests, once', async () => {
  const errors: unknown[] = [];
  using server = await UdpServer.listen(right, place, { answer, onError: (error) => errors.push(error) });
  const clients = await Promise.all([0, 1, 2].map(() => udpClientIn(left, { ...place, port: server.port })));
  const numbers = Array.from({ length: 35 }, (_, number) => number);
  const answered = numbers.filter((number) => ![1, 2].includes(number % 7));
  const received = clients.map(async (client, name) => {
    const got: string[] = [];
    for await (const [data] of on(client, 'message', { signal: AbortSignal.timeout(30_000) }))
      if (got.push(`${String(data).trim()} ${data.length > 2000}`) === answered.length) break;
    client.close();
    assert.deepEqual(got.sort(), answered.map((number) => `${name} ${number} ${number % 7 === 4}`).sort());
  });
  for (const number of numbers) for (const [name, client] of clients.entries()) client.send(`${name} ${number}`);
  await Promise.all(received);
  assert.deepEqual(errors.map(String), Array(15).fill('Error: refused'));
});

test('a server that is closed during a burst sends nothing more, and fails nowhere', async () => {
  const closed = Promise.withResolvers<void>();
  const errors: unknown[] = [];
  const closeAtThird = (request: Buffer) => {
    if (String(request) === '3') {
      server[Symbol.dispose]();
      setImmediate(closed.resolve);
    }
    return request;
  };
  const server = await UdpServer.listen(right, place, { answer: closeAtThird, onError: (error) => errors.push(error) });
  const client = await udpClientIn(left, { ...place, port: server.port });
  const got: string[] = [];
  client.on('message', (data) => got.push(String(data)));
  for (const number of [1, 2, 3, 4]) client.send(String(number));
  await closed.promise;
  await new Promise(setImmediate);
  client.close();
  assert.deepEqual([errors, got.filter((text) => text > '2')], [[], []]);
});

test('beginBurst answers the requests that wait behind the first', async () => {
  const handlers = { answer: () => Buffer.from('alone'), beginBurst: () => () => Buffer.from('behind') };
  using server = await UdpServer.listen(right, place, { ...handlers, onError: assert.ifError });
  await using client = await udpClientIn(left, { ...place, port: server.port });
  for (const request of 'abc') client.send(request);
  const got: string[] = [];
  for await (const [data] of on(client, 'message', { signal: AbortSignal.timeout(30_000) }))
    if (got.push(String(data)) === 3) break;
  assert.deepEqual(got.sort(), ['alone', 'behind', 'behind']);
});
