/** A swarm that began as 0.3.0 and ran 0.4.0 is upgraded, gets a new host, adopts the newest defaults under load, and goes back. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import type { AccessRequest } from '../../packages/skein/src/base/engine-api/index.ts';
import { callAs } from '../core/access/client.ts';
import { Cluster, eventually, skeinBinary } from '../support/cluster.ts';
import { commandsOf } from '../support/guide.ts';
import { assertNoFailure, summary, underLoad } from '../support/under-load.ts';
import { changeVersion, patienceMs, shell, type Version } from '../support/upgrade.ts';
import { openConnections, runningState, startWorkload } from '../support/upgrade-workload.ts';

const [diff = '', adopt = ''] = commandsOf('docs/operations/defaults.md#compare-and-adopt', 2);
const [goBack = ''] = commandsOf('docs/operations/defaults.md#go-back', 1);

const web = `docker service create --detach --no-resolve-image --name web --mode global --stop-signal KILL -p 8080:80 \\
  --mount type=bind,source=/run/docker.sock,target=/api ubuntu httpd -f -h /etc`;

/** Reads a host's behaviour, with requests that every release since 0.3.0 answers. */
const ofHost = `
root=$(docker info -f {{.DockerRootDir}})
docker info -f '{{.Driver}} {{.FirewallBackend.Info}}'
docker version -f {{.Server.Version}} | cut -d . -f 1
id=$(docker run -d --network none --stop-signal KILL ubuntu sleep 600)
docker inspect -f '{{json .HostConfig.LogConfig}}' $id
echo cgroup $(grep -c docker-$id /proc/$(docker inspect -f {{.State.Pid}} $id)/cgroup | sed 's/^[1-9].*/docker/')
test -e $root/image/skein/layerdb/mounts/$id && echo has a layer file
docker rm -f $id >/dev/null
for socket in /run/docker.sock /proc/$(docker inspect -f {{.State.Pid}} $(docker ps -q -f name=^web))/root/api; do
  curl -s -m 20 -o /dev/null -w '%{http_code}\\n' --unix-socket $socket http://a/skein/facts
done`;

/** Reads the swarm's behaviour, and whether a manager answers for the task on node3. */
const ofSwarm = `
curl -s -m 20 --unix-socket /run/skein.sock http://a/skein/volumes | grep -o '"Default":"[a-z]*"'
task=$(docker service ps -q -f node=node3 -f desired-state=running web)
docker top $(docker inspect -f {{.Status.ContainerStatus.ContainerID}} $task) >/dev/null 2>&1 && echo remote || echo local`;

