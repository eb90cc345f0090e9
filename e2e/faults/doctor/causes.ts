/** `skein doctor` names the cause of each fault on two hosts, and no other. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { TestContext } from 'node:test';
import { injectFault, removeFault } from '../../../packages/skein/src/lab/faults/index.ts';
import { type DoctorReport, symptomChecks } from '../../../packages/skein/src/observe/doctor/index.ts';
import type { FlowsReport } from '../../../packages/skein/src/observe/traffic/types.ts';
import type { Cluster } from '../../support/cluster.ts';
import { until } from '../../support/patience.ts';
import { examine, linesOf } from './examine.ts';

/** Problems that last from the second test to the one that expects them, because programs have half a minute to listen. */
const listening = [
  'listener: nothing listens on port 90/tcp of idle',
  'listener: shy listens only on 127.0.0.1:91',
  'ports: node2: published port 9090/tcp belongs to another program',
] as const;

/** Faults of `skein lab fault` that are in place together, and what the doctor says. */
const faults: readonly { readonly names: readonly string[]; readonly findings: readonly RegExp[] }[] = [
  {
    names: ['dead-task', 'mesh-return-route', 'input-rule', 'output-rule', 'stale-record', 'row-wrong', 'full-queue'],
    findings: [
      /^balancing: web\.1 on node1: connections to the virtual IP \S+ lead to the wrong tasks$/,
      /^rows: web\.2 on node2: its interface on network ingress was changed$/,
      /^ports: web\.[12] on node[12]: a firewall rule in its namespace drops packets$/,
      /^records: node2 announces \S+ on network shop, but no container has it$/,
      /^rows: node1: forwarding rows of network shop are wrong$/,
      /^listener: web\.2 does not accept connections to port 7018$/,
    ],
  },
  {
    names: ['route-removed', 'wrong-mac', 'unknown-sender'],
    findings: [
      /^rows: web\.1 on node1: its interface on network (shop|ingress) was changed$/,
      /^rows: web\.2 on node2: its interface on network shop was changed$/,
      /^records: node1 does not announce web\.1 \S+ on network shop$/,
      /^rows: node2: forwarding rows of network shop are wrong$/,
    ],
  },
  {
    names: ['row-deleted', 'return-row-deleted'],
    findings: [
      /^rows: node1: forwarding rows of network shop are wrong$/,
      /^rows: node2: forwarding rows of network shop are wrong$/,
    ],
  },
  { names: ['host-rule'], findings: [/^tunnel: node1 <-> node2: UDP 4789 does not arrive$/] },
  { names: ['tunnel-blocked'], findings: [/^tunnel: node1 <-> node2: UDP 4789 does not arrive$/] },
  { names: ['small-mtu'], findings: [/^mtu: node1 <-> node2: full-size packets do not arrive$/] },
  { names: ['silent-vtep'], findings: [/^control: node2 does not answer node1$/] },
];

