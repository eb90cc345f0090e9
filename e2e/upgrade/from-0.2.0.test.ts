/** Two managers of commit d81713e are upgraded, and one goes back. Connections stay open, and so does the API's socket. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster } from '../support/cluster.ts';
import { commandOf, shell, type Version } from '../support/upgrade.ts';
import { assertServiceUpdates, startWorkload, watchManagers } from '../support/upgrade-workload.ts';

test('a swarm of d81713e is upgraded', async (context) => {
  const options = { skein: commandOf('d81713e'), managers: 2, profile: 'jumbo' } as const;
  await using cluster = await Cluster.start('upgrade-third', 2, options);
  await startWorkload(cluster);
  const assertChanges = await watchManagers(cluster);

  /** The keeper of each version hands the socket to the daemon of the other. */
  async function assertKeepsSocket(host: string, version: Version): Promise<void> {
    const socket = (): string => shell(cluster, host, 'stat --format=%i /run/skein.sock');
    const before = socket();
    await assertChanges(host, version);
    assert.equal(socket(), before);
  }

  for (const host of ['node1', 'node2'])
    await context.test(`${host} is upgraded`, () => assertKeepsSocket(host, 'current'));

  await context.test('a new network has the jumbo frames of 6ed207d only with the option', () => {
    const mtuWith = (name: string, option: string): string =>
      shell(
        cluster,
        'node2',
        `docker network create -d overlay --attachable ${option} ${name} >/dev/null
        docker run -d --name ${name} --network ${name} --stop-signal KILL ubuntu sleep infinity >/dev/null
        docker exec ${name} cat /sys/class/net/eth0/mtu`,
      );
    assert.equal(mtuWith('plain', ''), '1450');
    assert.equal(mtuWith('jumbo', '--opt com.docker.network.driver.mtu=9001'), '8951');
  });

  await context.test('node2 goes back with containers of the new version', () => assertKeepsSocket('node2', 'd81713e'));
  await context.test('both versions update the old service together', () => assertServiceUpdates(cluster));
});
