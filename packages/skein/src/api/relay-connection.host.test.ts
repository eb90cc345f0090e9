import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer as createHttpServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import { type AddressInfo, connect, createServer } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Channel } from '../swarm/rpc/channel.ts';
import { connectionOf } from './relay-connection.ts';

/** Sends a request over a channel. @returns both ends of its answer, which has begun. */
async function exchange(t: TestContext) {
  const listener = createServer().listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const asking = new Channel(connect((listener.address() as AddressInfo).port, '127.0.0.1'));
  const [socket] = await once(listener, 'connection');
  listener.close();
  const answering = new Channel(socket);
  for (const channel of [asking, answering]) t.after(() => channel[Symbol.dispose]());
  const [near, far] = await Promise.all([connectionOf(asking), connectionOf(answering)]);
  const server = createHttpServer();
  server.emit('connection', far);
  const sent = request({ createConnection: () => near }).end();
  const [, answer] = (await once(server, 'request')) as [IncomingMessage, ServerResponse];
  answer.flushHeaders();
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  return { answer, response, socket, asking, answering };
}

test('a slow reader gets the whole answer, although the other node has closed the connection', async (t) => {
  for (const pieces of [0, 1, 3, 4, 5, 6, 7, 8, 9, 12, 40]) {
    const { answer, response } = await exchange(t);
    for (let piece = 0; piece < pieces; piece++) answer.write(Buffer.alloc(20_000));
    answer.end();
    let bytes = 0;
    await sleep(10);
    for await (const chunk of response) {
      bytes += chunk.length;
      await sleep(5);
    }
    assert.equal(bytes, pieces * 20_000);
  }
});

for (const end of ['destroy', 'resetAndDestroy'])
  test(`an answer fails if its connection ends early, by ${end}`, async (t) => {
    const { answer, response, socket } = await exchange(t);
    socket[end]();
    await Promise.all([assert.rejects(buffer(response), { code: 'ECONNRESET' }), once(answer, 'close')]);
  });

for (const side of ['answer', 'response'] as const)
  test(`both channels close if the ${side} is given up while data flows`, async (t) => {
    const ends = await exchange(t);
    ends.answer.write(Buffer.alloc(16_000_000));
    await once(ends.response, 'data');
    const closed = [ends.asking, ends.answering].map((channel) => once(channel.closed, 'abort'));
    ends[side].destroy();
    ends.response.resume();
    await Promise.all(closed);
    assert.equal(ends.response.complete, false);
  });
