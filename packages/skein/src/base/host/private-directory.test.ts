import assert from 'node:assert/strict';
import { chmodSync, mkdirSync, mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { makePrivateDirectory } from '../index.ts';

test('an existing directory loses excess permissions, and keeps a stricter mode', () => {
  const parent = mkdtempSync(join(tmpdir(), 'skein-private-'));
  try {
    const cases = [undefined, 0o755, 0o2775, 0o710, 0o700, 0o500].map((before) => {
      const path = join(parent, String(before));
      if (before !== undefined) {
        mkdirSync(path);
        chmodSync(path, before);
      }
      makePrivateDirectory(path, 0o710);
      return (statSync(path).mode & 0o7777).toString(8);
    });
    assert.deepEqual(cases, ['710', '710', '2710', '710', '700', '500']);
  } finally {
    rmSync(parent, { recursive: true });
  }
});
