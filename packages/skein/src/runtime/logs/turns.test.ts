import assert from 'node:assert/strict';
import { PassThrough, Readable } from 'node:stream';
import { type TestContext, test } from 'node:test';
import { setImmediate as immediate, setTimeout as sleep } from 'node:timers/promises';
import { eventually } from '../../base/testing.ts';
import { Turns, type Worker } from './turns.ts';

/** Time passes only by work and by rests, so a busy machine cannot lengthen a turn. */
const fakeClock = (t: TestContext): { nowMs: number } => {
  const clock = { nowMs: 0 };
  t.mock.method(performance, 'now', () => clock.nowMs);
  t.mock.method(globalThis, 'setTimeout', (wake: () => void, restMs: number) => {
    clock.nowMs += restMs;
    setImmediate(wake);
  });
  return clock;
};

test('busy workers share the event loop fairly and leave half of it free', async (t) => {
  const clock = fakeClock(t);
  const turns = new Turns();
  const work = async (turnMs: number): Promise<number> => {
    const worker: Worker = { usedMs: 0 };
    let workedMs = 0;
    for (;;) {
      await turns.next(worker);
      if (clock.nowMs >= 600) return workedMs;
      clock.nowMs += turnMs;
      workedMs += turnMs;
    }
  };
  const worked = await Promise.all([work(2), work(2), work(8)]);
  const seen = `${worked} of ${clock.nowMs} ms`;
  assert.equal(2 * worked.reduce((sum, each) => sum + each, 0), clock.nowMs, seen);
  assert.ok(Math.max(...worked) - Math.min(...worked) <= 8, seen);
});

test('an occasional worker does not wait behind a hundred busy ones', async (t) => {
  const clock = fakeClock(t);
  const turns = new Turns();
  let floodTurns = 0;
  let stopped = false;
  const flood = async (): Promise<void> => {
    const worker: Worker = { usedMs: 0 };
    while (!stopped) {
      await turns.next(worker);
      floodTurns += 1;
      clock.nowMs += 0.2;
    }
  };
  const floods = Array.from({ length: 100 }, flood);
  const quiet: Worker = { usedMs: 0 };
  const before: number[] = [];
  for (let round = 0; round < 20; round++) {
    while (floodTurns < 300 + 50 * round) await immediate();
    const start = floodTurns;
    await turns.next(quiet);
    before.push(floodTurns - start);
    clock.nowMs += 0.05;
  }
  stopped = true;
  await Promise.all(floods);
  assert.deepEqual(before, Array(20).fill(0));
});

test('a paced stream has all data, and does not block its source after it is destroyed', async () => {
  const turns = new Turns();
  const chunks = Array.from({ length: 50 }, (_, number) => Buffer.from(`${number}\n`));
  let text = '';
  for await (const chunk of turns.pace(Readable.from(chunks))) text += chunk;
  assert.equal(text, chunks.join(''));
  const closed = new PassThrough();
  const cut = turns.pace(closed).on('error', () => undefined);
  closed.destroy();
  await eventually('the reader of a source that was closed early does not wait', () => cut.destroyed);
  const source = new PassThrough();
  const paced = turns.pace(source).resume();
  await sleep(10);
  paced.destroy();
  source.end(Buffer.alloc(1_000_000));
  await eventually('the source is read to its end', () => source.readableEnded);
});
