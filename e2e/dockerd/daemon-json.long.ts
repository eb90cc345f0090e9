/** Small changes of a valid daemon.json get the verdict of `dockerd --validate`, version 28. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { errorText } from '../../packages/skein/src/base/index.ts';
import { readSettings } from '../../packages/skein/src/daemon/configuration/index.ts';
import { checkSettings } from '../../packages/skein/src/daemon/translate.ts';
import { unpackedUnstable } from '../support/dockerd.ts';
import { changedMembers } from '../support/mistakes.ts';

const valid = {
  bip: '172.26.0.1/16',
  'cgroup-parent': '/a',
  'data-root': '/a',
  debug: true,
  'default-address-pools': [{ base: '10.10.0.0/16', size: 24 }],
  'default-cgroupns-mode': 'host',
  'default-ipc-mode': 'shareable',
  'default-runtime': 'runc',
  'default-shm-size': '64m',
  'default-ulimits': { nofile: { Name: 'nofile', Soft: 1, Hard: 2 } },
  dns: ['192.0.2.1'],
  'dns-opts': ['ndots:2'],
  'dns-search': ['example.org'],
  'exec-opts': ['native.cgroupdriver=cgroupfs'],
  features: { buildkit: true },
  group: 'docker',
  hosts: ['unix:///run/a.sock'],
  init: true,
  'insecure-registries': ['example.org:5000'],
  labels: ['a=b'],
  'live-restore': true,
  'log-driver': 'json-file',
  'log-level': 'warn',
  'log-opts': { 'max-size': '1m' },
  'max-concurrent-downloads': 3,
  'max-download-attempts': 3,
  'metrics-addr': '127.0.0.1:9323',
  mtu: 1400,
  'no-new-privileges': true,
  'node-generic-resources': ['gpu=1'],
  proxies: { 'http-proxy': 'http://example.org:3128', 'no-proxy': 'example.org' },
  'registry-mirrors': ['https://example.org'],
  runtimes: { other: { path: '/bin/true' } },
  'shutdown-timeout': 9,
  'storage-driver': 'overlay2',
};

/** Their meaning is clear, and a daemon that has started with them must start after an upgrade, too. */
const tolerated = /^{"labels":\["x"|"size":"24"|^{"default-shm-size":(null|"")|"gpu=1","gpu=1"/;

const flags = { changed: () => false, text: () => '', list: () => [], on: () => false };

/** Go cannot tell these from a missing key. Generated files have them. */
const isEmpty = (value: unknown): boolean => ['null', '""', '[]', '{}'].includes(JSON.stringify(value));

test('Skein refuses what dockerd refuses, and reads empty values as dockerd does', () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-daemon-json-'));
  const configFile = join(directory.path, 'daemon.json');
  const files = Object.entries(valid).flatMap(([key, value]) => [
    { [key]: value },
    ...changedMembers({ [key]: value }),
  ]);
  const differences = files.flatMap((file) => {
    const text = JSON.stringify(file);
    writeFileSync(configFile, text);
    const theirs = spawnSync(`${unpackedUnstable}/sbin/dockerd`, ['--validate', '--config-file', configFile]);
    assert.ifError(theirs.error);
    try {
      checkSettings(readSettings({ configFile, flags }));
      return theirs.status === 0 || tolerated.test(text)
        ? []
        : `${text} is accepted, but dockerd says: ${theirs.stderr}`;
    } catch (error) {
      const [key = '', value] = Object.entries(file)[0] ?? [];
      // dockerd finds many mistakes only when it starts, or when a container does.
      const mayRefuse = theirs.status !== 0 || !(isEmpty(value) || value === Reflect.get(valid, key));
      const namesIt = [key, ...(JSON.stringify(value ?? '').match(/[\w-]+/g) ?? [])].some((word) =>
        errorText(error).includes(word),
      );
      return mayRefuse && namesIt ? [] : `${text}: ${errorText(error)}`;
    }
  });
  assert.deepEqual(differences, []);
});
