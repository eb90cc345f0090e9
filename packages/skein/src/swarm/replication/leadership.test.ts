import assert from 'node:assert/strict';
import { test } from 'node:test';
import { partOf } from '../../base/testing.ts';
import type { KeyEntry, KeyValues } from './key-values.ts';
import { Leadership, type LeadershipOptions } from './leadership.ts';

test('a read without an answer is a sign of a lost leader, until a while after it has ended', async (t) => {
  let now = 0;
  t.mock.method(performance, 'now', () => now);
  const head = Promise.withResolvers<KeyEntry | undefined>();
  const answers = [head.promise];
  const keyValues = partOf<KeyValues>({ readHead: async () => answers.shift() });
  const leadership = new Leadership(partOf<LeadershipOptions>({ keyValues }));
  const ended = new AbortController();
  const read = leadership.current(ended.signal);
  assert.equal(leadership.hasSlowReads, false);
  now = 500;
  assert.equal(leadership.hasSlowReads, true);
  ended.abort();
  await assert.rejects(read, { name: 'AbortError' });
  head.reject(new Error('leader changed'));
  await new Promise(setImmediate);
  now = 1_400;
  assert.equal(leadership.hasSlowReads, true);
  await assert.rejects(leadership.current(AbortSignal.abort()), { name: 'AbortError' });
  now = 1_600;
  assert.equal(leadership.hasSlowReads, false);
});
