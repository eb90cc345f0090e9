import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Question, Reply } from './prober.ts';
import { largestSize } from './sizes.ts';

test('the largest packet is found, however distant the target is', async () => {
  const question: Question = { kind: 'ack', address: '10.0.1.4', port: 9 };
  for (const roundTripMs of [0.1, 250]) {
    const ask = async (questions: readonly Question[], timeoutMs: number): Promise<Reply[]> =>
      questions.map(({ size = 0 }) => ({
        kind: size <= 1337 && timeoutMs > roundTripMs ? 'reset' : 'none',
        microseconds: null,
      }));
    assert.equal(await largestSize({ ask }, question, 1450, 1_000 * roundTripMs), 1337);
  }
});
