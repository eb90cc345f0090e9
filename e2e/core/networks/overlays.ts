/** Options of overlay networks, with traffic. A network grows while its tasks run. */
import assert from 'node:assert/strict';
import { eventually } from '../../support/cluster.ts';
import { part } from '../parts.ts';
import { commandsOn, hosts } from './commands.ts';

/** An address outside of the underlay. */
const outside = '203.0.113.10';

export const overlays = part('networks honour their options and grow', async ({ cluster, context }) => {
  const { docker, inspect, refused, run, reaches, addressOf } = commandsOn(cluster);

  await context.test(
    'several subnets, with range, gateway and reserved addresses; containers of all of them talk',
    async () => {
      const create = 'docker network create -d overlay --attachable';
      await refused(`${create} --subnet 10.5.0.0/24 --ip-range 10.6.0.0/25 bad`, /no matching subnet for range/);
      await refused(`${create} --subnet 10.5.0.0/24 --gateway 10.6.0.1 bad`, /no matching subnet for gateway/);
      await refused(`${create} --subnet 10.5.0.0/24 --subnet 10.5.0.0/25 bad`, /overlap/);
      await refused(`${create} --opt com.docker.network.driver.mtu=large bad`, /invalid MTU value: large/);
      const first = '--subnet 10.5.0.0/24 --ip-range 10.5.0.128/25 --gateway 10.5.0.200 --aux-address x=10.5.0.129';
      // docker sends two subnets in random order, and tasks get addresses of the first. skein keeps the order.
      await cluster.mustAsync(
        'node1',
        `skein network create -d overlay --attachable ${first} --subnet 10.6.0.0/24 several`,
      );
      for (const host of hosts) await run(host, `range-${host}`, 'several');
      await run('node2', 'other', 'several', '--ip 10.6.0.7 ');
      const given = await Promise.all(hosts.map((host) => addressOf(host, `range-${host}`, 'several')));
      for (const address of given) {
        assert.match(address, /^10\.5\.0\.(12[89]|1[3-9]\d|2\d\d)$/);
        assert.ok(!['10.5.0.129', '10.5.0.200'].includes(address), address);
      }
      await reaches('node1', 'range-node1', 'range-node2');
      for (const host of hosts) await reaches(host, `range-${host}`, 'other');
      await reaches('node2', 'other', given[0] ?? '');
      for (const name of ['range-node2', 'other']) await docker('node2', `rm -f ${name}`);
      await docker('node1', 'rm -f range-node1');
    },
  );

  await context.test('an internal network has names but no way out', async () => {
    await docker('node1', 'network create -d overlay --attachable --internal inner');
    for (const host of hosts) await run(host, `inner-${host}`, 'inner');
    await reaches('node1', 'inner-node1', 'inner-node2');
    assert.doesNotMatch(await docker('node1', 'exec inner-node1 ip route'), /default/);
    await refused(`docker exec inner-node1 ping -c 1 -W 1 ${outside}`, /Network is unreachable/);
    for (const host of hosts) await docker(host, `rm -f inner-${host}`);
  });

  await context.test('an encrypted network works, or names the module that the kernel lacks', async () => {
    const create = 'docker network create -d overlay --attachable --opt encrypted secret';
    const { exitCode, stderr } = await cluster.runAsync('node1', create.split(' '));
    if (exitCode !== 0) {
      assert.match(stderr, /network secret: this node cannot encrypt, because its kernel lacks the module esp4/);
      return;
    }
    for (const host of hosts) await run(host, `secret-${host}`, 'secret');
    await reaches('node1', 'secret-node1', 'secret-node2');
    for (const host of hosts) await docker(host, `rm -f secret-${host}`);
  });

  await context.test(
    'a full network grows: its tasks keep running, waiting tasks start, and all reach each other',
    async () => {
      await docker('node1', 'network create -d overlay --attachable --subnet 10.8.0.0/29 small');
      const running = async (): Promise<string[]> =>
        (await docker('node1', 'service ps --filter desired-state=running -q grown')).split('\n');
      const states = (): Promise<string> =>
        docker(
          'node1',
          'service ps --no-trunc --format {{.CurrentState}}/{{.Error}} --filter desired-state=running grown',
        );
      await docker(
        'node1',
        'service create --quiet --detach --name grown --network small --stop-grace-period 0s --replicas 6 ubuntu sleep infinity',
      );
      await eventually(
        'the network is full',
        async () => /no addresses left on network small/.test(await states()) || undefined,
      );
      const containers = () => Promise.all(hosts.map((host) => docker(host, 'ps -q --filter name=^grown')));
      await eventually(
        'three tasks run',
        async () => ((await states()).match(/Running/g) ?? []).length === 3 || undefined,
      );
      const [first, ids] = [await containers(), await running()];

      await refused(
        'skein network update --subnet-add 10.5.0.0/24 small',
        /overlaps subnet 10\.5\.0\.0\/24 of network several/,
      );
      await refused('skein network update small', /nothing to update/);
      await cluster.mustAsync('node1', 'skein network update --subnet-add 10.9.0.0/24 small');
      await eventually('all six run', async () => ((await states()).match(/Running/g) ?? []).length === 6 || undefined);
      assert.deepEqual((await running()).sort(), ids.sort(), 'no task was made anew');
      const all = (await containers()).join();
      for (const id of first.join('\n').split('\n')) assert.ok(all.includes(id), 'no container was made anew');
      const host = first[0] === '' ? 'node2' : 'node1';
      const [old] = first.join('\n').trim().split('\n');
      await eventually('an old task reaches all six by name', async () => {
        const answer = await docker(host, `exec ${old} nslookup tasks.grown`);
        const addresses = [...new Set(answer.match(/10\.[89]\.0\.\d+/g) ?? [])];
        assert.equal(addresses.length, 6, answer);
        assert.ok(addresses.some((address) => address.startsWith('10.9.')));
        for (const address of addresses) await docker(host, `exec ${old} ping -c 1 -W 1 ${address}`);
        return true;
      });
      assert.equal(await inspect('node1', 'network inspect small', '{{len .IPAM.Config}}'), '2');
      await docker('node1', 'service rm grown');
    },
  );
});
