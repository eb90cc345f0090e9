/** A swarm of the preview is upgraded. Each host takes another way, and the long form has two more hosts. */

import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readFileSync, renameSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { busyboxArchive, tarOf } from '../../packages/skein/src/runtime/container/testing/image.ts';
import { digestOf } from '../../packages/skein/src/runtime/registry/manifest.ts';
import { Cluster, eventually } from '../support/cluster.ts';
import { assertHealthy } from '../support/health.ts';
import { killHost } from '../support/kill-host.ts';
import { assertStoryPlays, changeVersion, commandOf, patienceMs, shell } from '../support/upgrade.ts';
import {
  assertKeepsData,
  assertServes,
  assertServiceUpdates,
  openConnections,
  runningState,
  startWorkload,
} from '../support/upgrade-workload.ts';

const otherModes = `
for mode in bridge none container:bridged; do
  docker run -d --name "on-\${mode%:*}" --network $mode ubuntu sleep infinity
done
docker network connect net on-bridge`;

/** After `killHost`, removes what would not survive a reboot. */
const loseKernelState = `
awk '$2 ~ "^/run/skein/" { print $2 }' /proc/mounts | sort -r | xargs umount --lazy
rm -rf /run/skein /run/containerd
for bridge in $(ip -br link show type bridge | cut -d ' ' -f 1); do ip link delete $bridge; done
nft flush ruleset
ip link set eth0 up`;

/** @returns the image `old` for `docker load`. Its second layer removes one file and changes another. */
async function layeredImage(): Promise<Buffer> {
  const bottom = await busyboxArchive({ 'tmp/removed': 'removed', 'tmp/changed': 'old' });
  const top = await tarOf({ 'tmp/.wh.removed': '', 'tmp/changed': 'new' });
  const rootfs = { type: 'layers', diff_ids: [digestOf(bottom), digestOf(top)] };
  const config = JSON.stringify({
    os: 'linux',
    architecture: process.arch.replace('x64', 'amd64'),
    config: {},
    rootfs,
  });
  const manifest = [{ Config: 'config', RepoTags: ['old:latest'], Layers: ['bottom', 'top'] }];
  return await tarOf({ bottom, top, config, 'manifest.json': JSON.stringify(manifest) });
}

