/** Hosts get new addresses while their daemons run. Their containers keep running, and reach each other again. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, eventually } from '../support/cluster.ts';
import { commandsOf } from '../support/guide.ts';

test('hosts with new addresses', { timeout: 420_000 }, async (context) => {
  await using cluster = await Cluster.start('addresses', 2);
  const on = (host: string, command: string): string => cluster.must(host, command).trim();
  const info = (host: string, field: string): string => on(host, `docker info --format {{.Swarm.${field}}}`);
  const move = (host: string, from: string, to: string): void => {
    for (const change of [
      `addr del ${from}/24 dev eth0`,
      `addr add ${to}/24 dev eth0`,
      'route add default via 172.31.1.1',
    ])
      on(host, `ip ${change}`);
  };
  const create = 'docker service create --detach --no-resolve-image --stop-grace-period 1s --mode global';
  const container = (host: string, service: string): string => on(host, `docker ps --quiet --filter name=^${service}`);
  /** A new service with a new network runs on both hosts, and the containers of all services reach each other. */
  const works = async (...services: string[]): Promise<void> => {
    const [added] = services;
    on('node1', `docker network create --driver overlay ${added}`);
    on('node1', `${create} --name ${added} --network ${added} ubuntu sleep infinity`);
    for (const service of services) {
      const reaches = () => {
        const format = '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}';
        const address = cluster
          .must('node2', ['docker', 'inspect', '--format', format, container('node2', service)])
          .trim();
        return on('node1', `docker exec ${container('node1', service)} ping -c 1 -W 1 ${address}`);
      };
      await eventually(`the containers of ${service} reach each other`, reaches, 90_000);
    }
  };

  on('node1', 'docker swarm init --advertise-addr 172.31.1.5 --dispatcher-heartbeat 30s');
  on('node2', `docker swarm join --token ${on('node1', 'docker swarm join-token --quiet worker')} 172.31.1.5:2377`);
  await works('first');
  const before = ['node1', 'node2'].map((host) => container(host, 'first'));

  await context.test('a node that chose its address follows the change', async () => {
    move('node2', '172.31.1.6', '172.31.1.56');
    const known = () => on('node1', 'docker node inspect node2 --format {{.Status.Addr}}');
    await eventually('the manager knows the new address', () => known() === '172.31.1.56', 60_000);
    await works('second', 'first');
  });

  await context.test('a node whose address the user chose names the command that fixes it', async () => {
    move('node1', '172.31.1.5', '172.31.1.55');
    const advice = /no longer has the address 172\.31\.1\.5, .*"skein swarm readdress --advertise-addr NEW_ADDRESS"/;
    await eventually('docker info says so', () => advice.test(info('node1', 'Error')));
    const [onManager = '', onWorker = ''] = commandsOf('docs/operations/managers.md#a-host-has-a-new-address', 2);
    on('node1', onManager.replace('1.58', '1.55'));
    on('node2', onWorker.replace('1.58', '1.55'));
    assert.deepEqual([info('node1', 'NodeAddr'), info('node1', 'Error')], ['172.31.1.55', '']);
    await works('third', 'first');
  });

  assert.deepEqual(
    ['node1', 'node2'].map((host) => container(host, 'first')),
    before,
    'no container was replaced',
  );
});
