import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commandLineValues } from '../daemon/configuration/index.ts';
import { mergeSettings, type SettingsSources } from './settings.ts';

function merge(sources: Partial<SettingsSources>) {
  const empty = { dockerd: {}, dockerdEnvironment: {}, skeinFile: {}, skeinFlags: {}, dropped: [] };
  const { text, findings } = mergeSettings({ ...empty, ...sources });
  return {
    file: JSON.parse(text),
    findings: findings.map(({ blocks, text }) => [blocks, /setting ([\w-]+)/.exec(text)?.[1]]),
  };
}

test("dockerd's settings and proxies move, and Skein's own values stay", () => {
  const merged = merge({
    dockerd: {
      'data-root': '/srv/docker',
      hosts: ['fd://'],
      labels: ['a=b'],
      mtu: 1400,
      init: true,
      'live-restore': true,
    },
    dockerdEnvironment: { https_proxy: 'http://proxy:3128' },
    skeinFile: { mtu: 1300, 'data-root': '/srv/skein' },
    skeinFlags: { init: true },
  });
  assert.deepEqual(merged, {
    file: { mtu: 1300, 'data-root': '/srv/skein', labels: ['a=b'], proxies: { 'https-proxy': 'http://proxy:3128' } },
    findings: [[false, 'mtu']],
  });
});

test("dockerd's choice of an image store is no difference, in its file or on its command line", () => {
  const { features } = commandLineValues(['--feature', 'containerd-snapshotter=true', '--feature=cdi']);
  for (const given of [features, { 'containerd-snapshotter': false }])
    assert.deepEqual(merge({ dockerd: { features: given } }), { file: {}, findings: [] });
  assert.deepEqual(merge({ dockerd: { features: ['cdi=false'] } }).findings, [[false, 'features']]);
});

test('a lost setting is a difference, or an obstacle if it protects containers, until the user drops it', () => {
  const dockerd = { ip: '127.0.0.1', icc: true, 'exec-opts': ['native.cgroupdriver=systemd'] };
  assert.deepEqual(merge({ dockerd }).findings, [
    [true, 'ip'],
    [false, 'exec-opts'],
  ]);
  assert.deepEqual(merge({ dockerd, dropped: ['ip'] }), { file: {}, findings: [[false, 'exec-opts']] });
});
