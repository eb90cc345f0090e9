/**
 * `skein trace` between real containers: it stops at the hop where a fault was injected, and names the wrong entry or the
 * rule, with the fast path on and off.
 */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { isLong } from '../../packages/skein/src/base/testing.ts';
import { injectFault, removeFault } from '../../packages/skein/src/lab/index.ts';
import type { Hop, TraceReport } from '../../packages/skein/src/observe/model/trace.ts';
import { callApi } from '../support/api.ts';
import { Cluster, eventually, skeinBinary } from '../support/cluster.ts';

const webServer = 'mkdir -p /www; hostname > /www/index.html; exec httpd -f -p 80 -h /www';

/** Fault → where the trace must stop: node, hop, and the entry or rule. */
const expected: Readonly<Record<string, readonly [node: string, place: string, text: RegExp]>> = {
  'stale-record': ['node1', 'name', /"web" resolves to .*10\.0\.1\.250.*should be 10\.0\.1\.2/s],
  'other-network': ['node1', 'name', /shares no network with client.*lab-fault.*front/s],
  'dead-task': ['node1', 'balance', /10\.0\.1\.2 leads to 10\.0\.1\.250.*should lead to 10\.0\.1\.\d+, 10/s],
  'output-rule': ['node1', 'firewall', /chain OUTPUT, handle \d+.*ip daddr 10\.0\.1\.\d+ drop/s],
  'route-removed': ['node1', 'route', /is routed to eth1.*should be routed to eth0/s],
  'row-deleted': ['node1', 'peer row', /no row for 10\.0\.1\.\d+.*should be 172\.31\.1\.106/s],
  'row-wrong': ['node1', 'peer row', /points to 172\.31\.1\.1\b.*should be 172\.31\.1\.106/s],
  'host-rule': ['node1', 'firewall', /chain OUTPUT, handle \d+.*ip daddr 172\.31\.1\.106 udp dport 4789 drop/s],
  'silent-vtep': ['node1', 'underlay', /no host answers ARP for 172\.31\.1\.106/],
  'tunnel-blocked': ['node2', 'underlay', /from 172\.31\.1\.5 does not arrive/],
  'small-mtu': ['node2', 'underlay', /largest packet received: 1300 bytes/],
  'wrong-vni': ['node2', 'tunnel', /has VXLAN \d{7}.*should be VXLAN 4097/s],
  'unknown-sender': ['node2', 'peer row', /no row for 10\.0\.1\.\d+/],
  'wrong-mac': ['node2', 'eth0', /has the MAC address .*:fe.*should be 02:42/s],
  'input-rule': ['node2', 'firewall', /chain INPUT, handle \d+.*ip saddr 10\.0\.1\.\d+ drop/s],
  'closed-port': ['node2', 'program', /no program listens on port 7016/],
  'loopback-only': ['node2', 'program', /listens only on 127\.0\.0\.1:7017/],
  'full-queue': ['node2', 'program', /accept queue of port 7018 is full/],
  'mesh-return-route': ['node2', 'route', /172\.31\.1\.\d+ is routed to eth\d.*should be routed to eth1/s],
  'return-row-deleted': ['node2', 'peer row', /no row for 10\.0\.1\.\d+.*should be 172\.31\.1\.5/s],
};

/** Without the fast path, most faults are tested in lab/faults/faults.slow.test.ts, which is faster. */
const faultsFor = (mode: 'on' | 'off'): readonly string[] =>
  mode === 'on' || isLong ? Object.keys(expected) : ['host-rule', 'unknown-sender'];

