/** The network of a swarm that came from Docker changes, once its last dockerd is gone. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { assertVxlanPort } from '../support/data-path.ts';
import { dockerdSocket } from '../support/dockerd.ts';
import { MigratingSwarm } from '../support/migration.ts';
import { createWorkload, OpenConnections } from '../support/open-connections.ts';

test('a migrated swarm gets another port and a further address pool', async () => {
  await using swarm = await MigratingSwarm.start('path-migrated', 2, 1, '28');
  const { cluster, hosts } = swarm;
  const docker = `docker -H ${dockerdSocket}`;
  const update = 'swarm update --data-path-port 5000 --default-addr-pool-add 192.168.128.0/20';
  const workload = {
    name: 'web',
    networks: ['net'],
    clientHost: 'node1',
    serverHost: 'node2',
    publishedPort: 8080,
    docker,
  };
  await cluster.importUbuntu(hosts, () => docker.split(' '));
  swarm.docker('node1', 'network create -d overlay net');
  await createWorkload(cluster, workload);
  for (const service of ['web-client', 'web-server']) await swarm.untilRunning(service, 1);
  const { stderr } = cluster.run('node1', `skein -H ${dockerdSocket} ${update}`);
  assert.match(stderr, /^this daemon cannot change a swarm's network/);

  for (const host of hosts.toReversed()) swarm.migrate(host);
  using connections = await OpenConnections.open(cluster, workload);
  await cluster.mustAsync('node1', `skein ${update}`);
  await assertVxlanPort(cluster, 'node2', connections, [5000, 4789]);
  assert.equal(
    swarm.docker('node1', 'info --format {{.Swarm.Cluster.DefaultAddrPool}}'),
    '[10.0.0.0/8 192.168.128.0/20]',
  );
});