test('a swarm of the preview is upgraded', async (context) => {
  await using cluster = await Cluster.start('upgrade-first', 4, {
    skein: commandOf('preview'),
    managers: 1,
  });
  const dataOf = (host: string): string => cluster.lab.host(host).paths.data;
  await startWorkload(cluster);
  shell(cluster, 'node1', otherModes);
  writeFileSync(join(cluster.lab.host('node1').paths.run, 'layers.tar'), await layeredImage());
  shell(cluster, 'node1', 'docker load -i /run/layers.tar');
  const assertConnected = await openConnections(cluster);

  async function assertUndisturbed(host: string, change: () => Promise<void>): Promise<void> {
    const before = runningState(cluster, host);
    await change();
    await assertServes(cluster, host);
    await assertConnected();
    assert.equal(runningState(cluster, host), before);
    assertKeepsData(cluster, host);
  }

  async function assertRefusesDowngrade(host: string): Promise<void> {
    await cluster.lab.stopDaemon(host, 'SIGTERM');
    const state = `nft --stateless list ruleset; ip -br link; ls /run/skein/netns
      find ${dataOf(host)} -name containerd -prune -o -type f -exec sha256sum {} + | sort`;
    const before = shell(cluster, host, state);
    await assert.rejects(changeVersion(cluster, host, 'preview'), /Install the newer version again/);
    assert.equal(shell(cluster, host, state), before);
  }

  await context.test('the manager keeps its containers connected, and a backup without readable secrets', async () => {
    const record = `local/containers/${shell(cluster, 'node1', "docker inspect -f '{{.Id}}' bridged")}.json`;
    const original = readFileSync(join(dataOf('node1'), record), 'utf8');
    const readable = (): string => cluster.run('node1', ['grep', '-rl', 'a-secret-text', dataOf('node1')]).stdout;
    assert.match(readable(), /store\.db/);
    await assertUndisturbed('node1', () => changeVersion(cluster, 'node1', 'current'));
    assert.equal(readFileSync(join(dataOf('node1'), 'migration-backups/format-1', record), 'utf8'), original);
    assert.ok(readFileSync(join(dataOf('node1'), 'swarm/manager/store.db.backup')).length > 0);
    assert.equal(readable(), '');
    assert.match(shell(cluster, 'node1', 'docker run --rm --network container:on-container ubuntu ip link'), /eth0/);
  });

  await context.test('a worker waits for a missing record, and completes an interrupted migration', async () => {
    const id = shell(cluster, 'node2', "docker inspect -f '{{.Id}}' attached");
    const obstacle = join(dataOf('node2'), `sandbox/${id}.json.new`);
    await assertUndisturbed('node2', async () => {
      await cluster.lab.stopDaemon('node2', 'SIGKILL');
      const record = join(dataOf('node2'), `network/sandboxes/${id}.json`);
      renameSync(record, `${record}.away`);
      await assert.rejects(changeVersion(cluster, 'node2', 'current'), new RegExp(`${record} is missing`));
      renameSync(`${record}.away`, record);
      mkdirSync(obstacle, { recursive: true });
      await assert.rejects(changeVersion(cluster, 'node2', 'current'), /EISDIR/);
      rmdirSync(obstacle);
      await assertRefusesDowngrade('node2');
      await changeVersion(cluster, 'node2', 'current');
    });
  });

  await context.test('the preview refuses the data of the upgraded manager before it changes anything', async () => {
    await assertRefusesDowngrade('node1');
    await changeVersion(cluster, 'node1', 'current');
    await assertConnected();
  });

  await context.test('a host is upgraded after a power loss', async () => {
    killHost(cluster, 'node3');
    shell(cluster, 'node3', loseKernelState);
    await changeVersion(cluster, 'node3', 'current');
    await assertServes(cluster, 'node3');
    assertKeepsData(cluster, 'node3');
  });

  await context.test('containers that 0.1.0 has cut off are connected again', async () => {
    await changeVersion(cluster, 'node4', '0.1.0');
    assert.doesNotMatch(shell(cluster, 'node4', 'docker network ls'), /user/);
    const record = join(
      dataOf('node4'),
      `sandbox/${shell(cluster, 'node4', 'docker ps -q --no-trunc -f name=^echo')}.json`,
    );
    await eventually('0.1.0 connects an empty namespace for the task', () => existsSync(record), patienceMs);
    await changeVersion(cluster, 'node4', 'current');
    await assertServes(cluster, 'node4');
    assertKeepsData(cluster, 'node4');
  });

  await context.test('the doctor finds nothing, and the old service can be updated', async () => {
    await assertHealthy(cluster.lab, []);
    await assertServiceUpdates(cluster);
  });

  await context.test('an old image is saved for another host, and is the base of a build', () => {
    const other = `docker -H unix:///proc/${cluster.lab.host('node2').holder}/root/run/skein.sock`;
    shell(
      cluster,
      'node1',
      `docker save old >/run/old.tar; docker save old | cmp - /run/old.tar; ${other} load </run/old.tar`,
    );
    assert.equal(shell(cluster, 'node2', "docker run --rm old sh -c 'cat /tmp/*'"), 'new');
    shell(cluster, 'node1', "printf 'FROM old\\nENV BUILT=yes' | DOCKER_BUILDKIT=0 docker build -t built -");
    assert.equal(shell(cluster, 'node1', "docker run --rm built sh -c 'echo $BUILT $(cat /tmp/*)'"), 'yes new');
  });

  await context.test('the story plays', () => assertStoryPlays(cluster));
});
