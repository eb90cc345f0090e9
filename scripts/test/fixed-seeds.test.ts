import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fixedSeedsFile, fixSeed, mostFixedSeeds, readFixedSeeds } from './fixed-seeds.ts';
import { repository } from './testing.ts';

test('a file keeps the seeds that have failed last, and loses none to another file', () => {
  using here = repository({}, { [fixedSeedsFile]: 'b.ts 7\n' });
  const seeds = Array.from({ length: mostFixedSeeds }, (_, index) => 100 - index);
  for (const seed of [...seeds, 100, 5]) fixSeed(here.root, 'a.ts', seed);
  assert.deepEqual(readFixedSeeds(here.root), { 'a.ts': [...seeds.slice(2), 100, 5], 'b.ts': [7] });
});

test('no seed is lost to a file that has moved', () => {
  const root = join(import.meta.dirname, '../..');
  assert.deepEqual(
    Object.keys(readFixedSeeds(root)).filter((file) => !existsSync(join(root, file))),
    [],
  );
});
