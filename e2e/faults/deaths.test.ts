/**
 * A dead host's tasks run elsewhere within seconds. A silent daemon and a short outage cost no task.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Cluster, eventually } from '../support/cluster.ts';

const hosts = ['node1', 'node2', 'node3', 'node4'] as const;
/** Shorter than the silence that makes a host dead: 1.4 s for gossip, then 1.5 s for the manager. */
const blinkMs = 2_000;
/** Long enough for gossip to consider the daemon dead, shorter than three heartbeats. */
const silentMs = 6_000;
/** The goal for a dead host's tasks is 6 s. On a busy machine, this only has to be faster than heartbeats. */
const replacedMs = 12_000;

test('short outages of hosts and daemons cost no task, and dead hosts are replaced', {
  timeout: 240_000,
}, async (context) => {
  await using cluster = await Cluster.start('deaths', hosts.length, { managers: 1 });
  const docker = (words: string) => cluster.must('node1', `docker ${words}`).trim();
  docker('service create --detach --quiet --no-resolve-image --name web --replicas 8 ubuntu sleep 10000');
  const tasks = () =>
    docker('service ps --filter desired-state=running --format {{.ID}}|{{.Node}}|{{.CurrentState}} web');
  const running = () =>
    tasks()
      .split('\n')
      .filter((line) => line.includes('|Running'));
  await eventually('eight tasks run', () => running().length === 8 || undefined);
  const ids = () =>
    running()
      .map((line) => line.split('|')[0])
      .sort();
  const lost = () => cluster.must('node1', 'docker node ls').includes('Down');
  const before = ids();
  const untouched = async (why: string) => {
    await sleep(3_000);
    assert.deepEqual(ids(), before, why);
    await eventually('all nodes are ready', () => !/Down|Unknown/.test(docker('node ls')) || undefined);
  };

  await context.test(`a host that is off the network for ${blinkMs} ms keeps its tasks`, async () => {
    cluster.setReachable(['node4'], false);
    await sleep(blinkMs);
    cluster.setReachable(['node4'], true);
    await untouched('after the host was away');
  });

  await context.test(`a daemon that is frozen for ${silentMs} ms keeps its tasks`, async () => {
    const { daemon } = cluster.lab.host('node3');
    assert.ok(daemon !== undefined);
    process.kill(daemon, 'SIGSTOP');
    try {
      await sleep(silentMs);
      assert.equal(lost(), false);
    } finally {
      process.kill(daemon, 'SIGCONT');
    }
    await untouched('after the daemon stood still');
  });

  await context.test(`a daemon that is killed, and restarted after ${silentMs} ms, keeps its tasks`, async () => {
    await cluster.lab.stopDaemon('node2', 'SIGKILL');
    await sleep(silentMs);
    assert.equal(lost(), false);
    await cluster.lab.startDaemon('node2');
    await untouched('after the daemon was killed');
  });

  await context.test('the tasks of a dead host run elsewhere before its heartbeats are missed', async (step) => {
    const begin = Date.now();
    cluster.setReachable(['node4'], false);
    await eventually('the node is down', () => lost() || undefined, replacedMs);
    const downMs = Date.now() - begin;
    const elsewhere = () => running().length === 8 && !running().some((line) => line.includes('|node4|'));
    await eventually('its tasks run elsewhere', () => elsewhere() || undefined, replacedMs);
    const elapsed = Date.now() - begin;
    step.diagnostic(`down after ${downMs} ms, all tasks elsewhere after ${elapsed} ms`);
    assert.ok(elapsed < replacedMs, `${elapsed} ms`);
    cluster.setReachable(['node4'], true);
    await eventually('it is back', () => !lost() || undefined);
    await eventually(
      'and its old tasks are gone',
      () => cluster.must('node4', 'docker ps --quiet') === '' || undefined,
    );
  });
});
