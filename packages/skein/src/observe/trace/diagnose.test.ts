import assert from 'node:assert/strict';
import { test } from 'node:test';
import { repeat } from './diagnose.ts';

/** @returns how often the probe is sent if the other host answers after so many. */
async function probesUntil(answerAfter: number): Promise<number> {
  const watched = Promise.withResolvers<void>();
  let probes = 0;
  const ask = async () => {
    if (++probes === answerAfter) watched.resolve();
    return [];
  };
  await repeat({ ask }, [], watched.promise, new AbortController().signal);
  return probes;
}

test('a probe is repeated three times, and then for as long as the other host watches', async () => {
  assert.deepEqual(await Promise.all([probesUntil(1), probesUntil(5)]), [3, 5]);
});
