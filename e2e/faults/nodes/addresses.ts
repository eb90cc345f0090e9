/** Hosts get new addresses while their daemons run. Their containers keep running, and reach each other again. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { Cluster } from '../../support/cluster.ts';
import { commandsOf } from '../../support/guide.ts';
import { until } from '../../support/patience.ts';

/** node1 was given its address, and node2 has chosen its own. Both run a task of the service `red`. */
export async function changeAddresses(context: TestContext, cluster: Cluster): Promise<void> {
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
        const format = `{{.NetworkSettings.Networks.${service}.IPAddress}}`;
        const address = cluster
          .must('node2', ['docker', 'inspect', '--format', format, container('node2', service)])
          .trim();
        return on('node1', `docker exec ${container('node1', service)} ping -c 1 -W 1 ${address}`);
      };
      await until(`the containers of ${service} reach each other`, reaches);
    }
  };

  const before = ['node1', 'node2'].map((host) => container(host, 'red'));

  await context.test('a node that chose its address follows the change', async () => {
    move('node2', '172.31.1.6', '172.31.1.56');
    const known = () => on('node1', 'docker node inspect node2 --format {{.Status.Addr}}');
    await until('the manager knows the new address', () => known() === '172.31.1.56');
    await works('green', 'red');
  });

  await context.test('a node whose address the user chose names the command that fixes it', async () => {
    move('node1', '172.31.1.5', '172.31.1.55');
    const advice = /no longer has the address 172\.31\.1\.5, .*"skein swarm readdress --advertise-addr NEW_ADDRESS"/;
    await until('docker info says so', () => advice.test(info('node1', 'Error')));
    const [onManager = '', onWorker = ''] = commandsOf('docs/operations/managers.md#a-host-has-a-new-address', 2);
    on('node1', onManager.replace('1.58', '1.55'));
    on('node2', onWorker.replace('1.58', '1.55'));
    assert.deepEqual([info('node1', 'NodeAddr'), info('node1', 'Error')], ['172.31.1.55', '']);
    await works('blue', 'red');
  });

  assert.deepEqual(
    ['node1', 'node2'].map((host) => container(host, 'red')),
    before,
    'no container was replaced',
  );
}
