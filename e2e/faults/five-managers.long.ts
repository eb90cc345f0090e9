/** Five managers and a worker lose their leader's host, all daemons, and finally four of the managers. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { Cluster, eventually } from '../support/cluster.ts';

test('five managers', { timeout: 600_000 }, async (context) => {
  await using cluster = await Cluster.start('five', 6, { managers: 5 });
  const hosts = cluster.lab.hosts().map(({ name }) => name);
  const on = (host: string, ...words: string[]): string => cluster.must(host, ['docker', ...words]).trim();
  const refused = (host: string, ...words: string[]): string => {
    const { exitCode, stdout, stderr } = cluster.run(host, ['docker', ...words]);
    assert.notEqual(exitCode, 0, `${host}$ docker ${words.join(' ')} succeeded: ${stdout}`);
    return stderr;
  };
  const nodes = (host: string): string =>
    on(host, 'node', 'ls', '--format', '{{.Hostname}} {{.Status}} {{.ManagerStatus}}');
  const leader = (host: string): string => /(\w+) \w+ Leader/.exec(nodes(host))?.[1] ?? '';

  await context.test("the tasks of a leader's host that is gone run elsewhere", async () => {
    const first = leader('node5');
    const other = hosts.find((host) => host !== first) ?? '';
    const create = 'service create --detach --no-resolve-image --stop-grace-period=1s --name=all --replicas=6';
    on(other, ...create.split(' '), 'ubuntu', 'sleep', 'infinity');
    const running = (): string[] =>
      on(other, 'service', 'ps', '--filter=desired-state=running', '--format={{.Node}} {{.CurrentState}}', 'all').split(
        '\n',
      );
    await eventually('each host runs a task', () => running().filter((task) => / Running/.test(task)).length === 6);
    assert.ok(
      running().some((task) => task.startsWith(first)),
      running().join(),
    );
    const started = Date.now();
    cluster.setReachable([first], false);
    await eventually(
      () => `six tasks run, none of them on ${first}: ${running().join()}`,
      () => running().filter((task) => !task.startsWith(first) && / Running/.test(task)).length === 6,
      90_000,
    );
    context.diagnostic(`the tasks of the leader's host ran elsewhere after ${Date.now() - started} ms`);
    cluster.setReachable([first], true);
    await eventually(`${first} is back`, () => new RegExp(`${first} Ready Reachable`).test(nodes(other)), 90_000);
  });

  await context.test('all managers start again at once, one of them with damaged data', async () => {
    const managers = hosts.slice(0, 5);
    await Promise.all(managers.map((host) => cluster.lab.stopDaemon(host, 'SIGKILL')));
    const logs = cluster
      .must('node2', ['find', cluster.lab.host('node2').paths.data, '-name', '*.wal'])
      .trim()
      .split('\n');
    for (const path of logs) writeFileSync(path, 'this is not a log');
    await Promise.all(managers.map((host) => cluster.lab.startDaemon(host)));
    const started = Date.now();
    await eventually('the swarm has a leader', () => leader('node3') !== '');
    context.diagnostic(`the swarm had a leader ${Date.now() - started} ms after the daemons`);
    await eventually('all nodes are ready', () => nodes('node3').match(/Ready/g)?.length === hosts.length, 90_000);
    await eventually('node2 has a copy again', () => /node2 Ready Reachable/.test(nodes('node2')), 90_000);
  });

  await context.test('the last survivor continues alone with --force-new-cluster', async () => {
    const containers = on('node5', 'ps', '-q');
    // Three of the hosts stay down.
    cluster.skipFinalChecks('control');
    await Promise.all(['node1', 'node2', 'node3', 'node4'].map((host) => cluster.lab.stopDaemon(host, 'SIGKILL')));
    assert.match(refused('node5', 'service', 'ls'), /The swarm does not have a leader/);
    on('node5', 'swarm', 'init', '--force-new-cluster', '--advertise-addr', '172.31.1.9');
    assert.equal(leader('node5'), 'node5');
    assert.equal(on('node5', 'service', 'ls', '--format={{.Name}}'), 'all');
    assert.equal(on('node5', 'ps', '-q'), containers);
    await cluster.lab.startDaemon('node1');
    await eventually(
      'a former manager becomes a worker',
      () => {
        assert.equal(
          on('node1', 'info', '--format={{.Swarm.ControlAvailable}} {{.Swarm.LocalNodeState}}'),
          'false active',
        );
        return true;
      },
      90_000,
    );
    await eventually('it is ready', () => /node1 Ready $/m.test(nodes('node5')), 90_000);
  });
});
