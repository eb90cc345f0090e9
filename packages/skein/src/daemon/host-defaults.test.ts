import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { defaultReleases, newestDefaults } from '../base/defaults.ts';
import { silentLogger } from '../base/index.ts';
import { layoutOf } from '../base/state/index.ts';
import type { Settings } from './configuration/index.ts';
import { HostDefaults, markIfNew } from './host-defaults.ts';

function host(t: TestContext) {
  const layout = layoutOf(mkdtempSync(join(tmpdir(), 'skein-new-')));
  t.after(() => rmSync(join(layout.format, '..'), { recursive: true }));
  const start = (given: Partial<Settings> = {}) => {
    markIfNew(layout);
    writeFileSync(layout.engineId, 'id');
    const current = { 'log-driver': 'json-file', 'log-opts': {}, ...given } as Settings;
    return new HostDefaults(layout, { current }, silentLogger());
  };
  return { layout, start };
}

test('only a data root that began empty has the new defaults, and a setting ends the warning', (t) => {
  const { layout, start } = host(t);
  const seen = (given?: Partial<Settings>) => {
    const defaults = start(given);
    return [defaults.release, defaults.has('disk-cleanup'), defaults.has('log-rotation'), defaults.warnings().length];
  };
  mkdirSync(layout.volumes);
  assert.deepEqual(seen(), [newestDefaults, true, true, 0]);
  assert.deepEqual(seen({ 'disk-cleanup': false }), [newestDefaults, false, true, 0]);
  writeFileSync(layout.toolDefaults, '');
  assert.deepEqual(seen(), ['0.4.0', true, true, 0]);
  rmSync(layout.newInstallation);
  assert.deepEqual(seen(), ['migrated', false, false, 2]);
  assert.deepEqual(seen({ 'disk-cleanup': true, 'log-rotation': false }), ['migrated', true, false, 0]);
  assert.deepEqual(seen({ 'log-opts': { 'max-size': '1m' } }), ['migrated', false, false, 1]);
});

test('each release survives a restart, also a later one, and 0.4.0 would read the same values', async (t) => {
  const { layout, start } = host(t);
  for (const release of [...defaultReleases, '99.0.0']) {
    await start().adopt(release);
    const defaults = start();
    assert.deepEqual(
      [defaults.release, defaults.has('flow-cache'), defaults.has('limit-docker-socket')],
      [release, existsSync(layout.newInstallation), existsSync(layout.toolDefaults)],
    );
  }
});

test('a part that fails is reported, and the next attempt calls it again', async (t) => {
  const defaults = host(t).start();
  const apply = t.mock.fn(() => {});
  using _following = await defaults.follow(apply);
  apply.mock.mockImplementationOnce(() => assert.fail('no socket'));
  await assert.rejects(defaults.adopt('0.3.0'));
  assert.equal(await defaults.problem(), 'no socket');
  await defaults.adopt('0.3.0');
  await defaults.adopt('0.3.0');
  assert.deepEqual([await defaults.problem(), apply.mock.callCount()], ['', 3]);
});
