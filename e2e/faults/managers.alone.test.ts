/**
 * Three managers and a dockerd as their worker: join, promote, demote, the death of the leader, a lost quorum, and leave.
 * Meanwhile no packet is lost, names and published ports answer, and no acknowledged write is lost.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { seededRandom } from '../../packages/gossip/src/simulation/seeded-random.ts';
import { processFile } from '../../packages/skein/src/base/host/processes.ts';
import { testSeed } from '../../packages/skein/src/base/testing.ts';
import { type Cluster, type Outcome, pingResult } from '../support/cluster.ts';
import type { LoadReport } from '../support/load.ts';
import { MixedSwarm } from '../support/mixed.ts';
import { until } from '../support/patience.ts';
import { ManagerClients } from './managers/clients.ts';
import { processesOf } from './nemesis/faults.ts';

const noLeader =
  "rpc error: code = Unknown desc = The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online.";
const sleeps = 'ubuntu sleep infinity';
const webServer = ['ubuntu', 'sh', '-c', 'echo hello > /tmp/index.html; exec httpd -f -p 80 -h /tmp'];

test('a swarm with several managers', async (context) => {
  await using swarm = await MixedSwarm.start('managers', ['skeind', 'skeind', 'dockerd', 'skeind'], { members: 1 });
  const { cluster } = swarm;
  const { lab } = cluster;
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
    until(
      () => `${host} shows ${expected.join(', ')} as managers, and one of them as the leader: ${managers(host)}`,
      () => {
        const shown = managers(host);
        const reachable = expected.map((name) => `${name} Reachable`).join(', ');
        return shown.includes(' Leader') && shown.replace(' Leader', ' Reachable') === reachable;
      },
    );
  const leader = (host: string): string => / ?(\w+) Leader/.exec(managers(host))?.[1] ?? '';

  const joinAsManager = `swarm join --token ${on('node1', 'swarm join-token --quiet manager')} 172.31.1.5:2377`;

  await context.test('a host that cannot be a manager is told why, and leaves nothing behind', () => {
    assert.match(
      refused('node4', `${joinAsManager} --advertise-addr 172.31.1.99`),
      /could not connect to prospective new cluster member using its advertised address: .*(EHOSTUNREACH|no answer within 5 s)/,
    );
    cluster.must('node4', 'mount --bind /dev/null /usr/bin/etcd');
    assert.match(
      refused('node4', joinAsManager),
      /several managers need etcd, which node4 does not have: install etcd-server there/,
    );
    cluster.must('node4', 'umount /usr/bin/etcd');
    assert.equal(on('node4', 'info --format {{.Swarm.LocalNodeState}}'), 'inactive');
  });

  await context.test('hosts join with the manager token, or are promoted', async () => {
    assert.equal(on('node4', joinAsManager), 'This node joined a swarm as a manager.');
    // Not to the leader: this manager passes on the request for a certificate, and then the node's session.
    on('node2', `swarm join --token ${swarm.token} 172.31.1.8:2377`);
    swarm.join('node3');
    await swarm.allReady(4);
    assert.equal(on('node4', 'node promote node2'), 'Node node2 promoted to a manager in the swarm.');
    for (const host of ['node1', 'node2', 'node4']) {
      await until(`${host} is a manager`, () => on(host, 'info --format {{.Swarm.ControlAvailable}}') === 'true');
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
  await swarm.converged('web', 4);
  const before = containers(swarm);
  const ping = await startPing(swarm);
  const named = startNamedRequests(swarm);
  const published = startPublishedRequests(swarm);

  await context.test('another manager takes over when the leader dies, and no write is lost', async () => {
    const sockets = ['node1', 'node2', 'node4'].map((host) => lab.host(host).paths.socket);
    const clients = new ManagerClients(sockets, seededRandom(testSeed()).next);
    using clientsEnd = new DisposableStack();
    clientsEnd.defer(() => clients.stop());
    const writing = clients.run(sockets.length);
    const untilWritten = (count: number) => until('clients write', () => clients.writes.length >= count);
    await untilWritten(10);
    await swarm.engines.kill('node1');
    await untilWritten(clients.writes.length + 20);
    clients.stop();
    await writing;
    assert.deepEqual(clients.errors, []);
    on('node2', [...`${create} --name after --replicas 2 ubuntu sh -c`.split(' '), 'echo hello; sleep 1000']);
    await until('node1 is unreachable', () => /node1 Unreachable/.test(managers('node4')));
    assert.match(managers('node4'), /node[24] Leader/);
    assert.match(
      refused('node4', 'node demote node2'),
      /can't remove member from the raft: this would result in a loss of quorum/,
    );
    assert.match(cluster.run('node4', 'skein doctor --only nodes').stdout, /manager node1 is unreachable/);
    await lab.startDaemon('node1', ['--swarm-raft-election-tick', '5']);
    await until('node1 is back', () => /node1 Reachable/.test(managers('node1')));
    const timeouts = ['node1', 'node2']
      .flatMap((host) => processesOf(cluster, host, 'etcd'))
      .map((pid) => /--election-timeout=(\d+)/.exec(processFile(pid, 'cmdline'))?.[1]);
    assert.deepEqual(timeouts, ['5000', '4000']);
    assert.deepEqual(await clients.differences(), []);
    for (const host of ['node1', 'node2', 'node4'])
      await until(`${host} shows the logs of both tasks`, () => {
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
    await until('the swarm has a leader', () => leader('node4') !== '');
  });

  await context.test('managers are demoted, also the leader', async () => {
    await until('all are reachable', () => !/Unreachable/.test(managers('node4')));
    const first = leader('node4');
    // As with dockerd, the command fails if the node's status changes between its read and its write.
    await until(
      'the leader is demoted',
      () => on(first, `node demote ${first}`) === `Manager ${first} demoted in the swarm.`,
    );
    const rest = ['node1', 'node2', 'node4'].filter((host) => host !== first);
    await until(`${first} is a worker`, () => on(first, 'info --format {{.Swarm.ControlAvailable}}') === 'false');
    for (const host of rest) await until('two managers', () => managers(host).split(', ').length === 2);
    assert.match(refused(first, 'node ls'), /This node is not a swarm manager/);
    on(rest[0] ?? '', `node promote ${first}`);
    // The others list a manager while it still copies the store.
    await until(`${first} is a manager`, () => on(first, 'info --format {{.Swarm.ControlAvailable}}') === 'true');
    await showsManagers(first, 'node1', 'node2', 'node4');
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

  // Without a session, a node is down after six heartbeats.
  on('node1', 'swarm update --dispatcher-heartbeat 2s');

  await context.test("the tasks of a leader's host that is gone run elsewhere", async () => {
    await showsManagers('node1', 'node1', 'node2', 'node4');
    const first = leader('node1');
    const other = first === 'node1' ? 'node2' : 'node1';
    const running = (): string[] =>
      on(other, 'service ps --filter desired-state=running --format {{.Node}}/{{.CurrentState}} spread').match(
        /^\w+(?=\/Running)/gm,
      ) ?? [];
    on(other, `${create} --name spread --replicas 3 --constraint node.role==manager ${sleeps}`);
    await until('each manager runs a task', () => running().length === 3 && running().includes(first));
    cluster.setReachable([first], false);
    await until(`none runs on ${first}`, () => running().length === 3 && !running().includes(first));
    cluster.setReachable([first], true);
    on(other, 'service rm spread');
  });

  await context.test('a manager returns with a new address', async () => {
    await showsManagers('node1', 'node1', 'node2', 'node4');
    await swarm.engines.kill('node4');
    for (const change of [
      'addr del 172.31.1.8/24 dev eth0',
      'addr add 172.31.1.58/24 dev eth0',
      'route add default via 172.31.1.1',
    ])
      cluster.must('node4', `ip ${change}`);
    await swarm.engines.start('node4');
    await until('the others know the address', () => {
      assert.equal(
        on('node1', ['node', 'inspect', 'node4', '--format', '{{.ManagerStatus.Addr}}']),
        '172.31.1.58:2377',
      );
      return /node4 (Reachable|Leader)/.test(managers('node1'));
    });
    assert.equal(on('node4', 'info --format {{.Swarm.NodeAddr}}'), '172.31.1.58');
  });

  await context.test('managers leave, and the last one continues alone', async () => {
    // Each manager has its own view. This one may still be dialing node4's former address, for up to 5 s.
    await until('node2 reaches both others', () => {
      assert.match(refused('node2', 'swarm leave'), /participating as a manager\. The only way to restore/);
      return true;
    });
    on('node2', 'swarm leave --force');
    await until('two managers are left', () => managers('node4').split(', ').length === 2);
    await until('node2 is down', () =>
      /node2 Down/.test(on('node4', ['node', 'ls', '--format', '{{.Hostname}} {{.Status}}'])),
    );
    await until('node1 counts two managers, too', () => {
      assert.match(
        refused('node1', 'swarm leave'),
        /Removing this node leaves 1 managers out of 2\. Without a Raft quorum/,
      );
      return true;
    });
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

/** Asks the service by its name, in a container on the manager that is never killed. */
function startNamedRequests(swarm: MixedSwarm): ReturnType<Cluster['start']> {
  const { container = '' } = swarm.members('web').find(({ host }) => host === 'node4') ?? {};
  // A static busybox cannot look up names in wget itself.
  const request = `while :; do
    found=$(nslookup web 2>&1)
    address=$(echo "$found" | sed -n '/^Name:/{n;s/^Address: //p}')
    wget -q -O - "http://$address/" 2>&1 || echo "failed after: $found"
    sleep 0.2
  done`;
  return swarm.cluster.start('node4', ['docker', 'exec', container, 'sh', '-c', request]);
}

/** Asks the first manager's published port from outside of the swarm. */
function startPublishedRequests(swarm: MixedSwarm): ReturnType<Cluster['start']> {
  const load = join(import.meta.dirname, '../support/load.ts');
  return swarm.cluster.start('outside', [process.execPath, load, 'http://172.31.1.5:8080/', '600', '5']);
}

/** Pings the dockerd's container from that manager's. */
function startPing(swarm: MixedSwarm): ReturnType<Cluster['startPing']> {
  const members = swarm.members('web');
  const [from, to] = ['node4', 'node3'].map((host) => members.find((member) => member.host === host));
  if (from === undefined || to === undefined) assert.fail(JSON.stringify(members));
  const pid = swarm.must('node4', ['inspect', '--format', '{{.State.Pid}}', from.container]);
  return swarm.cluster.startPing('node4', pid, to.address);
}
