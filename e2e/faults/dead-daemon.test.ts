/** A worker's daemon is killed, or its node cannot start, and tasks that start elsewhere still reach its containers. */

import assert from 'node:assert/strict';
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { isLong } from '../../packages/skein/src/base/testing.ts';
import { agentDirectory } from '../../packages/skein/src/swarm/node/state.ts';
import { Cluster, labDefaults } from '../support/cluster.ts';
import { until } from '../support/patience.ts';
import { watchNames, watchPing } from './keeper/observers.ts';

/** uncached.long.ts repeats this test without the flow cache, and does not wait again. */
const longOutageMs = isLong && labDefaults.cachesFlows ? 600_000 : 0;
/** Answers with the name of its node. */
const server = 'mkdir /w; echo $NODE >/w/index.html; exec busybox httpd -f -p 80 -h /w';
/** Asks its arguments in turn, and prints one line for each answer, also for an error of several lines. */
const client = `while sleep 0.2; do
  for to; do echo $to $(timeout 20 wget -qO- http://$to/ 2>&1 || echo failed); done
done`;
/** A lab's resolvers give up after a second, which a busy machine may take. A query that is lost still fails. */
const patient = '--dns-option timeout:10 --dns-option attempts:1';

test("a dead daemon's containers stay within reach", async (t) => {
  await using cluster = await Cluster.start('dead-daemon', 2, { managers: 1 });
  const { lab } = cluster;
  const docker = (words: string, ...more: string[]): string =>
    cluster.must('node1', ['docker', ...words.split(' '), ...more]).trim();
  const create = (name: string, flags: string, script: string, ...more: string[]): string =>
    docker(
      `service create -d --name ${name} --no-resolve-image --stop-signal KILL -e NODE={{.Node.Hostname}} ${flags} ubuntu`,
      ...['sh', '-c', script, name, ...more],
    );
  const on = (node: string): string => `--constraint node.hostname==${node}`;
  const container = (node: string, service: string): Promise<string> =>
    until(
      `${service} runs on ${node}`,
      () => cluster.must(node, ['docker', 'ps', '-q', '-f', `name=^${service}\\.`]).trim() || undefined,
    );
  const onNode2 = async (service: string, format: string): Promise<string> =>
    cluster.must('node2', ['docker', 'inspect', '-f', format, await container('node2', service)]).trim();
  const answers = (id: string): string[] => docker(`logs ${id}`).split('\n').filter(Boolean);
  const get = (id: string, name: string): string =>
    cluster.run('node1', `docker exec ${id} timeout 3 wget -qO- http://${name}/`).stdout.trim();

  // node1 has no container on `lonely` and `later` yet, so only node2 knows who is there.
  for (const name of ['shared', 'lonely', 'later', 'guarded']) docker(`network create -d overlay ${name}`);
  const networks = '--network shared --network lonely --network later';
  create('db', `${networks} ${on('node2')} --mount src=data,dst=/data`, server);
  create('vault', `--network guarded ${on('node2')} --label skein.policy.from=new`, server);
  create('brief', `--network shared ${on('node2')}`, server);
  docker('node update --availability pause node1');
  // Without a health check, its replacement would get requests before it listens.
  const health = '--health-cmd=wget\t-qO-\t127.0.0.1 --health-interval 1s';
  create('app', `--network shared --hostname member-{{.Node.Hostname}} ${health}`, server);
  await container('node2', 'app');
  docker('node update --availability active node1');
  create('old', `--network shared ${patient} ${on('node1')}`, client, 'db', 'app');
  const address = (service: string, network: string) =>
    onNode2(service, `{{.NetworkSettings.Networks.${network}.IPAddress}}`);
  const [db, vault] = [await address('db', 'lonely'), await address('vault', 'guarded')];
  const brief = Number(await onNode2('brief', '{{.State.Pid}}'));
  const virtualIp =
    docker('service inspect -f', '{{(index .Endpoint.VirtualIPs 0).Addr}}', 'vault').split('/')[0] ?? '';
  const old = await container('node1', 'old');
  await until('all servers answer', () => ['db', 'app', 'brief'].every((name) => get(old, name) === 'node2'));
  const warmUp = answers(old).length + 1;
  const database = await container('node2', 'db');
  const pid = docker(`inspect -f {{.State.Pid}} ${old}`);
  const assertNoLoss = await watchPing(cluster, 'node1', pid, await address('db', 'shared'));
  const assertNamesResolved = watchNames(cluster, 'node2', await onNode2('db', '{{.State.Pid}}'), { db: 1 });

  await lab.stopDaemon('node2', 'SIGKILL');
  const log = join(lab.host('node2').paths.run, 'skein/keeper/keeper.log');
  await until('the keeper gossips', () => readFileSync(log, 'utf8').includes('follows the gossip'));

  await t.test('a replacement takes over, and the replaced task keeps its own name', async () => {
    await container('node1', 'app');
    const last = (): string[] =>
      answers(old)
        .filter((line) => line.startsWith('app '))
        .slice(-10);
    await until('only the replacement gets requests', () => last().every((line) => line === 'app node1'));
    assert.equal(get(old, 'member-node2'), 'node2');
  });

  await t.test('the doctor names the stopped daemon', () => {
    const { stdout, exitCode } = cluster.run('node1', 'skein doctor --only control');
    assert.match(stdout.replace(/\s+/g, ' '), /node2 does not answer node1 .* skeind has stopped/);
    assert.equal(exitCode, 1);
  });

  await sleep(longOutageMs);
  const targets = ['db', 'tasks.db', db, 'vault', virtualIp, vault];
  let fresh = '';
  let firstAnswers = 0;

  await t.test('a new task reaches them by name, virtual IP and address, also on a guarded network', async () => {
    create('new', `--network lonely --network guarded ${patient} ${on('node1')}`, client, ...targets);
    fresh = await container('node1', 'new');
    // As with a living daemon, a host that is new on a network needs a moment to get its records.
    await until('each target answers', () => targets.every((name) => get(fresh, name) === 'node2'));
    firstAnswers = answers(fresh).length + 1;
  });

  await t.test('a guarded network denies the clients that its rules do not name', async () => {
    create('stranger', `--network guarded ${on('node1')}`, 'exec sleep 9999');
    assert.equal(get(await container('node1', 'stranger'), vault), '');
  });

  await t.test('a container that exits leaves the tasks of its service', async () => {
    process.kill(brief, 'SIGKILL');
    await until(
      'the name is gone',
      () => cluster.run('node1', `docker exec ${old} nslookup tasks.brief.`).exitCode !== 0,
    );
  });

  await t.test('no request, lookup or packet is lost, also while the next daemon adopts the containers', async () => {
    const keepersCopy = join(lab.host('node2').paths.run, 'skein/keeper/overlay');
    assert.ok(existsSync(keepersCopy));
    await lab.startDaemon('node2');
    await until('node2 is back', () => docker('node inspect -f {{.Status.State}} node2') === 'ready');
    await until("the keeper's copy of the networks is gone", () => !existsSync(keepersCopy));
    await container('node2', 'brief');
    await until('the replaced task has stopped', () => get(old, 'member-node2') === '');
    assert.equal(await container('node2', 'db'), database);
    assert.match(cluster.must('node2', `docker exec ${database} nslookup db.`), /^Address: 10\./m);
    await Promise.all([assertNoLoss(), assertNamesResolved()]);
    const all = [...answers(old).slice(warmUp), ...answers(fresh).slice(firstAnswers)];
    t.diagnostic(`${all.length} requests`);
    assert.deepEqual(
      all.filter((line) => !/^\S+ node[12]$/.test(line)),
      [],
    );
    assert.deepEqual(new Set(all.map((line) => line.split(' ')[0])), new Set(['app', ...targets]));
  });

  await t.test('a daemon whose node cannot start does the same, and the doctor tells the two apart', async () => {
    const directory = agentDirectory(join(lab.host('node2').paths.data, 'swarm'));
    const before = answers(fresh).length + 1;
    await lab.stopDaemon('node2', 'SIGKILL');
    // The daemon then lacks its saved policy rules, too.
    renameSync(directory, `${directory}.away`);
    writeFileSync(directory, '');
    await lab.startDaemon('node2');
    create('late', `--network later ${on('node1')}`, 'exec sleep 9999');
    const late = await container('node1', 'late');
    await until('the new task reaches db', () => get(late, 'db') === 'node2');
    const { stdout } = cluster.run('node1', 'skein doctor --only control');
    assert.match(stdout.replace(/\s+/g, ' '), /node2 does not answer node1 .* its swarm node fails to start/);
    rmSync(directory);
    renameSync(`${directory}.away`, directory);
    await until('node2 answers again', () => cluster.run('node1', 'skein doctor --only control').exitCode === 0);
    assert.equal(get(late, 'db'), 'node2');
    assert.equal(await container('node2', 'db'), database);
    const toDatabase = answers(fresh)
      .slice(before)
      .filter((line) => line.startsWith('db '));
    assert.deepEqual(new Set(toDatabase), new Set(['db node2']));
  });
});
