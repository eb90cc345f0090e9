import assert from 'node:assert/strict';
import { test } from 'node:test';
import { rescueAdvice } from './rescue.ts';
import type { Rescue } from './rescue-facts.ts';

const hourMs = 3_600_000;

const rescue = (startedAt: number, ranMs: number, state: Rescue['state'] = 'kept', path = '/home/db'): Rescue => ({
  service: 'db',
  slot: 'db.1',
  container: `db.1.task${startedAt}`,
  isOfStack: false,
  empty: { source: 'data', target: '/var/lib/db' },
  places: [{ path, bytes: 50e6, hasImageFiles: false, isServer: false }],
  startedAt,
  ranMs,
  volume: `v${startedAt}`,
  state,
});

const adviceOn = (...rescues: Rescue[]) => rescueAdvice(rescues, 'node2', () => true)[0];

test('the advice leads to the first files, unless a later task has run much longer', () => {
  assert.match(`${adviceOn(rescue(2, 60_000, 'due'), rescue(1, 5_000))?.remedies}`, /source=v1,/);
  assert.match(`${adviceOn(rescue(1, 5_000), rescue(2, 900 * hourMs), rescue(3, hourMs))?.remedies}`, /source=v2,/);
});

test('no advice replaces a rescued volume that is in use, or gives one to several tasks', () => {
  assert.equal(adviceOn(rescue(1, hourMs, 'mounted')), undefined);
  const solved = adviceOn(rescue(1, hourMs, 'mounted'), rescue(2, 5_000));
  assert.equal(solved?.state, 'solved');
  const [replicated] = rescueAdvice([rescue(2, 5_000)], 'node2', () => false);
  for (const advice of [solved, replicated])
    assert.deepEqual(advice?.remedies, [
      'to get these files: skein volume export --node node2 --output v2.tar v2',
      'to give them up: skein volume rm --node node2 v2',
    ]);
});

test('the advice says which files are not kept', () => {
  assert.match(`${adviceOn(rescue(1, hourMs), rescue(2, 5_000, 'excess'))?.seen}`, /"docker cp" .* db.1.task2$/);
});

test('a path adds no field to the mount', () => {
  const advice = adviceOn(rescue(1, 0, 'due', '/a,type=bind'));
  assert.match(`${advice?.remedies}`, /'source=v1,"target=\/a,type=bind","volume-subpath=a,type=bind"' db$/);
});