test('a trace names the hop, the entry or the rule of every fault', async () => {
  await using cluster = await Cluster.start('tra-faults', 2);
  const { lab } = cluster;
  const token = cluster.must('node1', 'docker swarm init --advertise-addr 172.31.1.5');
  const join = /swarm join .*/.exec(token)?.[0] ?? '';
  // A separate address for tunnels, so that a fault there does not cut off the whole host.
  cluster.must('node2', 'ip address add 172.31.1.106/24 dev eth0');
  cluster.must('node2', `docker ${join} --data-path-addr 172.31.1.106`);
  cluster.must('node1', 'docker network create -d overlay front');
  cluster.must('node1', 'docker network create -d overlay --ipv6 --subnet 10.66.0.0/24 --subnet fd00:66::/64 both');
  const create = (name: string, node: string, options: string, command = webServer): string =>
    cluster.must('node1', [
      ...`docker service create --detach --no-resolve-image --name ${name} ${options}`.split(' '),
      ...['--constraint', `node.hostname==${node}`, 'ubuntu', 'sh', '-c', command],
    ]);
  create('web', 'node2', '--network front --replicas 2 --publish 8080:80');
  create('client', 'node1', '--network front', 'exec sleep 100000');
  create('six', 'node2', '--network both');
  create('asker', 'node1', '--network both', 'exec sleep 100000');

  await eventually(
    'all tasks run',
    () => /^(?:(\d)\/\1\n)+$/.test(cluster.must('node1', 'docker service ls --format {{.Replicas}}')),
    90_000,
  );

  const trace = async (source: string, target: string, more: object = {}): Promise<TraceReport> => {
    const [name = '', port = '0'] = target.split(':');
    const request = { source, target: name, port: Number(port), ...more };
    const { status, body } = await callApi(lab.host('node1').paths.socket, 'POST', '/skein/trace', request);
    assert.equal(status, 200, JSON.stringify(body));
    return body as TraceReport;
  };
  const healthy = (...request: Parameters<typeof trace>): Promise<TraceReport> =>
    eventually(`the trace ${request.join(' ')} succeeds`, async () => {
      const report = await trace(...request);
      if (report.state === 'ok') return report;
      throw new Error(JSON.stringify(report, null, 1));
    });
  const lostHops = (report: TraceReport): Hop[] =>
    [report.cause, ...report.tasks.map(({ cause }) => cause)]
      .flatMap((cause) => cause?.hops ?? [])
      .filter(({ state }) => state === 'here');

  for (const target of ['web.1:80', 'web.2:80']) await healthy('client.1', target);
  const { tasks } = await healthy('client.1', 'web:80');
  assert.deepEqual(
    tasks.map(({ name, node, path }) => [name, node, path]),
    [
      ['web.1', 'node2', 'fast path'],
      ['web.2', 'node2', 'fast path'],
    ],
  );
  const overIpv6 = await healthy('asker.1', 'six:80', { family: 'ipv6' });
  assert.match(overIpv6.tasks[0]?.address ?? '', /^fd00:66::/);
  const [silent] = lostHops(await trace('client.1', 'web:80', { protocol: 'udp' }));
  assert.equal(silent?.text, 'no program listens on UDP port 80');
  assert.deepEqual((await trace('client.1', 'wbe')).cause?.hops[0]?.details, ['similar names: web']);
  const mesh = await eventually('both nodes of Skein publish the port', async () => {
    const entrances = (await trace('outside', ':8080')).tasks;
    return entrances.filter(({ state }) => state === 'ok').length >= 2 ? entrances : undefined;
  });
  assert.deepEqual(
    mesh.slice(0, 2).map(({ name, state }) => `${name} ${state}`),
    ['node1:8080 ok', 'node2:8080 ok'],
  );
  // Such a task does not see its clients, so it needs no route to them.
  create('masked', 'node2', '--cap-add NET_ADMIN --publish 8090:80', 'exec sleep 100000');
  await eventually(
    'the trace misses the server',
    async () => {
      assert.match(JSON.stringify((await trace('outside', ':8090')).tasks[1]), /no program listens on port 80/);
      return true;
    },
    90_000,
  );

  // A worker traces from its own containers, and plays the client itself.
  const fromWorker = await callApi(lab.host('node2').paths.socket, 'POST', '/skein/trace', {
    source: 'outside',
    target: '',
    port: 8080,
  });
  const [own, other] = (fromWorker.body as TraceReport).tasks;
  assert.deepEqual([own?.name, own?.state, other?.state], ['node2:8080', 'ok', 'ok'], JSON.stringify(fromWorker.body));

  // The commands, as a user types them.
  const fault = (...words: string[]): string => {
    const { status, stdout, stderr } = spawnSync(skeinBinary, ['lab', '--name', 'tra-faults', 'fault', ...words], {
      encoding: 'utf8',
    });
    assert.equal(status, 0, `${stdout}${stderr}`);
    return stdout;
  };
  const exitCodeOf = (command: string): number => cluster.run('node1', command).exitCode;
  assert.equal(exitCodeOf('skein trace client web:80'), 0);
  assert.equal(exitCodeOf('skein trace nobody web:80'), 2);
  const words = /skein trace (.*)/.exec(fault('loopback-only', '--from', 'client.1', '--to', 'web'))?.[1];
  assert.match(fault('--list'), /^loopback-only .*\(in place\)$/m);
  const printed = cluster.run('node1', `skein trace ${words}`);
  assert.match(printed.stdout, /^ {6}node2 +program +the program listens only on 127\.0\.0\.1:7017 +HERE$/m);
  assert.equal(printed.exitCode, 1);
  fault('--remove');

  /** The names in gossip of the daemons on the network. Each daemon has a new one. */
  const daemons = (): string[] => {
    const [network] = JSON.parse(cluster.must('node1', 'docker network inspect front')) as [
      { Peers: { Name: string }[] },
    ];
    return network.Peers.map(({ Name }) => Name);
  };
  const problems: string[] = [];
  for (const mode of ['on', 'off'] as const) {
    if (mode === 'off') {
      const before = daemons();
      await killDuringTrace(cluster, () => trace('client.1', 'web.1'));
      await lab.stopDaemon('node2', 'SIGTERM');
      for (const name of ['node1', 'node2']) await lab.startDaemon(name, ['--fast-path=off']);
      // The restarted daemons learn of each task by itself. Until then, DNS servers outside are asked for `web.1`.
      cluster.skipFinalChecks('names');
      await eventually(
        () => `the former daemons are forgotten: ${before}, now ${daemons()}`,
        () => daemons().length === 2 && !daemons().some((name) => before.includes(name)),
      );
      for (const target of ['web.1:80', 'web.2:80']) await healthy('client.1', target);
      const slow = await healthy('client.1', 'web:80');
      assert.deepEqual([...new Set(slow.tasks.map(({ path }) => path))], ['tunnel']);
    }
    for (const name of faultsFor(mode)) {
      const [node, place, text] = expected[name] ?? assert.fail(name);
      const { trace: words } = await injectFault(lab, name, { from: 'client.1', to: 'web' });
      const [source = '', target = ''] = words;
      const report = await trace(source, target);
      // Netfilter does not see packets of the fast path.
      const isHarmless = name === 'host-rule' && mode === 'on' && report.state === 'ok';
      const isFound = lostHops(report).some(
        (hop) => hop.node === node && hop.place === place && text.test([hop.text, ...(hop.details ?? [])].join('\n')),
      );
      if (!isFound && !isHarmless) problems.push(`${name}, fast path ${mode}: ${JSON.stringify(report, null, 1)}`);
      await removeFault(lab, name);
      await healthy('client.1', 'web:80');
    }
  }
  assert.deepEqual(problems, [], problems.join('\n'));
});

/** Kills the daemon of node1 in the middle of a trace. The kernel removes everything that the trace has set up. */
async function killDuringTrace(cluster: Cluster, trace: () => Promise<unknown>): Promise<void> {
  const { lab } = cluster;
  await injectFault(lab, 'output-rule', { from: 'client.1', to: 'web' });
  const ended = trace().catch(() => undefined);
  const tables = (): string => cluster.must('node1', 'nft list tables');
  await eventually('the trace watches', () => (tables().includes('skein-trace') ? true : undefined));
  await lab.stopDaemon('node1', 'SIGKILL');
  await ended;
  await eventually('nothing is left', () => (tables().includes('skein-trace') ? undefined : true));
  await lab.startDaemon('node1');
  await removeFault(lab, 'output-rule');
  await lab.stopDaemon('node1', 'SIGTERM');
}
