import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sizeOf } from './size.ts';

test('sizes have one grammar, and the option decides the base', () => {
  const sizes = {
    7: 7,
    '7b': 7,
    '.5k': 512,
    '1.5g': 1.5 * 2 ** 30,
    '10MiB': 10 * 2 ** 20,
    '2  KB': 2048,
    '1t': 2 ** 40,
  };
  for (const [text, bytes] of Object.entries(sizes)) assert.equal(sizeOf(text), bytes, text);
  assert.equal(sizeOf('10MiB', 1000), 10_000_000);
  for (const text of ['', 'ten', '-1', '1.', '1x', 'k', '1kk']) assert.equal(sizeOf(text), undefined, text);
});
