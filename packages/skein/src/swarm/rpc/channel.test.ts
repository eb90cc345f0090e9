import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { duplexPair } from 'node:stream';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { SkeinError } from '../../base/index.ts';
import { testSeed } from '../../base/testing.ts';
import { Channel, maximumFrameBytes } from './channel.ts';

test('frames arrive whole, however the connection cuts them', async () => {
  const random = createHash('shake256', { outputLength: 70_000 }).update(String(testSeed())).digest();
  const sent = Array.from({ length: 100 }, (_, at) => ({
    kind: 1 + (at % 254),
    payload: random.subarray(at, at + (at % 7 === 0 ? 0 : random.readUInt16BE(at))),
  }));
  const [near, tap] = duplexPair();
  const [feed, far] = duplexPair();
  let cuts = 0;
  tap.on('data', (chunk: Buffer) => {
    for (let start = 0, size = 0; start < chunk.length; start += size) {
      size = 1 + (random.readUInt16BE(cuts++ % 60_000) % (start < 8 ? 4 : 9_000));
      feed.write(chunk.subarray(start, start + size));
    }
  });
  using sender = new Channel(near);
  using receiver = new Channel(far);
  for (const { kind, payload } of sent) {
    const [frame] = await Promise.all([receiver.receive(), sender.send(kind, payload)]);
    assert.deepEqual(frame, { kind, payload });
  }
});

test('a sender waits for its reader, and a long payload comes in pieces', async () => {
  const [near, far] = duplexPair();
  using sender = new Channel(near);
  using receiver = new Channel(far);
  let isSent = false;
  const sending = sender.send(1, Buffer.alloc(4 * maximumFrameBytes)).then(() => (isSent = true));
  for (let turns = 0; turns < 10; turns++) await turn();
  assert.equal(isSent, false);
  assert.ok(near.writableLength + far.readableLength < 3 * maximumFrameBytes);
  for (let piece = 0; piece < 4; piece++) assert.equal((await receiver.expect(1)).length, maximumFrameBytes);
  await Promise.all([sending, sender.send(2), receiver.expect(2)]);
});

test('a frame beyond the limit ends the channel before it is read', async () => {
  const [near, far] = duplexPair();
  using receiver = new Channel(far);
  near.write(Buffer.from([1, 255, 255, 255, 255]));
  await assert.rejects(receiver.receive(), /a frame of more than 1048576 bytes/);
});

test("the peer's error arrives with its code", async () => {
  const [near, far] = duplexPair();
  using server = new Channel(near);
  using client = new Channel(far);
  await server.serve(() => Promise.reject(new SkeinError('NotFound', 'nothing there')));
  await assert.rejects(client.receive(), { code: 'NotFound', message: 'nothing there' });
});

test('pings keep an idle channel open, and a silent peer is given up', async (context) => {
  context.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
  const [near, far] = duplexPair();
  using _idle = new Channel(near);
  using waiting = new Channel(far);
  const failed = assert.rejects(waiting.receive(), /no sign of life for 30 s/);
  const pass = async (seconds: number): Promise<void> => {
    for (let passed = 0; passed < seconds; passed++) {
      context.mock.timers.tick(1_000);
      await turn();
    }
  };
  await pass(120);
  assert.equal(waiting.closed.aborted, false);
  near.cork();
  await pass(31);
  await failed;
});
