import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { amended, type Run, readRun, type SectionResult } from '../results.ts';
import { checkout, documents } from './documents.ts';
import { nomadTable } from './nomad.ts';

const published = readRun(join(checkout, 'bench/results'));

const runWith = (dockerd: string, values: SectionResult['values']): Run => ({
  ...published,
  machine: { ...published.machine, dockerd },
  sections: { only: { seconds: 1, failures: [], values } },
});

test('the published pages are those of the stored run', () => {
  for (const [path, text] of Object.entries(documents(published)))
    assert.equal(readFileSync(join(checkout, path), 'utf8'), text, `${path}: run "npm run bench -- --render"`);
});

test("each page names the run's own dockerd", () => {
  const pages = documents(runWith('31.2.1', { 'cluster.replaced': { skein: [4], dockerd: [16] } }));
  for (const [path, text] of Object.entries(pages)) assert.match(text, /dockerd 31\.2(?!\.)/, path);
});

test('a section with another dockerd cannot amend a run', () => {
  assert.throws(() => amended(runWith('28.5.2', {}), runWith('29.0.0', {})), /has dockerd 28\.5\.2, not 29\.0\.0/);
  assert.doesNotThrow(() => amended(runWith('28.5.2', {}), runWith('28.5.3', {})));
});

test("Nomad's table has its own measures, and needs one of them", () => {
  const swarms = { 'start.50.overlay.running': { skein: [5], dockerd: [15] } };
  assert.equal(nomadTable(runWith('28.5.2', swarms)), 'This run has no figures of Nomad.');
  const table = nomadTable(runWith('28.5.2', { ...swarms, 'start.50.bridge.running': { nomad: [10] } }));
  assert.ok(table.includes('| 50 tasks running | s ↓ | 5 | 15 | 10 | 0.50 (once) |'), table);
});
