import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '../../base/index.ts';
import { Register } from './register.ts';

test('a file that is not a record is named and stays', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-register-'));
  t.after(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'stranger.json'), '{"containerId":"stranger"}');
  const register = new Register(directory, silentLogger());
  assert.throws(() => register.load(), /stranger\.json is damaged/);
  assert.deepEqual(readdirSync(directory), ['stranger.json']);
});
