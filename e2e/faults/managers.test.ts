/**
 * Several managers, driven with the docker command: join, promote, demote, the death of the leader, a lost quorum, leave, and
 * --force-new-cluster. Containers on workers, one of them a dockerd, ping each other all the time and lose no packet. Names and
 * published ports answer all the time, too.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Cluster, eventually, type Outcome, pingResult } from '../support/cluster.ts';
import type { LoadReport } from '../support/load.ts';
import { MixedSwarm } from '../support/mixed.ts';

const noLeader =
  "rpc error: code = Unknown desc = The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online.";
const sleeps = 'ubuntu sleep infinity';
const webServer = ['ubuntu', 'sh', '-c', 'echo hello > /tmp/index.html; exec httpd -f -p 80 -h /tmp'];

test('a swarm with several managers', { timeout: 600_000 }, async (context) => {
  await using swarm = await MixedSwarm.start('managers', ['skeind', 'skeind', 'dockerd', 'skeind', 'skeind'], {
    members: 3,
  });
  const { cluster } = swarm;
  const on = (host: string, command: string | readonly string[]): string => swarm.must(host, command).trim();
  const refused = (host: string, command: string): string => {
    const { exitCode, stdout, stderr } = run(swarm, host, command);
    assert.notEqual(exitCode, 0, `${host}$ docker ${command} succeeded: ${stdout}`);
    return stderr.trim();
  };
  /** The managers in `docker node ls`: `node1 Leader, node2 Reachable`. */
  const managers = (host: string): string => {
    const lines = on(host, ['node', 'ls', '--format', '{{.Hostname}} {{.ManagerStatus}}']).split('\n');
    return lines
      .filter((line) => /\w \w/.test(line))
      .sort()
      .join(', ');
  };
  /** Any of them may lead: a slow machine can cause an election. */
  const showsManagers = (host: string, ...expected: string[]): Promise<true> =>
    eventually(
      () => `${host} shows ${expected.join(', ')} as managers, and one of them as the leader: ${managers(host)}`,
      () => {
        const shown = managers(host);
        const reachable = expected.map((name) => `${name} Reachable`).join(', ');
        return shown.includes(' Leader') && shown.replace(' Leader', ' Reachable') === reachable;
      },
    );
  const leader = (host: string): string => / ?(\w+) Leader/.exec(managers(host))?.[1] ?? '';

  await context.test('hosts join with the manager token, or are promoted', async () => {
    const token = on('node1', 'swarm join-token --quiet manager');
    assert.equal(on('node4', `swarm join --token ${token} 172.31.1.5:2377`), 'This node joined a swarm as a manager.');
    assert.equal(on('node4', 'node promote node2'), 'Node node2 promoted to a manager in the swarm.');
    for (const host of ['node1', 'node2', 'node4']) {
      await eventually(`${host} is a manager`, () => on(host, 'info --format {{.Swarm.ControlAvailable}}') === 'true');
      await showsManagers(host, 'node1', 'node2', 'node4');
      assert.equal(on(host, 'info --format {{.Swarm.Managers}}/{{.Swarm.Nodes}}'), '3/4');
      assert.match(
        on(host, 'info'),
        /Manager Addresses:\n +172\.31\.1\.5:2377\n +172\.31\.1\.6:2377\n +172\.31\.1\.8:2377\n/,
      );
    }
    assert.match(
      refused('node1', 'node promote node3'),
      /the managers of this swarm run Skein: a dockerd joins as a worker/,
    );
    // Not to the leader: this manager passes on the request for a certificate, and then the node's session.
    on('node5', `swarm join --token ${swarm.token} 172.31.1.8:2377`);
    await swarm.allReady(5);
  });

  await context.test('every manager answers every command', async () => {
    on('node2', 'network create --driver overlay --attachable net');
    for (const host of ['node1', 'node2', 'node4']) {
      cluster.must(host, ['docker', 'secret', 'create', `secret-${host}`, '-'], { input: host });
      on(host, `service create --detach --no-resolve-image --name s-${host} --replicas 0 --network net ${sleeps}`);
    }
    on('node4', 'service update --detach --no-resolve-image --label-add seen=yes s-node1');
    on('node1', 'service rm s-node4');
    for (const host of ['node1', 'node2', 'node4']) {
      assert.deepEqual(on(host, ['service', 'ls', '--format', '{{.Name}}']).split('\n').sort(), ['s-node1', 's-node2']);
      assert.deepEqual(on(host, ['secret', 'ls', '--format', '{{.Name}}']).split('\n').length, 3);
      assert.equal(on(host, ['service', 'inspect', 's-node1', '--format', '{{.Spec.Labels.seen}}']), 'yes');
    }
  });

  const create = 'service create --detach --no-resolve-image --stop-grace-period 1s --network net';
  on('node2', [...`${create} --name web --mode global --publish 8080:80`.split(' '), ...webServer]);
  await swarm.converged('web', 5);
  const before = containers(swarm);
  const ping = await startPing(swarm);
  const named = startNamedRequests(swarm);
  const published = startPublishedRequests(swarm);

  await context.test('another manager takes over when the leader dies', async () => {
    await swarm.engines.kill('node1');
    const started = Date.now();
    on('node2', [...`${create} --name after --replicas 2 ubuntu sh -c`.split(' '), 'echo hello; sleep 1000']);
    const pauseMs = Date.now() - started;
    context.diagnostic(`the first command after the leader's death took ${pauseMs} ms`);
    await eventually('node1 is unreachable', () => /node1 Unreachable/.test(managers('node4')));
    assert.match(managers('node4'), /node[24] Leader/);
    assert.match(
      refused('node4', 'node demote node2'),
      /can't remove member from the raft: this would result in a loss of quorum/,
    );
    await swarm.engines.start('node1');
    await eventually('node1 is back', () => /node1 Reachable/.test(managers('node1')));
    for (const host of ['node1', 'node2', 'node4'])
      await eventually(`${host} shows the logs of both tasks`, () => {
        const logs = on(host, 'service logs after');
        assert.equal(logs.match(/ hello$/gm)?.length, 2, logs);
        return true;
      });
  });

  await context.test('without a majority, containers keep running, and commands say why they fail', async () => {
    await Promise.all(['node1', 'node2'].map((host) => swarm.engines.kill(host)));
    // The first two wait 20 seconds for a leader.
    const [list, creation, info] = await Promise.all(
      ['service ls', `service create --detach --name never ${sleeps}`, 'info --format {{.Swarm.Error}}'].map(
        (command) => cluster.start('node4', swarm.engines.docker('node4', command)).finished,
      ),
    );
    for (const refusal of [list, creation])
      assert.ok(refusal?.exitCode !== 0 && refusal?.stderr.includes(noLeader), JSON.stringify(refusal));
    assert.equal(info?.stdout.trim(), noLeader);
    await Promise.all(['node1', 'node2'].map((host) => swarm.engines.start(host)));
    await eventually('the swarm has a leader', () => leader('node4') !== '');
  });

  await context.test('managers are demoted, also the leader', async () => {
    await eventually('all are reachable', () => !/Unreachable/.test(managers('node4')));
    const first = leader('node4');
    // As with dockerd, the command fails if the node's status changes between its read and its write.
    await eventually(
      'the leader is demoted',
      () => on(first, `node demote ${first}`) === `Manager ${first} demoted in the swarm.`,
    );
    const rest = ['node1', 'node2', 'node4'].filter((host) => host !== first);
    await eventually(`${first} is a worker`, () => on(first, 'info --format {{.Swarm.ControlAvailable}}') === 'false');
    for (const host of rest) await eventually('two managers', () => managers(host).split(', ').length === 2);
    assert.match(refused(first, 'node ls'), /This node is not a swarm manager/);
    on(rest[0] ?? '', `node promote ${first}`);
    await eventually('three managers', () => managers(rest[0] ?? '').split(', ').length === 3);
  });

  await context.test('no packet was lost, and no container was replaced', async () => {
    const { stdout } = await ping.stop('SIGINT');
    const { sent, lost } = pingResult(stdout);
    assert.ok(sent > 50, stdout.slice(-300));
    assert.equal(lost, 0, stdout.slice(-300));
    assert.deepEqual(containers(swarm), before);
  });

  await context.test('names and published ports answered all the time', async () => {
    const { stdout } = await named.stop();
    const answers = stdout.trim().split('\n');
    assert.ok(answers.length > 50, `${answers.length} answers`);
    assert.deepEqual([...new Set(answers)], ['hello']);
    const report = JSON.parse((await published.stop()).stdout) as LoadReport;
    assert.deepEqual(report.failures, {}, JSON.stringify(report));
    assert.ok((report.answers.hello ?? 0) > 50, JSON.stringify(report));
  });

  await context.test('a manager returns with a new address', async () => {
    await eventually('all are reachable', () => !/Unreachable/.test(managers('node1')));
    await swarm.engines.kill('node4');
    for (const change of [
      'addr del 172.31.1.8/24 dev eth0',
      'addr add 172.31.1.58/24 dev eth0',
      'route add default via 172.31.1.1',
    ])
      cluster.must('node4', `ip ${change}`);
    await swarm.engines.start('node4');
    await eventually('the others know the address', () => {
      assert.equal(
        on('node1', ['node', 'inspect', 'node4', '--format', '{{.ManagerStatus.Addr}}']),
        '172.31.1.58:2377',
      );
      return /node4 (Reachable|Leader)/.test(managers('node1'));
    });
    assert.equal(on('node4', 'info --format {{.Swarm.NodeAddr}}'), '172.31.1.58');
  });

  await context.test('managers leave, and the last one continues alone', async () => {
    assert.match(refused('node2', 'swarm leave'), /participating as a manager\. The only way to restore/);
    on('node2', 'swarm leave --force');
    await eventually('two managers are left', () => managers('node4').split(', ').length === 2);
    await eventually('node2 is down', () =>
      /node2 Down/.test(on('node4', ['node', 'ls', '--format', '{{.Hostname}} {{.Status}}'])),
    );
    assert.match(
      refused('node1', 'swarm leave'),
      /Removing this node leaves 1 managers out of 2\. Without a Raft quorum/,
    );
    on('node4', 'node rm node2');
    on('node1', 'node demote node4');
    await showsManagers('node1', 'node1');
    on('node1', 'service rm after');
  });
});

