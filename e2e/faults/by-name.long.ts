/**
 * Containers on three hosts open connections by name, with glibc's defaults, while the daemons come and go. None may fail.
 * A lost query costs glibc five seconds, and the clients wait for four.
 */
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { hasEnded } from '../../packages/skein/src/base/host/processes.ts';
import { Cluster, eventually } from '../support/cluster.ts';
import { changeVersion, commandOf } from '../support/upgrade.ts';

const hosts = ['node1', 'node2', 'node3'];
const asks = `while sleep 0.1; do
  if error=$(timeout 4 wget -qO /dev/null http://web/hostname 2>&1); then echo ok; else echo "$(date +%T) failed: $error"; fi
done >>/tmp/results`;
const patienceMs = 120_000;

test('no new connection by name fails', async (t) => {
  await using cluster = await Cluster.start('by-name', hosts.length, { skein: commandOf('0.5.0'), managers: 1 });
  const { lab } = cluster;
  const docker = (host: string, ...words: string[]): string => cluster.must(host, ['docker', ...words]).trim();
  docker('node1', ...'network create -d overlay --attachable net'.split(' '));
  docker(
    'node1',
    ...'service create -q --no-resolve-image --name web --network net --replicas 2 --update-order start-first'.split(
      ' ',
    ),
    ...['--constraint', 'node.role==worker', '--stop-signal', 'KILL', '--health-interval', '1s'],
    ...['--health-start-period', '60s', '--health-cmd', 'wget -qO- http://127.0.0.1/hostname'],
    ...['ubuntu', 'sh', '-c', 'sleep 3; exec httpd -f -h /etc'],
  );
  const files = [];
  for (const host of hosts) {
    const wait = 'until wget -qO /dev/null http://web/hostname; do sleep 0.2; done';
    const id = docker(host, 'run', '-d', '--network', 'net', 'ubuntu', 'sh', '-c', `${wait}; sleep 2; ${asks}`);
    files.push(`/proc/${docker(host, 'inspect', '-f', '{{.State.Pid}}', id)}/root/tmp/results`);
  }
  const results = files.map((file) => () => readFileSync(file, 'utf8').split('\n').slice(0, -1));
  await eventually('all clients ask', () => results.every((read) => read().length > 0));

  const placed = (): string[] =>
    docker(
      'node1',
      ...'service ps web -f desired-state=running --format'.split(' '),
      '{{.Node}} {{.CurrentState}}',
    ).split('\n');
  const isCalm = (): boolean =>
    !/Down|Unknown/.test(docker('node1', 'node', 'ls')) && placed().filter((line) => /Running/.test(line)).length === 2;
  const step = (name: string, action: () => Promise<unknown>) =>
    t.test(name, async () => {
      const before = results.map((read) => read().length);
      await action();
      await eventually('the swarm is calm', isCalm, patienceMs);
      await sleep(5_000);
      const lines = results.flatMap((read, index) =>
        read()
          .slice(before[index])
          .map((line) => `${hosts[index]} ${line}`),
      );
      t.diagnostic(`${name}: ${lines.length} connections`);
      assert.deepEqual(
        lines.filter((line) => !line.endsWith(' ok')),
        [],
      );
      for (const host of hosts) assert.ok(lines.includes(`${host} ok`), host);
    });
  const daemonOf = (host: string): number => lab.host(host).daemon ?? assert.fail(`${host} has no daemon`);
  const restart = async (host: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> => {
    await lab.stopDaemon(host, signal);
    await sleep(1_000);
    await changeVersion(cluster, host, 'current');
  };
  const serving = (): string => placed()[0]?.split(' ')[0] ?? assert.fail();

  await step('an upgrade from 0.5.0', async () => {
    for (const host of hosts) await changeVersion(cluster, host, 'current');
  });
  await step('a restart of all daemons at once', () => Promise.all(hosts.map((host) => restart(host, 'SIGTERM'))));
  await step('kill -9 of all daemons', () => Promise.all(hosts.map((host) => restart(host, 'SIGKILL'))));
  await step('a daemon is frozen for ten seconds', async () => {
    const pid = daemonOf(serving());
    process.kill(pid, 'SIGSTOP');
    await sleep(10_000);
    process.kill(pid, 'SIGCONT');
  });

  await step('a drain, whose command is interrupted', async () => {
    const host = serving();
    const availability = (): string => docker('node1', 'node', 'inspect', '-f', '{{.Spec.Availability}}', host);
    const command = cluster.start('node1', ['skein', 'node', 'drain', host]);
    await eventually('the drain has begun', () => availability() !== 'active');
    await command.stop('SIGKILL');
    await eventually('the node is drained', () => availability() === 'drain', patienceMs);
    await eventually('its task has stopped', () => docker(host, 'ps', '-qf', 'name=^web') === '', patienceMs);
    docker('node1', 'node', 'update', '--availability', 'active', host);
  });

  await step('a daemon that hangs is replaced, and the doctor says so', async () => {
    const host = serving();
    const [pid, idle] = [daemonOf(host), daemonOf('node1')];
    process.kill(pid, 'SIGSTOP');
    await eventually('the keeper has ended it', () => hasEnded(pid), patienceMs);
    await eventually('another daemon answers', () => cluster.run(host, 'docker ps').exitCode === 0, patienceMs);
    assert.equal(daemonOf('node1'), idle, 'a daemon that is only idle stays');
    const report = (): string => cluster.run('node1', 'skein doctor --only members').stdout.replace(/\s+/g, ' ');
    await eventually('the doctor names the hang', () => /did nothing for a minute.* it got SIGSTOP/.test(report()));
    cluster.must(host, 'rm /run/skein/keeper/hang.json');
  });

  for (const host of hosts) {
    const [file = ''] = globSync(join(lab.host(host).paths.run, 'skein/name-server/*/pid'));
    const memory = readFileSync(`/proc/${readFileSync(file, 'utf8')}/smaps_rollup`, 'utf8');
    t.diagnostic(
      `the name server of ${host}: ${memory
        .match(/^(Rss|Pss|Pss_Anon):.*/gm)
        ?.join(', ')
        .replace(/ +/g, ' ')}`,
    );
  }
});
