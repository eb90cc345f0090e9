import assert from 'node:assert/strict';
import { test } from 'node:test';
import { absent, type Gap, type OpenGaps, stillOpen } from './gaps.ts';

const gone = absent('container', 'db', 'skeind');
const down: Gap = { ...gone, state: 'down' };
const counts = (gap: Gap, open?: OpenGaps, abandoned: string[] = []): boolean =>
  stillOpen([gap], open, abandoned).length > 0;

test('the first comparison counts every gap, and later ones only what is still open', () => {
  assert.ok(counts(gone) && counts(down));
  assert.ok(counts(gone, { 'container/db': 'absent' }) && counts(down, { 'container/db': 'absent' }));
  assert.ok(counts(down, { 'container/db': 'down' }));
});

test('the user may stop or remove a container that has arrived, also one that never ran', () => {
  assert.ok(!counts(gone, {}) && !counts(down, {}));
  assert.ok(!counts(gone, { 'container/db': 'down' }));
});

test('a container that never arrived counts until the user abandons it', () => {
  assert.ok(counts({ ...gone, isRecorded: true }, {}, ['volume/db']));
  assert.ok(!counts({ ...gone, isRecorded: true }, {}, ['container/db']));
});
