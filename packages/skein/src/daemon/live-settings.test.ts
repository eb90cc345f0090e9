import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { EventBus, silentLogger } from '../base/index.ts';
import { readSettings } from './configuration/index.ts';
import { LiveSettings } from './live-settings.ts';

test('a seccomp profile whose file disappears stays in use, also after a reload', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-settings-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const [configFile, profile] = [join(directory, 'daemon.json'), join(directory, 'seccomp.json')];
  writeFileSync(configFile, JSON.stringify({ 'seccomp-profile': profile }));
  writeFileSync(profile, '{ "defaultAction": "SCMP_ACT_ALLOW" }');
  const flags = { changed: () => false, text: () => '', list: () => [], on: () => false };
  const source = { configFile, flags };
  using live = new LiveSettings({
    source,
    settings: readSettings(source),
    events: new EventBus(),
    logger: silentLogger(),
    engine: { id: '', name: '' },
  });
  rmSync(profile);
  live.reload();
  assert.deepEqual(live.defaults.securityOptions, ['seccomp={"defaultAction":"SCMP_ACT_ALLOW"}']);
});
