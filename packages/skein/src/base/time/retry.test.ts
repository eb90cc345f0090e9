import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Backoff, backoffMs } from './retry.ts';

test('pauses double up to the longest, however many attempts fail, and start again after a reset', () => {
  const pace = { firstMs: 100, longestMs: 500 };
  const backoff = new Backoff(pace);
  const pauses = (count: number) => Array.from({ length: count }, () => backoff.next());
  assert.deepEqual(pauses(5), [100, 200, 400, 500, 500]);
  backoff.reset();
  assert.deepEqual(pauses(2), [100, 200]);
  assert.equal(backoffMs(pace, 5_000), 500);
});
