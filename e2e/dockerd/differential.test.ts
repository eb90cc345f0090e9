/** The list of differences from dockerd in `differential/`. clients.test.ts measures them. Needs no lab. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { pagePath, pageText } from './differential/page.ts';
import { surprises } from './differential/part.ts';

test('docs/reference/differences.md shows the listed differences', () => {
  assert.equal(
    readFileSync(pagePath, 'utf8'),
    pageText(),
    'run: node --conditions=source e2e/dockerd/differential/page.ts',
  );
});

test('a difference that is not listed fails, and so does a listed one that is gone', () => {
  const listed = [{ subject: 'b', reason: '', skein: /^b$/ }];
  assert.deepEqual(surprises({ skein: ['a', 'b'], dockerd: ['a'] }, listed), []);
  assert.deepEqual(surprises({ skein: ['a'], dockerd: ['a', 'b'] }, listed), [
    'listed, but not seen on skein: b',
    'only dockerd: b',
  ]);
});
