import assert from 'node:assert/strict';
import { test } from 'node:test';
import { signalNumber } from './signals.ts';

test('signals have names with and without SIG, and numbers', () => {
  for (const text of ['SIGTERM', 'term', 'TERM', '15']) assert.equal(signalNumber(text), 15);
  assert.equal(signalNumber('RTMIN+3'), 37);
  for (const text of ['', 'SIGNONE', '0', 'RTMIN+99']) assert.throws(() => signalNumber(text), /invalid signal/);
  assert.throws(() => signalNumber('65'), /does not support signal 65/);
});
