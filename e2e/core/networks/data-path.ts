/** Options of the swarm's address pool and data path. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { Capture, captured } from '../../support/capture.ts';
import type { Cluster } from '../../support/cluster.ts';
import { assertVxlanPort } from '../../support/data-path.ts';
import { createWorkload, OpenConnections } from '../../support/open-connections.ts';
import { part } from '../parts.ts';
import { commandsOn, hosts } from './commands.ts';

const dataPath = { node1: '172.31.1.105', node2: '172.31.1.106' } as const;

export async function createSwarm(context: TestContext, cluster: Cluster): Promise<void> {
  const { docker, inspect, refused, run, reaches } = commandsOn(cluster);
  for (const host of hosts) await cluster.mustAsync(host, `ip address add ${dataPath[host]}/24 dev eth0`);

  await context.test("invalid swarm options are refused with Docker's messages", async () => {
    const init = 'docker swarm init --advertise-addr 172.31.1.5';
    await refused(`${init} --data-path-port 80`, /Datapath port number is not in valid range \(1024-49151\) : 80/);
    await refused(
      `${init} --data-path-addr 0.0.0.0`,
      /data path address must be a non-zero IP address or network interface/,
    );
    await refused(
      `${init} --default-addr-pool 10.77.0.0/16 --default-addr-pool-mask-length 30`,
      /subnet size is out of range: 30/,
    );
    await refused(
      `${init} --default-addr-pool 10.77.0.0/25`,
      /invalid CIDR: "10\.77\.0\.0\/25"\. Subnet size is too small/,
    );
  });

  await context.test('the swarm uses the requested pool, mask length, data path address and port', async () => {
    const pool = '--default-addr-pool 10.77.0.0/16 --default-addr-pool-mask-length 26';
    const path = `--data-path-addr ${dataPath.node1} --data-path-port 4999`;
    const init = await docker('node1', `swarm init --advertise-addr 172.31.1.5 ${pool} ${path}`);
    const token = /SWMTKN\S+/.exec(init)?.[0] ?? '';
    await docker(
      'node2',
      `swarm join --token ${token} --advertise-addr 172.31.1.6 --data-path-addr ${dataPath.node2} 172.31.1.5:2377`,
    );
    await docker('node1', 'network create -d overlay --attachable --opt com.docker.network.driver.mtu=1300 pooled');
    assert.equal(
      await inspect('node1', 'network inspect pooled', '{{(index .IPAM.Config 0).Subnet}}'),
      '10.77.0.64/26',
    );
    for (const host of hosts) await run(host, `pooled-${host}`, 'pooled');
    const capture = Capture.start(cluster.lab.host('node2').networkNamespace, 'eth0');
    await reaches('node1', 'pooled-node1', 'pooled-node2');
    const frames = await capture.stop();
    const ours = frames.filter(({ udp }) => udp?.destinationPort === 4999);
    const ways = new Set(ours.map(({ sourceIp, destinationIp }) => `${sourceIp} ${destinationIp}`));
    assert.deepEqual(
      [...ways].sort(),
      [`${dataPath.node1} ${dataPath.node2}`, `${dataPath.node2} ${dataPath.node1}`],
      captured(frames),
    );
    assert.match(await docker('node1', 'exec pooled-node1 ip link show eth0'), /mtu 1250/);
    for (const host of hosts) await docker(host, `rm -f pooled-${host}`);
  });
}

export const changes = part('the network of a running swarm changes', async ({ cluster, context }) => {
  const { docker, inspect, refused } = commandsOn(cluster);

  await context.test('the data path moves to another port, and open connections go on', async () => {
    await docker('node1', 'network create -d overlay moving');
    const workload = {
      name: 'moving',
      networks: ['moving'],
      clientHost: 'node1',
      serverHost: 'node2',
      publishedPort: 8479,
    };
    await createWorkload(cluster, workload);
    using connections = await OpenConnections.open(cluster, workload);
    await refused('skein swarm update --data-path-port 80', /not in valid range \(1024-49151\) : 80/);
    await refused('skein swarm update --data-path ipsec', /invalid --data-path "ipsec": use vxlan or wireguard/);
    assert.match(await cluster.mustAsync('node1', 'skein swarm update --data-path-port 5001'), /Swarm updated\.\n$/);
    await assertVxlanPort(cluster, 'node2', connections, [5001, 4999]);
    assert.equal(await inspect('node1', 'info', '{{.Swarm.Cluster.DataPathPort}}'), '5001');
  });

  await context.test('a further address pool follows the first one', async () => {
    await refused(
      'skein swarm update --default-addr-pool-add 10.77.8.0/24',
      /10\.77\.0\.0\/16 and 10\.77\.8\.0\/24 overlap/,
    );
    await cluster.mustAsync('node1', 'skein swarm update --default-addr-pool-add 10.79.0.0/24');
    assert.equal(await inspect('node1', 'info', '{{.Swarm.Cluster.DefaultAddrPool}}'), '[10.77.0.0/16 10.79.0.0/24]');
  });
});