export async function findCauses(t: TestContext, cluster: Cluster): Promise<void> {
  const create = 'docker service create --detach --no-resolve-image --stop-grace-period 1s';
  for (const name of ['shop', 'back']) cluster.must('node1', `docker network create -d overlay ${name}`);
  const web = '--replicas 2 --replicas-max-per-node 1 --publish 8080:80';
  cluster.must('node1', `${create} --name web --network shop ${web} ubuntu httpd -f -p 80`);
  // With this capability, it has an nft table.
  cluster.must(
    'node1',
    `${create} --name cache --network back --mode global --cap-add NET_ADMIN ubuntu sleep infinity`,
  );
  await until('all tasks run', () => cluster.must('node1', 'docker service ls').match(/ 2\/2 /g)?.length === 2);
  /** Holds a published port. */
  let holder: ReturnType<Cluster['start']> | undefined;

  /** A note says that a node was too busy to be checked. */
  const causes = async () =>
    (await examine(cluster, { Skip: symptomChecks })).findings.filter(({ severity }) => severity !== 'note');
  /** The causes without the lasting problems. */
  const found = async (): Promise<string[]> =>
    linesOf(await causes()).filter((line) => !listening.some((each) => each === line));
  const untilHealthy = () =>
    until('a healthy cluster', async () => {
      assert.deepEqual(await found(), []);
      return true;
    });

  /** Fails if a pattern matches no finding, or if a finding matches no pattern. */
  const assertFound = async (expected: readonly RegExp[]): Promise<void> => {
    // Some faults count only after several repairs.
    const findings = await until('all causes are found', async () => {
      const lines = await found();
      const missing = expected.filter((pattern) => !lines.some((line) => pattern.test(line)));
      return missing.length === 0 ? lines : assert.fail(`none of ${missing.join(', ')} in:\n${lines.join('\n')}`);
    });
    assert.deepEqual(
      findings.filter((line) => !expected.some((pattern) => pattern.test(line))),
      [],
      'other findings',
    );
  };

  const inTask = (service: string, ...words: string[]): string[] => {
    const id = cluster.must('node1', `docker ps -q --filter name=^${service}.`).trim().split('\n')[0] ?? '';
    return ['docker', 'exec', id, ...words];
  };

  await t.test('a worker checks only itself', async () => {
    await untilHealthy();
    const own = await until('all checks pass on the worker', () => cluster.must('node2', 'skein doctor'));
    assert.match(own, /^1 node: all 17 checks passed\. This node is a worker, so only this host/);
  });

  await t.test(
    'services whose programs do not listen, and a port that another program has, are no problem at first',
    async () => {
      holder = cluster.start('node2', ['busybox', 'nc', '-l', '-p', '9090']);
      cluster.must('node1', `${create} --name idle --publish 9090:90 ubuntu sleep infinity`);
      cluster.must('node1', `${create} --name shy --publish 9091:91 ubuntu httpd -f -p 127.0.0.1:91`);
      assert.deepEqual(await found(), []);
    },
  );

  await t.test('skein flows counts known traffic as the interfaces do', async () => {
    const server = cluster.must('node2', 'docker ps -q --filter name=^web.').trim();
    const format = '{{.NetworkSettings.Networks.shop.IPAddress}}';
    const address = cluster.must('node2', ['docker', 'inspect', '--format', format, server]).trim();
    const read = 'cat /sys/class/net/eth*/statistics/tx_bytes';
    const sent = (): number[] =>
      cluster.must('node2', ['docker', 'exec', server, 'sh', '-c', read]).trim().split('\n').map(Number);
    const before = sent();
    const fetch = `for i in 1 2 3 4 5; do wget -q -O /dev/null http://${address}/bin/busybox; done`;
    cluster.must('node1', inTask('web', 'sh', '-c', fetch));
    const bytes = Math.max(...sent().map((after, index) => after - (before[index] ?? 0)));
    assert.ok(bytes > 5_000_000, `${bytes} bytes`);
    let text = '';
    // A host reads its counters at most once a second.
    const flow = await until(
      () => `five connections with ${bytes} bytes: ${text}`,
      () => {
        text = cluster.must('node1', 'skein flows --tasks --filter network=shop --format json');
        const { flows, missing } = JSON.parse(text) as FlowsReport;
        assert.deepEqual(missing, []);
        const found = flows.find(({ clientNodes }) => clientNodes.includes('node1'));
        if (found === undefined || Math.abs(found.toClient.bytes - bytes) > bytes * 0.01) return undefined;
        return found.connections.attempts === 5 && found.connections.accepts === 5 ? found : undefined;
      },
    );
    assert.deepEqual([flow.ports, flow.serverNodes, flow.state], [['80/tcp'], ['node2'], 'healthy']);
  });

  await t.test('trace, flows and the doctor say that a connection waits for a task', async () => {
    const says = (line: string, pattern: RegExp) =>
      until(
        `${line} says ${pattern}`,
        async () => assert.match((await cluster.runAsync('node1', line)).stdout, pattern) ?? true,
      );
    cluster.must('node1', `${create} --name late --network shop -p 9092:80 -l skein.wait=10m --init ubuntu sleep 1d`);
    await says('skein trace web late:80', /^WAIT .* waits for a task of late \(\d+ s left\).*port to open/ms);
    await Promise.all([
      says('skein trace outside :9092', /^WAIT +node2:9092 +node2 +waits for a task$/m),
      cluster.runAsync('node1', inTask('web', 'timeout', '2', 'wget', '-q', 'http://late')),
      says('skein flows', /^web +late:80 +\S+ +- +- .*^web -> late:80 waits for a task: 1 connection /ms),
    ]);
    const { findings } = await examine(cluster, { Only: ['traffic', 'balancing', 'ports', 'records'] });
    const aboutIt = findings.filter(({ subject }) => subject.includes('late'));
    assert.deepEqual(linesOf(aboutIt), ['traffic: web waits for a task of late']);
    cluster.must('node1', 'docker service scale --detach late=0');
    await says('skein trace web late:80', /late has no task, so connections are refused/);
    cluster.must('node1', 'docker service rm late');
  });

  for (const { names, findings } of faults) {
    await t.test(`the doctor finds ${names.join(', ')}`, async () => {
      const injected: string[] = [];
      try {
        for (const name of names) {
          await injectFault(cluster.lab, name, { from: 'web.1', to: 'web.2' });
          injected.push(name);
        }
        await assertFound(findings);
      } finally {
        for (const name of injected.reverse()) await removeFault(cluster.lab, name);
      }
      await untilHealthy();
    });
  }

  await t.test('programs that do not listen are noted after half a minute', async () => {
    let findings: string[] = [];
    const isThere = (): true | undefined => {
      const { stdout } = cluster.run('node1', 'skein doctor --format json --only listener,ports');
      findings = linesOf((JSON.parse(stdout) as DoctorReport).findings);
      return findings.join() === listening.join() ? true : undefined;
    };
    await until(() => `all findings: ${findings.join('; ')}`, isThere);
    await holder?.stop('SIGKILL');
    cluster.must('node1', 'docker service rm idle shy');
  });

  await t.test('findings appear in docker info, and saved facts give the same report elsewhere', async () => {
    // While somebody watches, the doctor runs in the background every ten seconds instead of every minute.
    const watcher = cluster.start(
      'node1',
      'curl -sN -o /dev/null --unix-socket /run/skein.sock http://skein/skein/live'.split(' '),
    );
    cluster.run('node1', inTask('web', 'nslookup', 'cache'));
    const subject = 'web looks up "cache", but they share no network';
    const file = join(mkdtempSync(join(tmpdir(), 'skein-doctor-')), 'facts.json');
    const { exitCode, stdout } = cluster.run('node1', ['skein', 'doctor', '--save', file]);
    assert.equal(exitCode, 1);
    assert.ok(stdout.includes(subject), stdout);
    const offline = cluster.run('outside', ['skein', 'doctor', '--from', file]);
    assert.equal(offline.exitCode, 1);
    assert.ok(offline.stdout.includes(subject), offline.stdout);
    rmSync(dirname(file), { recursive: true });
    await until('a warning in docker info', () =>
      cluster.run('node1', 'docker info').stderr.includes(`WARNING: ${subject}`) ? true : undefined,
    );
    await watcher.stop();
    const remedy = (await causes()).find((finding) => finding.subject === subject)?.remedy ?? '';
    assert.equal(remedy, 'docker service update --network-add back web');
    cluster.must('node1', `${remedy} --detach --update-parallelism 0`);
    await untilHealthy();
  });

  await t.test('a stopped daemon is a finding, and a restarted one is none', async () => {
    await cluster.lab.stopDaemon('node2', 'SIGTERM');
    try {
      const look = () => examine(cluster, { Only: ['control'] });
      const first = await look();
      // A keeper that has opened the gossip's port, but has not joined yet, looks like a busy daemon.
      const { findings } = first.verdict === 'unknown' ? await look() : first;
      assert.deepEqual(linesOf(findings.filter(({ severity }) => severity !== 'note')), [
        'control: node2 does not answer node1',
      ]);
    } finally {
      await cluster.lab.startDaemon('node2');
    }
    assert.deepEqual(await found(), [], 'the restart raises a false alarm');
  });

  await t.test('leftovers, overlapping routes and tables that another program keeps changing are found', async () => {
    // Only tasks with a port of the routing mesh have a table: that of their return path.
    const id = cluster.must('node1', 'docker ps -q --filter name=^web.').trim();
    const pid = cluster.must('node1', ['docker', 'inspect', '--format', '{{.State.Pid}}', id]).trim();
    const flush = `while :; do nsenter --target ${pid} --net nft flush table netdev skein; sleep 0.1; done 2>/dev/null`;
    const loop = cluster.start('node1', ['sh', '-c', flush]);
    cluster.must('node1', ['sh', '-c', 'ip link add lost0 type bridge; ip link set lost0 alias skein:gateway:0123']);
    cluster.must('node2', 'ip route add 10.0.0.0/9 dev eth0');
    try {
      await assertFound([
        /^balancing: node1: another program keeps changing the nft table for the return path of container web\.[12]/,
        /^leftovers: node1: link lost0 belongs to no container/,
        /^addresses: node2: its route to 10\.0\.0\.0\/9 overlaps overlay networks$/,
      ]);
    } finally {
      await loop.stop('SIGKILL');
      cluster.must('node1', 'ip link delete lost0');
      cluster.must('node2', 'ip route delete 10.0.0.0/9');
      // The doctor reports tables that were changed in the last hour.
      cluster.skipFinalChecks('balancing');
    }
  });
}
