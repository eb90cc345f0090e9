/** Swarms of earlier releases and of dockerd get the behaviour of a new one. Nodes before the last release are refused. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, eventually } from '../support/cluster.ts';
import { dockerdSocket } from '../support/dockerd.ts';
import { MigratingSwarm } from '../support/migration.ts';
import { releaseBinary } from '../support/releases.ts';
import { assertNoFailure, summary, underLoad } from '../support/under-load.ts';
import { changeVersion, commandOf, patienceMs, type Version } from '../support/upgrade.ts';
import { answersOf, answersOfNewSwarm, createNotes, deployShop, script, untilRunning } from './answers.ts';

const address = ({ lab }: Cluster, host: string): string =>
  lab.hosts().find(({ name }) => name === host)?.address ?? '';

async function change(cluster: Cluster, host: string, version: Version): Promise<void> {
  await changeVersion(cluster, host, version);
  const versionOf = `docker node inspect -f '{{.Description.Engine.EngineVersion}}' ${host}`;
  const wanted = (await script(cluster, host, 'skein --version', commandOf(version).join(' '))).split(' ').at(-1);
  const isBack = async () =>
    (await script(cluster, 'node1', versionOf)) === wanted &&
    /^(Ready (Leader|Reachable)?\s*)+$/.test(
      `${await script(cluster, 'node1', "docker node ls --format '{{.Status}} {{.ManagerStatus}}'")} `,
    );
  await eventually(`${host} is back`, isBack, patienceMs, 500);
}

const talker = `docker run -d --name talker --stop-signal KILL ubuntu sh -c 'seq 50000; exec sleep 9999'`;
const assertLogStaysWhole = async (cluster: Cluster): Promise<void> =>
  assert.equal(
    await script(
      cluster,
      'node2',
      "docker inspect -f '{{json .HostConfig.LogConfig.Config}}' talker; docker logs talker | head -50000 | wc -l",
    ),
    '{}\n50000',
  );

test('a swarm that began with 0.3.0 and went through 0.5.0 answers as a new one', async (context) => {
  const fresh = await answersOfNewSwarm('upgrade-defaults-new', 'skein stack deploy');
  context.diagnostic(JSON.stringify(fresh));
  await using cluster = await Cluster.start('upgrade-defaults', 3, { skein: commandOf('0.3.0'), managers: 3 });
  const hosts = ['node3', 'node2', 'node1'];
  const web =
    'docker service create -d --no-resolve-image --name web --mode global --stop-signal KILL -p 8080:80 ubuntu httpd -f -h /etc';
  const deploy = deployShop('skein stack deploy --compose');
  await script(cluster, 'node1', `${deploy}; ${createNotes}; ${web}`, releaseBinary('0.3.0'));
  await untilRunning(cluster, 'shop_db', 'notes', 'web');
  for (const host of hosts) await change(cluster, host, '0.5.0');
  assert.match(await script(cluster, 'node1', 'skein info', releaseBinary('0.5.0')), /volumes: follow\n/);
  const containers = () => Promise.all(hosts.map((host) => script(cluster, host, 'docker ps -q --no-trunc')));
  const before = await containers();

  await context.test('the upgrade fails no request, and stops no task', async () => {
    const sources = hosts.map((host) => ({
      name: host,
      host: 'outside',
      url: `http://${address(cluster, host)}:8080/hostname`,
    }));
    const reports = await underLoad(cluster, sources, 30, async () => {
      for (const host of hosts) {
        await change(cluster, host, 'current');
        for (const asked of hosts) await script(cluster, asked, `echo text | docker config create ${host}-${asked} -`);
      }
    });
    context.diagnostic(summary(reports));
    assertNoFailure(reports);
    assert.deepEqual(await containers(), before);
  });
  await context.test('it answers as a new one, and keeps remote-containers', async () => {
    assert.deepEqual(await answersOf(cluster), fresh);
    assert.match(await script(cluster, 'node1', 'skein info'), /remote-containers: off/);
  });
  await context.test('the commands of both releases deploy the stack again without a restart', async () => {
    await script(cluster, 'node1', `${deploy}; skein service rebalance; skein info`, releaseBinary('0.5.0'));
    assert.match(await script(cluster, 'node1', deployShop('skein stack deploy')), /Service shop_db is up to date/);
    assert.deepEqual(await containers(), before);
  });
});

test('a swarm that came from dockerd answers as a new one', async (context) => {
  const fresh = await answersOfNewSwarm('upgrade-defaults-new', 'skein stack deploy --compose=false --detach');
  await using swarm = await MigratingSwarm.start('upgrade-defaults', 2, 1, '28');
  const { cluster } = swarm;
  await cluster.importUbuntu(swarm.hosts, () => ['docker', '-H', dockerdSocket]);
  const onDockerd = (host: string, text: string) =>
    script(cluster, host, `export DOCKER_HOST=${dockerdSocket}; ${text}`);
  await onDockerd('node1', `${deployShop('docker stack deploy --detach')}; ${createNotes}`);
  await onDockerd('node2', talker);
  for (const name of ['shop_db', 'notes']) await swarm.untilRunning(name, 1);
  swarm.migrate('node2', ['--yes']);
  const output = swarm.migrate('node1', ['--yes']);
  context.diagnostic(output);
  assert.match(output, /Skein's defaults:\n.*log-rotation.*waits for the node of its data.*: notes, shop_db /s);
  await untilRunning(cluster, 'shop_db', 'notes');
  assert.deepEqual(await answersOf(cluster), fresh);
  await assertLogStaysWhole(cluster);
});

test('nodes of 0.4.0 are refused, with the way to upgrade them', async (context) => {
  await using cluster = await Cluster.start('upgrade-defaults', 3, { skein: commandOf('0.4.0'), managers: 2 });
  await script(cluster, 'node1', 'docker swarm update --dispatcher-heartbeat 2s');
  const fails = async (host: string, command: string): Promise<string> => {
    const { exitCode, stdout, stderr } = await cluster.runAsync(host, command);
    assert.equal(exitCode, 1, stdout + stderr);
    return stdout + stderr;
  };
  const refusal = (host: string) =>
    new RegExp(`${host} runs Skein 0\\.4\\.0\\S*, and this swarm needs 0\\.5\\.0 or later: install`);

  await context.test('no request goes to such a leader', async () => {
    await change(cluster, 'node2', 'current');
    const leader = await script(cluster, 'node1', "docker node ls --format '{{.Hostname}} {{.ManagerStatus}}'");
    // With two managers, either may lead after a restart.
    if (/node2 Leader/.test(leader)) await change(cluster, 'node2', 'current');
    assert.match(await fails('node2', 'docker network create -d overlay net'), refusal('the leader node1'));
  });
  await context.test('a worker gets no session, and both sides say why', async () => {
    await changeVersion(cluster, 'node1', 'current');
    const doctor = async () => (await cluster.runAsync('node1', 'skein doctor')).stdout;
    await eventually(
      'the doctor names node3',
      async () => /node3 runs Skein 0\.4\.0.*refuses it/.test(await doctor()),
      patienceMs,
      1_000,
    );
    context.diagnostic(await doctor());
    assert.match(await script(cluster, 'node3', 'docker info -f {{.Swarm.Error}}'), refusal('node3'));
  });
  await context.test('it cannot join again, until it is upgraded', async () => {
    const join = `docker swarm join --token ${await script(cluster, 'node1', 'docker swarm join-token -q worker')} ${address(cluster, 'node1')}`;
    await script(cluster, 'node3', 'docker swarm leave');
    await script(cluster, 'node1', 'docker node rm --force node3');
    context.diagnostic(await fails('node3', join));
    await change(cluster, 'node3', 'current');
  });
});
