import assert from 'node:assert/strict';
import { test } from 'node:test';
import { everyTick, towardsTick, untilTick } from './ticks.ts';

test('timers that start at different times meet, and one that fires early waits for the next tick', () => {
  const next = (periodMs: number, nowMs: number): number => nowMs + untilTick(periodMs, nowMs);
  assert.deepEqual([next(250, 1_760), next(500, 1_501), next(1_000, 1_000)], [2_000, 2_000, 2_000]);
  assert.equal(next(250, 1_999), 2_250);
});

test('repeated work moves to the ticks by shorter pauses', () => {
  const times = [1_130];
  for (let now = 1_130; times.length < 6; times.push(now)) now += towardsTick(500, now);
  assert.deepEqual(times, [1_130, 1_580, 2_030, 2_500, 3_000, 3_500]);
});

test('repeated work stays at the ticks when a timer fires early', () => {
  for (const now of [1_498, 1_499, 1_500, 1_501]) assert.equal(now + towardsTick(500, now), 2_000);
});

test('an action repeats until its own call ends it', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  let calls = 0;
  const ticks = everyTick(100, () => {
    if (++calls === 3) ticks[Symbol.dispose]();
  });
  for (let round = 0; round < 10; round++) t.mock.timers.tick(200);
  assert.equal(calls, 3);
});
