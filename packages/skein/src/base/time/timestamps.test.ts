import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { formatTime, nowNanoseconds, parseTime } from './timestamps.ts';

test('times have nanoseconds without trailing zeros, as Go prints them', () => {
  assert.equal(formatTime(1_795_477_847_866_535_383n), '2026-11-23T23:50:47.866535383Z');
  assert.equal(formatTime(1_795_477_847_500_000_000n), '2026-11-23T23:50:47.5Z');
  assert.equal(formatTime(1_795_477_847_000_000_000n), '2026-11-23T23:50:47Z');
  assert.equal(parseTime('2026-11-24T01:50:47.5+02:00'), 1_795_477_847_500_000_000n);
  for (const text of ['', 'yesterday', '2026-11-24', '2026-13-24T00:00:00Z', '2027-02-31T00:00:00Z'])
    assert.throws(() => parseTime(text), RangeError);
});

test('times can be formatted and parsed back', async () => {
  await fc.assert(
    fc.property(fc.bigInt({ min: 0n, max: 4_000_000_000_000_000_000n }), (time) => {
      assert.equal(parseTime(formatTime(time)), time);
    }),
  );
});

test('the clock counts nanoseconds, and follows the wall clock when that is set', (t) => {
  let [wallMs, counter] = [1_000_000, 7n];
  t.mock.method(Date, 'now', () => wallMs);
  t.mock.method(process.hrtime, 'bigint', () => counter);
  assert.equal(nowNanoseconds(), 1_000_000_000_000n);
  counter += 1_500_001n;
  wallMs += 1;
  assert.equal(nowNanoseconds(), 1_000_001_500_001n, "the wall clock's rounding does not take it back");
  for (wallMs of [2_000_000, 500_000]) assert.equal(nowNanoseconds(), BigInt(wallMs) * 1_000_000n);
});
