/** The managers' reserve and their etcd. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { callApi } from '../../support/api.ts';
import type { Cluster } from '../../support/cluster.ts';
import { until } from '../../support/patience.ts';
import { examine, linesOf } from '../doctor/examine.ts';
import { createConfig, etcdDown, logOf, managers, quotaReached, setQuota, untilManaged } from './managers.ts';
import { dataRoot, startWithOwnDisks } from './own-disk.ts';
import { play } from './play.ts';

test('etcd shrinks by itself, and the doctor knows its failures', async (t) => {
  await using cluster = await startWithOwnDisks('failures-etcd', 3, 3);
  for (const failure of etcdDown) await play(t, cluster, failure);
  await setQuota(cluster, '8m');

  await t.test('a history that reaches the quota is dropped, and the alarm ends', async () => {
    const hasRecovered = () => managers.some((host) => logOf(cluster, host).includes('accepts changes again'));
    const addHistory = async () => {
      await createConfig(cluster, 'history');
      await callApi(cluster.lab.host('node1').paths.socket, 'DELETE', '/configs/history');
    };
    for (let number = 0; !hasRecovered(); number++) {
      assert.ok(number < 200, 'no alarm has ended');
      await addHistory();
    }
    // A manager that lags behind has not reached the quota yet. Its turn comes in a later round.
    await until('each manager has defragmented', async () => {
      if (managers.every((host) => logOf(cluster, host).includes('defragmented etcd'))) return true;
      await addHistory();
      return false;
    });
    await untilManaged(cluster);
  });

  await play(t, cluster, quotaReached);

  await t.test('a lost quorum is a failure', async () => {
    for (const host of ['node2', 'node3']) await cluster.lab.stopDaemon(host, 'SIGKILL');
    const { findings } = await examine(cluster, { Only: ['nodes'] });
    const lost = findings.find(({ subject }) => subject.includes('no quorum')) ?? assert.fail(linesOf(findings).join());
    assert.match(lost.cause ?? '', /node2 refuses connections/);
    for (const host of ['node2', 'node3']) await cluster.lab.startDaemon(host);
    await untilManaged(cluster);
  });
});

/** Fills the hosts' disks, and takes whatever gets free until disposal. */
async function fill(cluster: Cluster, hosts: readonly string[]): Promise<AsyncDisposable> {
  const stack = new AsyncDisposableStack();
  for (const host of hosts) {
    const root = dataRoot(cluster, host);
    const used = Number(cluster.must(host, `df -k --output=used ${root}`).split('\n')[1]);
    cluster.must(host, `mount -o remount,size=${used + 1024}k ${root}`);
    const writer = cluster.start(host, [
      'sh',
      '-c',
      `while :; do cat /dev/zero >>${root}/filler; sleep 0.1; done 2>/dev/null`,
    ]);
    stack.defer(async () => {
      await writer.stop();
      cluster.must(host, ['sh', '-c', `mount -o remount,size=1g ${root}; rm ${root}/filler`]);
    });
    await until(`the disk of ${host} is full`, () => /\n *0\n/.test(cluster.must(host, `df --output=avail ${root}`)));
  }
  return stack;
}

async function removeOnFullDisks(cluster: Cluster): Promise<void> {
  for (const number of [1, 2, 3, 4, 5]) assert.ok(await createConfig(cluster, `on-a-full-disk-${number}`));
  await cluster.mustAsync('node1', 'docker service rm guilty');
  await cluster.untilGone('guilty');
}

const createGuilty = (cluster: Cluster): Promise<string> =>
  cluster.mustAsync(
    'node1',
    'docker service create --name guilty --mode global --no-resolve-image --stop-grace-period 1s ubuntu sleep infinity',
  );

test('three managers keep their quorum while all disks are full', async (t) => {
  await using cluster = await startWithOwnDisks('failures-reserve', 3, 3);
  await createGuilty(cluster);
  {
    await using _full = await fill(cluster, managers);
    await t.test('a service can be removed', () => removeOnFullDisks(cluster));
    await t.test('changes go on beyond a snapshot of etcd', async () => {
      const { socket } = cluster.lab.host('node1').paths;
      const change = async (name: string): Promise<boolean> => {
        const created = await callApi(socket, 'POST', '/configs/create', { Name: name, Data: 'AA==' });
        return (await callApi(socket, 'DELETE', `/configs/${name}`)).status === 204 && created.status === 201;
      };
      const hasEnded = () => managers.every((host) => logOf(cluster, host).includes('failed to save snapshot'));
      while (!hasEnded())
        await Promise.all(['a', 'b', 'c'].map((name) => until('the managers take a change', () => change(name))));
      assert.ok(await until('a large change', () => createConfig(cluster, 'after-the-snapshot')));
    });
  }
  await untilManaged(cluster);
  for (const host of managers) assert.doesNotMatch(logOf(cluster, host), /cannot start with its data/);
});

test('a single manager can remove a service after a restart on a full disk', async () => {
  await using cluster = await startWithOwnDisks('failures-alone', 1, 1);
  await createGuilty(cluster);
  await using _full = await fill(cluster, ['node1']);
  await cluster.lab.stopDaemon('node1', 'SIGTERM');
  await cluster.lab.startDaemon('node1');
  await until('the manager runs', () => cluster.mustAsync('node1', 'docker node ls'));
  await removeOnFullDisks(cluster);
});
