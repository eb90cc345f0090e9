import assert from 'node:assert/strict';
import { existsSync, globSync, mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { test } from 'node:test';
import { setAsideIn } from './removal.ts';

test('a directory is set aside whole, although one of its files was set aside before', () => {
  using root = mkdtempDisposableSync(join(tmpdir(), 'skein-aside-'));
  const directory = join(root.path, 'swarm');
  mkdirSync(directory);
  for (const name of ['first', 'second']) writeFileSync(join(directory, name), name);
  const setAside = setAsideIn(root.path);
  setAside(join(directory, 'first'));
  setAside(directory);
  assert.equal(existsSync(directory), false);
  const kept = globSync(`${root.path}/set-aside/*/swarm/*`).sort();
  assert.deepEqual(
    kept.map((path) => `${basename(path)}: ${readFileSync(path)}`),
    ['first: first', 'second: second'],
  );
});