function run(swarm: MixedSwarm, host: string, command: string): Outcome {
  return swarm.cluster.run(host, swarm.engines.docker(host, command));
}

/** The containers of the service on all hosts. */
function containers(swarm: MixedSwarm): string[] {
  return swarm
    .members('web')
    .map(({ host, container }) => `${host} ${container}`)
    .sort();
}

/** Asks the service by its name, in a container on a Skein worker. */
function startNamedRequests(swarm: MixedSwarm): ReturnType<Cluster['start']> {
  const { container = '' } = swarm.members('web').find(({ host }) => host === 'node5') ?? {};
  // A static busybox cannot look up names in wget itself.
  const request = `while :; do
    found=$(nslookup web 2>&1)
    address=$(echo "$found" | sed -n '/^Name:/{n;s/^Address: //p}')
    wget -q -O - "http://$address/" 2>&1 || echo "failed after: $found"
    sleep 0.2
  done`;
  return swarm.cluster.start('node5', ['docker', 'exec', container, 'sh', '-c', request]);
}

/** Asks the first manager's published port from outside of the swarm. */
function startPublishedRequests(swarm: MixedSwarm): ReturnType<Cluster['start']> {
  const load = join(import.meta.dirname, '../support/load.ts');
  return swarm.cluster.start('outside', [process.execPath, load, 'http://172.31.1.5:8080/', '600', '5']);
}

