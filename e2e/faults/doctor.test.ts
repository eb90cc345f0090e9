/** Faults on two hosts. `skein doctor` names the cause of each, and no other. e2e/faults/symptoms.test.ts has the symptoms. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { after, before, test } from 'node:test';
import { seededRandom } from '../../packages/gossip/src/simulation/seeded-random.ts';
import { testSeed } from '../../packages/skein/src/base/testing.ts';
import { injectFault, removeFault } from '../../packages/skein/src/lab/faults/index.ts';
import type { DoctorReport } from '../../packages/skein/src/observe/doctor/index.ts';
import type { FlowsReport } from '../../packages/skein/src/observe/traffic/types.ts';
import { Churn } from '../support/churn.ts';
import { Cluster, eventually } from '../support/cluster.ts';
import { onlyCauses } from '../support/health.ts';

/** `npm run test:churn` takes 20 minutes. */
const churnSeconds = Number(process.env.SKEIN_CHURN_SECONDS ?? 10);
const churnSeed = testSeed();
const nodes = churnSeconds < 60 ? 2 : 4;

let cluster: Cluster;
/** Holds a published port. */
let holder: ReturnType<Cluster['start']> | undefined;
before(async () => {
  cluster = await Cluster.start('doctor', nodes, { managers: 1 });
  cluster.must('node1', 'docker network create -d overlay shop');
  cluster.must('node1', 'docker network create -d overlay back');
  const run = (name: string, ...words: string[]): string =>
    cluster.must('node1', ['docker', 'service', 'create', '--quiet', '--name', name, ...words]);
  const server = ['ubuntu', 'httpd', '-f', '-p', '80'];
  run('web', '--network', 'shop', '--replicas', '2', '--replicas-max-per-node', '1', '--publish', '8080:80', ...server);
  // With this capability, it has an nft table.
  const global = ['--mode', 'global', '--cap-add', 'NET_ADMIN'];
  run('cache', '--network', 'back', ...global, 'ubuntu', 'sleep', 'infinity');
});
after(() => cluster[Symbol.asyncDispose]());

function examine(...options: string[]): DoctorReport {
  const { stdout, stderr, exitCode } = cluster.run('node1', [
    'skein',
    'doctor',
    '--format',
    'json',
    onlyCauses,
    ...options,
  ]);
  assert.notEqual(stdout, '', stderr);
  const report = JSON.parse(stdout) as DoctorReport;
  // A note says that a node was too busy to be checked.
  const findings = report.findings.filter(({ severity }) => severity !== 'note');
  assert.equal(exitCode, findings.length > 0 ? 1 : report.verdict === 'unknown' ? 2 : 0);
  return { ...report, findings };
}

/** Problems that last from the second test to the one that expects them, because programs have half a minute to listen. */
const listening = [
  'listener: nothing listens on port 90/tcp of idle',
  'listener: shy listens only on 127.0.0.1:91',
  'ports: node2: published port 9090/tcp belongs to another program',
] as const;

/** @returns `check: subject` of all findings, sorted. */
const linesOf = ({ findings }: DoctorReport): string[] =>
  findings.map(({ check, subject }) => `${check}: ${subject}`).sort();

/** The same without the lasting problems. */
const found = (...options: string[]): string[] =>
  linesOf(examine(...options)).filter((line) => !listening.some((each) => each === line));

/** Fails if a pattern matches no finding, or if a finding matches no pattern. */
function assertFound(expected: readonly RegExp[]): void {
  let findings: readonly string[] = [];
  const isMissing = (pattern: RegExp): boolean => !findings.some((line) => pattern.test(line));
  // Some faults count only after several repairs.
  for (let tries = 0; tries < 5 && (tries === 0 || expected.some(isMissing)); tries++) findings = found();
  assert.deepEqual(expected.filter(isMissing), [], findings.join('\n'));
  const others = findings.filter((line) => !expected.some((pattern) => pattern.test(line)));
  assert.deepEqual(others, [], 'other findings');
}

const inTask = (service: string, ...words: string[]): string[] => {
  const id = cluster.must('node1', `docker ps -q --filter name=^${service}.`).trim().split('\n')[0] ?? '';
  return ['docker', 'exec', id, ...words];
};

test('a healthy cluster has no findings, and prints one line', async () => {
  await eventually('a healthy cluster', () => (found().length === 0 ? true : undefined), 60_000);
  const line = await eventually('all checks pass', () => cluster.must('node1', 'skein doctor'), 60_000);
  assert.match(line, /^2 nodes, 2 services, 4 tasks: all 18 checks passed\. +\d+\.\d s\n$/);
  const own = await eventually('all checks pass on the worker', () => cluster.must('node2', 'skein doctor'), 60_000);
  assert.match(own, /^1 node: all 17 checks passed\. This node is a worker, so only this host/);
});

