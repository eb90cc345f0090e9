import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commandLineValues } from './command-line.ts';

test("dockerd's flags become the keys of its file", () => {
  const line =
    '-H fd:// -Htcp://0.0.0.0:2376 --tlsverify --containerd=/run/c.sock --label a=b --label=c=d -D --icc=false --mtu 1400 ' +
    '--log-opt max-size=10m --exec-opt native.cgroupdriver=systemd --oom-score-adjust -500 --shutdown-timeout 30 -g /srv/docker ' +
    '--config-file /etc/d.json --live-restore';
  assert.deepEqual(commandLineValues(line.split(' ')), {
    hosts: ['fd://', 'tcp://0.0.0.0:2376'],
    tlsverify: true,
    containerd: '/run/c.sock',
    labels: ['a=b', 'c=d'],
    debug: true,
    icc: false,
    mtu: 1400,
    'log-opts': { 'max-size': '10m' },
    'exec-opts': ['native.cgroupdriver=systemd'],
    'oom-score-adjust': '-500',
    'shutdown-timeout': 30,
    'data-root': '/srv/docker',
    'config-file': '/etc/d.json',
    'live-restore': true,
  });
});