test('an upgraded swarm adopts the newest defaults', async (context) => {
  await using cluster = await Cluster.start('upgrade-defaults', 4, { daemons: false });
  const { lab } = cluster;
  const [old, all] = [
    ['node1', 'node2'],
    ['node1', 'node2', 'node3'],
  ];
  const address = (host: string): string => lab.hosts().find(({ name }) => name === host)?.address ?? '';
  const run = (host: string, script: string) =>
    cluster.runAsync(host, ['sh', '-ec', `skein() { ${skeinBinary} "$@"; }; ${script}`]);
  const must = async (host: string, script: string): Promise<string> => {
    const { stdout, stderr, exitCode } = await run(host, script);
    assert.equal(exitCode, 0, `${host}$ ${script}\n${stdout}${stderr}`);
    return stdout;
  };
  const join = (host: string, manager: string, role: string): string =>
    shell(
      cluster,
      host,
      `docker swarm join --token ${shell(cluster, manager, `docker swarm join-token -q ${role}`)} ${address(manager)}`,
    );
  const untilServing = (manager: string, hosts: number) =>
    eventually(
      `web runs on ${hosts} hosts`,
      () => shell(cluster, manager, 'docker service ls -f name=web --format {{.Replicas}}') === `${hosts}/${hosts}`,
      patienceMs,
    );
  const change = async (host: string, version: Version): Promise<void> => {
    await changeVersion(cluster, host, version);
    const isReady = () => /^(Ready\s*)+$/.test(shell(cluster, 'node1', 'docker node ls --format {{.Status}}'));
    await eventually(`${host} is back`, isReady, patienceMs);
  };
  const values = (host: string) => must(host, "skein info -f '{{json .Defaults}}'");
  const assertAnswers = async (hosts: string[], wanted: { host: string; swarm: string }): Promise<void> => {
    for (const host of hosts) assert.equal(await must(host, ofHost), wanted.host, host);
    assert.equal(await must('node1', ofSwarm), wanted.swarm);
  };

  // A really new swarm, for comparison.
  for (const host of ['node3', 'node4']) await lab.startDaemon(host);
  await cluster.importUbuntu(['node3', 'node4']);
  shell(cluster, 'node4', `docker swarm init --advertise-addr ${address('node4')}; ${web}`);
  join('node3', 'node4', 'worker');
  await untilServing('node4', 2);
  const fresh = {
    host: await must('node4', ofHost),
    swarm: await must('node4', ofSwarm),
    values: await values('node4'),
  };
  for (const host of ['node3', 'node4']) shell(cluster, host, 'docker swarm leave --force');

  for (const host of old) await changeVersion(cluster, host, '0.3.0');
  await cluster.importUbuntu(old);
  shell(cluster, 'node1', `docker swarm init --advertise-addr ${address('node1')}; ${web}`);
  join('node2', 'node1', 'manager');
  await startWorkload(cluster, lab.hosts().slice(0, 2));
  shell(
    cluster,
    'node1',
    'docker service create -d --no-resolve-image --name db --stop-signal KILL --mount source=db,target=/db ubuntu sleep 9999',
  );
  await untilServing('node1', 2);
  for (const host of old) await change(host, '0.4.0');
  const former = { host: await must('node1', ofHost), swarm: '"Default":"follow"\nlocal\n' };
  context.diagnostic(`before:\n${former.host}new:\n${fresh.host}${fresh.swarm}`);
  assert.notEqual(former.host, fresh.host);

  await context.test('a manager of 0.4.0 prevents the adoption', async () => {
    await change('node1', 'current');
    assert.match((await run('node1', 'skein defaults adopt --force')).stderr, /upgrade all managers first: node2/);
  });
  await context.test('the upgrade changes nothing, and a new host is like the others', async () => {
    await change('node2', 'current');
    join('node3', 'node1', 'worker');
    await untilServing('node1', 3);
    await assertAnswers(all, former);
  });
  await context.test('the differences are shown, and nothing changes without consent or with a role', async () => {
    const shown = await must('node2', diff);
    context.diagnostic(shown);
    assert.match(
      shown,
      /^limit-docker-socket: off -> on, on node1, node2, node3\n.*\n {2}Caution: .*\n {2}Concerns: web$/m,
    );
    assert.match(shown, /^volumes: follow -> wait\n.*\n.*\n {2}Concerns: db$/m);
    assert.equal((await run('node1', `echo n | ${adopt}`)).exitCode, 1);
    const roles: AccessRequest[] = [
      { Name: 'monitor', Role: 'read', Logs: false },
      { Name: 'ci', Role: 'deploy', Stacks: ['shop'], Networks: [] },
    ];
    for (const role of roles)
      assert.equal((await callAs(lab.host('node1').paths.socket, role, 'POST', '/skein/defaults/newest')).status, 403);
    assert.equal(await must('node2', diff), shown);
  });

  const assertConnected = await openConnections(cluster);
  const sources = all.map((host) => ({ name: host, host: 'outside', url: `http://${address(host)}:8080/hostname` }));
  const changeUnderLoad = async (host: string, command: string): Promise<void> => {
    const before = all.map((each) => runningState(cluster, each));
    const reports = await underLoad(cluster, sources, 30, async () => {
      assert.match(await must(host, `echo y | ${command}`), /in force on all hosts/);
    });
    context.diagnostic(summary(reports));
    assertNoFailure(reports);
    await assertConnected();
    assert.deepEqual(
      all.map((each) => runningState(cluster, each)),
      before,
    );
  };

  await context.test('after the adoption, it answers as a new swarm does', async () => {
    await changeUnderLoad('node2', adopt);
    await assertAnswers(all, fresh);
    for (const host of old) assert.equal(await values(host), fresh.values);
    assert.match(readFileSync(lab.host('node2').paths.log, 'utf8'), /"POST \/skein\/defaults\/[\d.]+".*204.*audit/);
  });
  await context.test('the keeper holds the new docker.sock, and a downgrade keeps the values', async () => {
    const inode = () => shell(cluster, 'node1', 'stat -c %i /run/docker.sock');
    const before = inode();
    await change('node1', '0.4.0');
    assert.equal(inode(), before);
    await assertAnswers(['node1'], fresh);
    await change('node1', 'current');
    assert.equal(await values('node1'), fresh.values);
  });
  await context.test('the way back', async () => {
    await changeUnderLoad('node1', goBack);
    await assertAnswers(all, former);
  });
  await context.test('the flow cache goes off and on under load', async () => {
    await changeUnderLoad('node1', 'skein defaults adopt 0.2.0');
    assert.match(await must('node3', 'skein info'), /Flow Cache: off$/m);
    await change('node3', 'current');
    await changeUnderLoad('node1', goBack);
    await assertAnswers(['node3'], former);
  });
  await context.test('a host that is away is named and follows later, and settings win', async () => {
    await must('node1', 'skein swarm update --volumes follow');
    await lab.stopDaemon('node3', 'SIGTERM');
    const { exitCode, stderr } = await run('node1', 'skein defaults adopt --force');
    assert.deepEqual([exitCode, /node3 could not be asked/.test(stderr)], [1, true], stderr);
    await lab.startDaemon('node3', ['--log-rotation=false']);
    const isDone = async () =>
      /No value would change.*log-rotation stays off on node3.*volumes stays follow/s.test(await must('node1', diff));
    await eventually('node3 has followed', isDone, patienceMs);
  });
  await context.test('a host outside of a swarm has its own', async () => {
    assert.match(
      await must('node4', 'skein defaults adopt --force migrated; skein info'),
      /Defaults: migrated\n {2}disk-cleanup: off/,
    );
    assert.match(await must('node4', diff), /Caution: It deletes build cache/);
  });
});
