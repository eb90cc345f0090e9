import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer as createHttpServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import { type AddressInfo, connect, createServer } from 'node:net';
import { duplexPair } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { setTimeout as sleep, setImmediate as turn } from 'node:timers/promises';
import { Channel } from '../swarm/rpc/channel.ts';
import { connectionOf, framedConnectionOf } from './relay-connection.ts';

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

const silenceMs = 30_000;

/** Begins an upload in frames, on a clock of its own. @returns its ends, and a function that lets the time pass. */
async function upload(t: TestContext) {
  t.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
  const [[near, nearSide], [far, farSide]] = [duplexPair(), duplexPair()];
  nearSide.pipe(farSide).pipe(nearSide);
  const [asking, answering] = [new Channel(near, silenceMs), new Channel(far, silenceMs)];
  for (const channel of [asking, answering]) t.after(() => channel[Symbol.dispose]());
  const server = createHttpServer();
  server.emit('connection', framedConnectionOf(answering));
  const sent = request({ method: 'PUT', createConnection: () => framedConnectionOf(asking) });
  sent.on('error', () => {}).write(Buffer.alloc(4_000_000));
  const [received, answer] = (await once(server, 'request')) as [IncomingMessage, ServerResponse];
  const pass = async (milliseconds: number): Promise<void> => {
    for (let passed = 0; passed < milliseconds; passed += 1_000) {
      await turn();
      t.mock.timers.tick(1_000);
    }
  };
  return { sent, received, answer, pass, cut: () => [nearSide.unpipe(), farSide.unpipe()] };
}

test('an upload fails on both nodes when nothing crosses their line any more', async (t) => {
  const { sent, received, pass, cut } = await upload(t);
  cut();
  await Promise.all([
    assert.rejects(once(sent, 'response'), /no sign of life for 30 s/),
    assert.rejects(buffer(received), { code: 'ECONNRESET' }),
    pass(2 * silenceMs),
  ]);
});

test('an upload outlasts a reader, a sender and an answer that each pause for minutes', async (t) => {
  const { sent, received, answer, pass } = await upload(t);
  const answered = once(sent, 'response');
  await pass(4 * silenceMs);
  const body = buffer(received);
  await pass(4 * silenceMs);
  sent.end('end');
  const { length } = await body;
  await pass(4 * silenceMs);
  answer.end(String(length));
  assert.equal(String(await buffer((await answered)[0])), '4000003');
});