test('services whose programs do not listen, and a port that another program has, are no problem at first', () => {
  holder = cluster.start('node2', ['busybox', 'nc', '-l', '-p', '9090']);
  const create = 'docker service create --quiet --detach';
  cluster.must('node1', `${create} --name idle --publish 9090:90 ubuntu sleep infinity`);
  cluster.must('node1', `${create} --name shy --publish 9091:91 ubuntu httpd -f -p 127.0.0.1:91`);
  assert.deepEqual(found(), []);
});

test('skein flows counts known traffic as the interfaces do', async () => {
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
  const flow = await eventually(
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

for (const { names, findings } of faults) {
  test(`the doctor finds ${names.join(', ')}`, async () => {
    const injected: string[] = [];
    try {
      for (const name of names) {
        await injectFault(cluster.lab, name, { from: 'web.1', to: 'web.2' });
        injected.push(name);
      }
      assertFound(findings);
    } finally {
      for (const name of injected.reverse()) await removeFault(cluster.lab, name);
    }
    await eventually('a healthy cluster', () => (found().length === 0 ? true : undefined), 60_000);
  });
}

test('programs that do not listen are noted after half a minute', async () => {
  let findings: string[] = [];
  const isThere = (): true | undefined => {
    const { stdout } = cluster.run('node1', 'skein doctor --format json --only listener,ports');
    findings = linesOf(JSON.parse(stdout) as DoctorReport);
    return findings.join() === listening.join() ? true : undefined;
  };
  await eventually(() => `all findings: ${findings.join('; ')}`, isThere, 90_000);
  await holder?.stop('SIGKILL');
  cluster.must('node1', 'docker service rm idle shy');
});

test('findings appear in docker info, and saved facts give the same report elsewhere', async () => {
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
  await eventually(
    'a warning in docker info',
    () => (cluster.run('node1', 'docker info').stderr.includes(`WARNING: ${subject}`) ? true : undefined),
    90_000,
  );
  const remedy = examine().findings.find((finding) => finding.subject === subject)?.remedy ?? '';
  assert.equal(remedy, 'docker service update --network-add back web');
  cluster.must('node1', `${remedy} --detach --update-parallelism 0`);
  await eventually('the remedy helps', () => (found().length === 0 ? true : undefined), 60_000);
});

test('a stopped daemon is a finding, and not a failure of the doctor', async () => {
  await cluster.lab.stopDaemon('node2', 'SIGTERM');
  assert.deepEqual(found('--only', 'control'), ['control: node2 does not answer node1']);
  await cluster.lab.startDaemon('node2');
});

test(`${churnSeconds} s of changes without a false alarm, seed ${churnSeed}`, async () => {
  const churn = new Churn(cluster, seededRandom(churnSeed).next);
  const alarms: string[] = [];
  let changes = 0;
  for (const end = Date.now() + churnSeconds * 1000; Date.now() < end; changes++) {
    const change = await churn.change();
    const file = join(tmpdir(), `skein-churn-${churnSeed}-${changes}.json`);
    // Restarts and updates of all tasks at once have real symptoms.
    const { stdout, stderr } = cluster.run('node1', ['skein', 'doctor', onlyCauses, '--save', file]);
    const isHealthy = /checks passed/.test(stdout) && !/^(FAIL|WARN)/m.test(stdout);
    if (isHealthy) rmSync(file);
    else alarms.push(`${change}\n${stdout}${stderr}The facts are in ${file}`);
    console.log(`${new Date().toISOString().slice(11, 19)} ${change}: ${isHealthy ? 'healthy' : alarms.at(-1)}`);
  }
  churn.end();
  assert.deepEqual(alarms, [], `${alarms.length} false alarms after ${changes} changes`);
});

test('leftovers, overlapping routes and tables that another program keeps changing are found', async () => {
  // Only tasks with a port of the routing mesh have a table.
  const id = cluster.must('node1', 'docker ps -q --filter name=^web.').trim();
  const pid = cluster.must('node1', ['docker', 'inspect', '--format', '{{.State.Pid}}', id]).trim();
  const flush = `while :; do nsenter --target ${pid} --net nft flush table ip skein; sleep 0.1; done 2>/dev/null`;
  const loop = cluster.start('node1', ['sh', '-c', flush]);
  cluster.must('node1', ['sh', '-c', 'ip link add lost0 type bridge; ip link set lost0 alias skein:gateway:0123']);
  cluster.must('node2', 'ip route add 10.0.0.0/9 dev eth0');
  try {
    assertFound([
      /^balancing: node1: another program keeps changing the nft table of container web\.[12]/,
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