/** Pings the dockerd's container from a Skein worker's. */
function startPing(swarm: MixedSwarm): ReturnType<Cluster['startPing']> {
  const members = swarm.members('web');
  const [from, to] = ['node5', 'node3'].map((host) => members.find((member) => member.host === host));
  if (from === undefined || to === undefined) assert.fail(JSON.stringify(members));
  const pid = swarm.must('node5', ['inspect', '--format', '{{.State.Pid}}', from.container]);
  return swarm.cluster.startPing('node5', pid, to.address);
}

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
  const token = on('node1', 'swarm', 'join-token', '--quiet', 'manager');

  await context.test('a host that cannot be a manager is told why, and leaves nothing behind', () => {
    assert.equal(nodes('node5').split('\n').length, hosts.length);
    const former = on('node6', 'info', '--format', '{{.Swarm.NodeID}}');
    on('node6', 'swarm', 'leave');
    on('node5', 'node', 'rm', '--force', former);
    const join = ['swarm', 'join', '--token', token, '172.31.1.5:2377'];
    assert.match(
      refused('node6', ...join, '--advertise-addr', '172.31.1.99'),
      /could not connect to prospective new cluster member using its advertised address: .*(EHOSTUNREACH|no answer within 5 s)/,
    );
    cluster.must('node6', 'mount --bind /dev/null /usr/bin/etcd');
    assert.match(
      refused('node6', ...join),
      /several managers need etcd, which node6 does not have: install etcd-server there/,
    );
    cluster.must('node6', 'umount /usr/bin/etcd');
    assert.equal(on('node6', 'info', '--format', '{{.Swarm.LocalNodeState}}'), 'inactive');
    on('node6', ...join.with(3, on('node1', 'swarm', 'join-token', '--quiet', 'worker')));
    assert.equal(nodes('node5').match(/Ready/g)?.length, hosts.length, nodes('node5'));
  });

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
