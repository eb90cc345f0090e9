/** Hosts and daemons of one swarm fall silent, die, return and move. Tasks are replaced only if their host is gone. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Cluster } from '../support/cluster.ts';
import { until } from '../support/patience.ts';
import { assertNoFailure, underLoad } from '../support/under-load.ts';
import { changeAddresses } from './nodes/addresses.ts';
import { deadMount } from './nodes/dead-mount.ts';
import { flood } from './nodes/flood.ts';
import { allRun, contested, lockers, requests, startLockers } from './nodes/lockers.ts';
import { everyoneKnowsAll } from './nodes/reunion.ts';

const hosts = ['node1', 'node2', 'node3'];
/** Long enough for gossip to consider the host dead, but not for the manager. */
const blinkSeconds = 2;
/** A host that is silent for so long is gone. */
const silentMs = 6_000;

test('hosts and daemons come and go', async (t) => {
  await using cluster = await Cluster.start('lost-nodes', hosts.length, { image: false });
  const { lab } = cluster;
  const docker = (words: string): string => cluster.must('node1', `docker ${words}`).trim();
  const init = docker('swarm init --advertise-addr 172.31.1.5');
  const chains = ['input', 'output'].map(
    (hook) => `chain ${hook} { type filter hook ${hook} priority 0; th dport 7946 drop; }`,
  );
  cluster.must('node2', ['nft', `table inet closed { ${chains.join('; ')}; }`]);
  for (const host of hosts.slice(1))
    cluster.must(host, `docker swarm join --token ${/SWMTKN\S+/.exec(init)?.[0]} 172.31.1.5:2377`);
  await t.test('the doctor finds a node that has joined with port 7946 closed', async () => {
    await until('the finding', () => {
      const { exitCode, stdout } = cluster.run('node1', 'skein doctor --only members');
      assert.match(stdout, /node1 does not see node2 in the gossip/);
      return exitCode === 1;
    });
  });
  cluster.must('node2', 'nft delete table inet closed');
  await startLockers(cluster);
  docker('network create -d overlay --attachable red');
  const create = 'service create --detach --no-resolve-image --stop-grace-period 1s';
  docker(`${create} --name red --network red --mode global --publish 8080:80 ubuntu httpd -f`);
  docker(`${create} --name idle --replicas ${hosts.length} ubuntu sleep infinity`);
  const wanted = (): string[] =>
    docker('service ps --filter desired-state=running --format {{.Node}}|{{.ID}}|{{.CurrentState}} idle').split('\n');
  const running = (): string[] =>
    wanted()
      .flatMap((line) => /^.*(?=\|Running)/.exec(line) ?? [])
      .sort();
  await until('each host runs a task', () => running().length === hosts.length);
  const before = running();
  assert.ok(
    before.some((task) => task.startsWith('node2')),
    before.join(),
  );
  await everyoneKnowsAll(cluster);
  const node2 = (): string => docker('node inspect --format {{.Status.State}}:{{.Status.Message}} node2');
  const allReady = () => until('all nodes are ready', () => !/Down|Unknown/.test(docker('node ls')));
  const entrances = (...names: string[]) =>
    lab
      .hosts()
      .flatMap(({ name, address }) =>
        names.includes(name) ? { name, host: 'outside', url: `http://${address}:8080/etc/passwd` } : [],
      );

  /** Tasks with locks are being replaced during each outage. */
  const costsNoTask = (name: string, outage: () => Promise<unknown>) =>
    t.test(name, async () => {
      await outage();
      await everyoneKnowsAll(cluster);
      await allReady();
      assert.deepEqual(running(), before);
    });

  await costsNoTask(`a host that is off the network for ${blinkSeconds} s keeps its tasks`, async () => {
    requests['a forced update'](cluster, 'everywhere');
    const link = 'ip link set to-node2';
    cluster.must('underlay', ['sh', '-ec', `${link} nomaster; sleep ${blinkSeconds}; ${link} master underlay0`]);
  });

  await costsNoTask('a frozen daemon keeps its tasks', async () => {
    requests['removal and creation'](cluster, 'pinned');
    const daemon = lab.host('node2').daemon ?? assert.fail();
    process.kill(daemon, 'SIGSTOP');
    await sleep(silentMs);
    process.kill(daemon, 'SIGCONT');
  });

  await costsNoTask('a killed daemon keeps its tasks, and all find each other if they restart together', async () => {
    requests['scaling to none and back'](cluster);
    await lab.stopDaemon('node2', 'SIGKILL');
    await sleep(silentMs);
    assert.equal(node2(), 'ready:');
    await Promise.all(hosts.map((host) => lab.stopDaemon(host, 'SIGKILL')));
    await Promise.all(hosts.map((host) => lab.startDaemon(host)));
  });

  await costsNoTask('without a manager, a restarted daemon stops sending requests to a host that dies', async () => {
    await Promise.all(['node1', 'node2'].map((host) => lab.stopDaemon(host, 'SIGKILL')));
    await lab.startDaemon('node2');
    const client = cluster.must('node2', 'docker ps --quiet --filter name=^red').trim();
    const asks = 'for i in $(seq 30); do timeout 2 wget -qO/dev/null http://red/etc/passwd || exit; done';
    cluster.setReachable(['node3'], false);
    try {
      await until(
        'the virtual IP leads to living tasks',
        () => cluster.run('node2', ['docker', 'exec', client, 'sh', '-c', asks]).exitCode === 0,
      );
      assertNoFailure(await underLoad(cluster, entrances('node2'), 10, async () => undefined));
    } finally {
      cluster.setReachable(['node3'], true);
      await lab.startDaemon('node1');
    }
  });

  await t.test("a dead host's tasks are replaced before its heartbeats are missed, and get no requests", async () => {
    requests['a forced update'](cluster, 'pinned');
    cluster.setReachable(['node2'], false);
    try {
      await until('its task is given up', () => !wanted().some((task) => task.startsWith('node2')));
      assert.equal(node2(), 'down:host does not answer');
      await until('all tasks run elsewhere', () => running().length === hosts.length);
      await everyoneKnowsAll(cluster, ['node1', 'node3']);
      assertNoFailure(await underLoad(cluster, entrances('node1', 'node3'), 10, async () => undefined));
    } finally {
      cluster.setReachable(['node2'], true);
    }
    await allReady();
    await until('its old task is gone', () => cluster.must('node2', 'docker ps --quiet --filter name=^idle') === '');
  });

  await t.test('no two tasks have wanted the same lock, and every service has recovered', async () => {
    await allRun(cluster);
    assert.equal(contested(cluster), '');
    docker(`service rm ${lockers.join(' ')}`);
  });

  await t.test('draining a node loses no request', async () => {
    await everyoneKnowsAll(cluster);
    const drain = async (): Promise<void> => {
      docker('node update --availability drain node3');
      await until('node3 runs nothing', () => cluster.must('node3', 'docker ps --quiet') === '');
      await until('its tasks run elsewhere', () => running().length === hosts.length);
    };
    assertNoFailure(await underLoad(cluster, entrances(...hosts), 5, drain));
  });

  cluster.must('node3', 'docker swarm leave');
  docker('node rm --force node3');

  await t.test('while containers flood their logs, the API answers, names resolve, and no task moves', async () => {
    await flood(cluster, { cpus: 0.1, isOver: (rounds) => rounds === 3 });
  });

  await t.test('while a mount hangs, its tasks say so, and the node starts others', () => deadMount(cluster));

  docker('service rm idle');
  await changeAddresses(t, cluster);
});
