import assert from 'node:assert/strict';
import { test } from 'node:test';
import { dependentsFirst } from './remove.ts';

const waves = (needs: Record<string, string>) =>
  dependentsFirst(
    Object.entries(needs).map(([Name, on]) => ({
      Spec: { Name, ...(on && { Labels: { 'skein.stack.depends-on': on } }) },
    })),
  ).map((wave) => wave.map(({ Spec }) => Spec?.Name).join());

test('a service stops before those that it depends on', () => {
  assert.deepEqual(waves({ a: '', b: '' }), ['a,b']);
  assert.deepEqual(waves({ api: 'db,gone', db: '', other: '', web: 'api,db' }), ['other,web', 'api', 'db']);
  assert.deepEqual(waves({ a: 'b', b: 'a', c: 'a' }), ['c', 'a,b']);
});
