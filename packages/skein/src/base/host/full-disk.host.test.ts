import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { errorText } from '../errors.ts';
import { explainFullDisks } from './full-disk.ts';

test('errors of a full disk name the file system, once', (t) => {
  const place = mkdtempSync(join(tmpdir(), 'skein-full-'));
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=64k,nr_inodes=10', 'none', place]);
  t.after(() => {
    explainFullDisks([]);
    execFileSync('umount', [place]);
    rmSync(place, { recursive: true });
  });
  const directory = join(place, 'data');
  mkdirSync(directory);
  const fill = (name: string, size: number): unknown => {
    try {
      writeFileSync(join(directory, name), Buffer.alloc(size));
    } catch (error) {
      return error;
    }
    return undefined;
  };
  const failure = fill('large', 100_000);
  assert.equal(errorText(failure), 'ENOSPC: no space left on device, write');
  explainFullDisks(['/proc', directory]);
  const remedy = 'remove files there, or run "docker system prune"';
  const explained = `ENOSPC: no space left on device, write. The file system at ${place} has 0.0% of its space left: ${remedy}`;
  assert.equal(errorText(failure), explained);
  assert.equal(errorText(new Error(`cannot save: ${errorText(failure)}`)), `cannot save: ${explained}`);
  assert.equal(errorText(new Error('no such file')), 'no such file');
  writeFileSync(join(directory, 'large'), '');
  const full = Array.from({ length: 10 }, (_, index) => fill(String(index), 0)).find(Boolean);
  assert.match(errorText(full), /^ENOSPC: .* has 0\.0% of its inodes left: /);
});
