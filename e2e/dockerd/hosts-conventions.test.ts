/** The conventions of a Docker host that people and tools rely on. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isLong } from '../../packages/skein/src/base/testing.ts';
import { Cluster, eventually } from '../support/cluster.ts';
import { dockerd, startDockerd } from '../support/dockerd.ts';
import { assertServed, deployWeb, webOn } from '../support/host-story.ts';

const bridgeOption = 'com.docker.network.bridge';

test("Docker's conventions hold on a manager that advertises a foreign address, and on a late worker", async (context) => {
  await using cluster = await Cluster.start('hosts-conventions', 2);
  // Lab hosts share the machine's files, and a dockerd of the machine must neither be seen nor touched.
  cluster.must('node2', ['sh', '-c', '[ ! -d /var/lib/docker ] || mount -t tmpfs tmpfs /var/lib/docker']);
  // As CapRover does it. Nothing leads back from this address.
  const init = cluster.must('node1', 'docker swarm init --advertise-addr 192.168.99.77');
  cluster.must('node1', 'docker network create -d overlay --attachable app');
  deployWeb(cluster);
  const subnetOf = (host: string, network: string) =>
    cluster.must(host, ['docker', 'network', 'inspect', '-f', '{{(index .IPAM.Config 0).Subnet}}', network]).trim();

  await context.test('tasks run although no interface has the advertised address', async () => {
    await assertServed((words) => cluster.must('outside', words), '172.31.1.5:8080', [await webOn(cluster, 'node1')]);
  });

  await context.test('docker_gwbridge can be prepared and removed, and rejects what it cannot have', () => {
    const create = (flags: string) => cluster.run('node2', `docker network create ${flags} docker_gwbridge`);
    assert.match(create('--internal').stderr, /docker_gwbridge cannot have --internal/);
    assert.match(create('--subnet 172.31.1.0/24').stderr, /Pool overlaps/);
    assert.equal(create('--subnet 192.168.76.0/24').exitCode, 0);
    cluster.must('node2', 'docker network rm docker_gwbridge');
    const options = `-o ${bridgeOption}.name=docker_gwbridge -o ${bridgeOption}.enable_icc=false`;
    assert.equal(create(`--subnet 192.168.77.0/24 --gateway 192.168.77.254 ${options}`).exitCode, 0);
    assert.match(create('--subnet 192.168.78.0/24').stderr, /already exists/);
  });

  await context.test("a worker whose own subnet is an overlay network's runs its tasks", async () => {
    assert.equal(subnetOf('node1', 'app'), '10.0.1.0/24');
    cluster.must('node1', 'ip address add 192.168.99.77/32 dev lo');
    const routes = [
      'address add 10.0.1.6/24 dev eth0',
      'route add 10.0.2.0/24 dev eth0',
      'route add 192.168.99.77 via 172.31.1.5',
    ];
    for (const route of routes) cluster.must('node2', `ip ${route}`);
    cluster.must('node2', `docker swarm join --token ${/--token (\S+)/.exec(init)?.[1]} 172.31.1.5`);
    const tasks = [await webOn(cluster, 'node1'), await webOn(cluster, 'node2')];
    await assertServed((words) => cluster.must('outside', words), '172.31.1.6:8080', tasks);
    cluster.must('node1', 'docker network create -d overlay later');
    assert.equal(subnetOf('node1', 'later'), '10.0.3.0/24');
    cluster.must('node2', 'ip address delete 10.0.1.6/24 dev eth0');
  });

  await context.test(
    'a task uses the prepared subnet, and reaches its own port at every address of its host',
    async () => {
      const task = await webOn(cluster, 'node2');
      const inside = (words: string[]) => cluster.must('node2', ['docker', 'exec', task, ...words]);
      assert.match(inside(['ip', 'route']), /^default via 192\.168\.77\.254 /);
      for (const address of ['172.31.1.6', '192.168.77.254', '172.17.0.1'])
        await assertServed(inside, `${address}:8081`, [task]);
      assert.match(cluster.run('node2', 'docker network rm docker_gwbridge').stderr, /has active endpoints/);
    },
  );

  await context.test("a task that binds /var/lib/docker/volumes sees Skein's volumes", async () => {
    cluster.must('node2', 'docker run --rm --network none -v notes:/notes ubuntu touch /notes/hello');
    cluster.must('node1', [
      ...'docker service create -d --no-resolve-image --name agent --constraint node.role==worker'.split(' '),
      ...['--mount', 'type=bind,src=/var/lib/docker/volumes,dst=/var/lib/docker/volumes', 'ubuntu', 'sleep', 'inf'],
    ]);
    const agent = await eventually(
      'the agent runs',
      () => cluster.must('node2', 'docker ps -q -f name=agent.').trim() || undefined,
      90_000,
    );
    assert.equal(cluster.must('node2', `docker exec ${agent} ls /var/lib/docker/volumes/notes/_data`), 'hello\n');
    assert.equal(cluster.run('node2', 'test -e /var/lib/docker/volumes').exitCode, 1, 'nothing is created there');
  });
});

test('with jumbo frames, a network has the same MTU on Skein and dockerd', async () => {
  await using cluster = await Cluster.start('hosts-dockerd', 2, { profile: 'jumbo', daemons: false });
  await Promise.all([cluster.lab.startDaemon('node1'), startDockerd(cluster, 'node2', { version: '26.1' })]);
  const docker = (host: string, command: string) =>
    cluster.must(host, host === 'node1' ? `docker ${command}` : dockerd(command)).trim();
  await cluster.importUbuntu(['node1', 'node2'], (host) => (host === 'node1' ? ['docker'] : dockerd('').slice(0, -1)));
  // In the long form, dockerd manages too.
  for (const [manager, worker, address] of [
    ['node1', 'node2', '172.31.1.5'],
    ['node2', 'node1', '172.31.1.6'],
  ] as const) {
    const token = /--token (\S+)/.exec(docker(manager, `swarm init --advertise-addr ${address}`))?.[1];
    docker(worker, `swarm join --token ${token} ${address}`);
    const network = `by-${manager}`;
    docker(manager, `network create -d overlay --attachable --subnet 10.9.0.0/24 ${network}`);
    // A task comes first: a dockerd that joins two networks at once may need longer than `docker run` waits (docs/internals/interop.md).
    const options = `--detach --no-resolve-image --mode global --stop-signal KILL --network ${network}`;
    docker(manager, `service create ${options} --name ${network} ubuntu sleep inf`);
    for (const host of [manager, worker]) {
      const task = await eventually(
        'a task runs',
        () => docker(host, `ps -q -f name=^${network}`) || undefined,
        90_000,
      );
      docker(host, `run -d --name box --network ${network} --ip 10.9.0.10${host.at(-1)} ubuntu sleep inf`);
      for (const container of [task, 'box'])
        assert.equal(docker(host, `exec ${container} cat /sys/class/net/eth0/mtu`), '1450', `${host}, ${network}`);
    }
    await eventually(
      'a large datagram arrives',
      () => docker('node1', 'exec box ping -c 1 -W 2 -s 8000 10.9.0.102'),
      90_000,
    );
    if (manager === 'node2' || !isLong) break;
    for (const host of [worker, manager]) docker(host, 'rm -f box');
    for (const host of [worker, manager]) docker(host, 'swarm leave --force');
  }
});
