import assert from 'node:assert/strict';
import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { ObjectJournal } from './journal.ts';

const untouched = {
  commits: {},
  images: {},
  networks: {},
  containers: {},
  fingerprints: {},
  refusals: {},
  started: [],
};
/** In the form of release 0.2.0. */
const stored = JSON.stringify({
  there: { ...untouched, commits: { db: 'sha256:1', web: '' }, containers: { db: 'new-db', web: '' } },
  back: { ...untouched, networks: { front: 'new-front', back: '' } },
  reached: ['volumes moved', 'creating'],
});

test('an empty ID in the file is a named state in memory, and is written back as it was', () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-journal-'));
  const path = join(directory.path, 'objects.json');
  writeFileSync(path, stored);
  const journal = ObjectJournal.open(directory.path);
  const { toSkein, toDockerd } = journal.record;
  assert.deepEqual(
    ['db', 'web', 'other'].map((id) => toSkein.containers.get(id)),
    [{ state: 'done', id: 'new-db' }, { state: 'creating' }, undefined],
  );
  assert.deepEqual(toSkein.commits.get('web'), { state: 'unchanged' });
  assert.deepEqual(toDockerd.networks.get('back'), { state: 'refused' });
  journal.reach('creating');
  assert.equal(readFileSync(path, 'utf8'), stored);
  toSkein.containers.set('web', { state: 'done', id: 'new-web' });
  journal.save();
  assert.deepEqual(JSON.parse(readFileSync(path, 'utf8')).there.containers, { db: 'new-db', web: 'new-web' });
});
