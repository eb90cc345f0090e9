import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ticks } from './load.ts';

test('a client that has stood still for a second does not send the missed requests at once', async () => {
  let now = 0;
  const sleep = async (ms: number): Promise<void> => {
    now += now === 50 ? 1000 : ms;
  };
  const times: number[] = [];
  for await (const _ of ticks(5, 50, { now: () => now, sleep })) times.push(now);
  assert.deepEqual(times, [0, 50, 1050, 1100, 1150]);
});
