import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { parseWait } from './wait.ts';

test('a wait is a duration of at most ten minutes', () => {
  assert.deepEqual(['0', '0s', '500ms', '1.5s', '1m30s', '10m'].map(parseWait), [0, 0, 500, 1_500, 90_000, 600_000]);
  for (const text of ['', '30', '-1s', '11m', '1h', 'off', ' 5s']) assert.equal(parseWait(text), undefined, text);
});

test('no text makes the parser throw, or exceed the limit', async () => {
  const texts = fc.string({ unit: fc.constantFrom(...'0159.ms-h ') });
  await fc.assert(fc.property(texts, (text) => (parseWait(text) ?? 0) <= 600_000));
});
