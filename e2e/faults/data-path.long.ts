/** The port of the data path changes although a firewall, a dead daemon or a dead leader is in the way. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { NetworkNamespace, udpSocketIn } from '@skein/netlink';
import { callApi } from '../support/api.ts';
import { Cluster, eventually } from '../support/cluster.ts';
import { assertVxlanPort } from '../support/data-path.ts';
import { createWorkload, OpenConnections } from '../support/open-connections.ts';

const managers = ['node1', 'node2', 'node3'];
const timeoutMs = 300_000;

test('a change of the data path does no harm', async (context) => {
  await using cluster = await Cluster.start('path-faults', 3, { managers: 3 });
  const { lab } = cluster;
  const run = (host: string, command: string) => cluster.mustAsync(host, command, { timeoutMs });
  const update = (host: string, port: number) =>
    cluster.runAsync(host, `skein swarm update --data-path-port ${port}`, { timeoutMs });
  const allReady = () =>
    eventually(
      'all nodes are ready',
      async () => (await run('node1', 'docker node ls --format {{.Status}}')) === 'Ready\n'.repeat(3),
      timeoutMs,
      500,
    );
  await run('node1', 'docker network create -d overlay --label skein.broadcast=true --subnet 10.9.0.0/24 wide');
  await run('node1', 'docker network create -d overlay --label skein.policy.from=* guarded');
  const workload = {
    name: 'web',
    networks: ['wide', 'guarded'],
    clientHost: 'node1',
    serverHost: 'node2',
    publishedPort: 8080,
  };
  await createWorkload(cluster, workload);
  using connections = await OpenConnections.open(cluster, workload);
  let port = 4789;

  await context.test('a pair that a firewall separates is named, and nothing changes', async () => {
    const rule = `ip saddr ${lab.hosts()[1]?.address} udp dport 5000 drop`;
    const table = `table inet test { chain in { type filter hook input priority 0; ${rule}; }; }`;
    await cluster.mustAsync('node3', ['nft', table]);
    const { exitCode, stderr } = await update('node1', 5000);
    await run('node3', 'nft delete table inet test');
    const pair = 'node2 and node3 do not reach each other with UDP 5000: open it in the firewalls, in both directions';
    assert.deepEqual([exitCode, stderr], [1, `the data path stays as it was: ${pair}\n`]);
    await assertVxlanPort(cluster, 'node2', connections, [port, 5000]);
  });

  await context.test('a node on which another program has the port is named', async () => {
    using host = NetworkNamespace.open(lab.host('node3').networkNamespace);
    const other = await udpSocketIn(host, { address: '0.0.0.0', port: 5000 });
    const { exitCode, stderr } = await update('node2', 5000).finally(() => other.close());
    assert.match(stderr, /stays as it was: node node3 has failed: VXLAN cannot use UDP 5000, because another program/);
    assert.equal(exitCode, 1);
    await assertVxlanPort(cluster, 'node2', connections, [port, 5000]);
  });

  for (const phase of ['OFFER', 'PROVE', 'ACCEPT', 'SEND', 'COMMIT', 'CLOSE']) {
    await context.test(`the leader is killed in the phase ${phase}`, async (own) => {
      await allReady();
      const nodes = await run('node1', 'docker node ls --format {{.Hostname}}:{{.ManagerStatus}}');
      const leader = /(\w+):Leader/.exec(nodes)?.[1] ?? '';
      const other = managers.find((name) => name !== leader) ?? '';
      const log = () => readFileSync(lab.host(other).paths.log, 'utf8');
      const { length } = log();
      const updating = update(other, port + 1);
      await eventually(phase, () => log().includes(`"phase":"${phase}"`, length), timeoutMs, 5);
      await lab.stopDaemon(leader, 'SIGKILL');
      const progress = async () => {
        const { status, body } = await callApi(lab.host(other).paths.socket, 'GET', '/skein/swarm/network');
        return status === 200 ? (body as { Phase: string; Awaited: string[] }) : undefined;
      };
      own.diagnostic(JSON.stringify(await eventually('another manager leads', progress, timeoutMs)));
      await connections.assertCarrying();
      await lab.startDaemon(leader);
      const outcome = await updating;
      // The probes give up on a node that stays away.
      if (phase === 'PROVE' && outcome.exitCode !== 0) {
        assert.match(outcome.stderr, new RegExp(`stays as it was: .*${leader}`));
        await assertVxlanPort(cluster, 'node2', connections, [port, port + 1]);
        return;
      }
      assert.equal(outcome.exitCode, 0, outcome.stderr);
      await assertVxlanPort(cluster, 'node2', connections, [++port, port - 1]);
    });
  }
});
