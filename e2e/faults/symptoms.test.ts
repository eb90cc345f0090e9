/**
 * Random faults hit an application on three managers. Whenever its requests keep failing, `skein doctor` does not pass, and it
 * passes again after the repair. SKEIN_FAULTS is the number of faults, and SKEIN_SEED chooses them.
 */
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { seededRandom } from '../../packages/gossip/src/simulation/seeded-random.ts';
import { testSeed } from '../../packages/skein/src/base/testing.ts';
import { type DoctorReport, isProblem } from '../../packages/skein/src/observe/doctor/index.ts';
import { Cluster, eventually } from '../support/cluster.ts';
import { databaseHost, outageFaults } from '../support/outage-faults.ts';

const count = Number(process.env.SKEIN_FAULTS ?? 5);
const seed = testSeed();
const patienceMs = 180_000;
/** Requests keep failing if some fail in this many rounds in a row. A round is a pause and a run of the doctor. */
const lasting = { rounds: 6, pauseMs: 2_000 } as const;

const flags = mkdtempSync(join(tmpdir(), 'skein-symptoms-'));
/** The clients add a line for each failed request. */
const failures = (): number => readFileSync(join(flags, 'failed'), 'utf8').length;
/** Debian's static busybox crashes with the timeout option of wget. */
const load = (directory: string, urls: readonly string[]): string =>
  `while sleep 1; do for url in ${urls.join(' ')}; do
    (timeout 2 wget -q -O /dev/null http://$url/etc/passwd || echo >>${directory}/failed) 2>/dev/null &
  done; done`;
const database = `while [ ! -e /flags/crash ]; do
  if [ -e /flags/deaf ]; then kill $server 2>/dev/null; server=
  elif [ -z "$server" ]; then httpd -f -p 5432 & server=$!; fi
  sleep 0.5
done; exit 1`;

let cluster: Cluster;
let outside: ReturnType<Cluster['start']> | undefined;
before(async () => {
  writeFileSync(join(flags, 'failed'), '');
  cluster = await Cluster.start('symptoms', 3, { managers: 3 });
  cluster.must('node1', 'docker swarm update --autolock');
  cluster.must('node1', 'docker network create -d overlay shop');
  const create = (name: string, options: string, script: string): string => {
    const common = `--detach --network shop --stop-grace-period 1s --restart-delay 1s --mount type=bind,src=${flags},dst=/flags`;
    const words = `docker service create --no-resolve-image --name ${name} ${common} ${options} ubuntu sh -c`;
    return cluster.must('node1', [...words.split(' '), script]);
  };
  create('db', `--constraint node.hostname==${databaseHost}`, database);
  // With IPv6 turned off, a task has no IPv6 route back to the routing mesh. That is not a fault.
  const web = '--mode global --publish 8080:80 --publish 8081:80 --sysctl net.ipv6.conf.all.disable_ipv6=1';
  create('web', web, `httpd -p 80; ${load('/flags', ['db:5432'])}`);
  await eventually(
    'all tasks run',
    () => cluster.must('node1', 'docker service ls --format {{.Replicas}}') === '1/1\n3/3\n' || undefined,
    patienceMs,
  );
  const entrances = ['172.31.1.5:8080', '172.31.1.6:8081', '172.31.1.7:8081'];
  outside = cluster.start('outside', ['busybox', 'sh', '-c', load(flags, entrances)]);
});
after(async () => {
  await outside?.stop('SIGKILL');
  try {
    await cluster[Symbol.asyncDispose]();
  } finally {
    rmSync(flags, { recursive: true });
  }
});

function examine(): DoctorReport {
  const { stdout, stderr, exitCode } = cluster.run('node1', 'skein doctor --format json');
  assert.notEqual(stdout, '', stderr);
  const report = JSON.parse(stdout) as DoctorReport;
  assert.equal(exitCode, { pass: 0, warn: 1, fail: 1, unknown: 2 }[report.verdict]);
  return report;
}

const linesOf = ({ findings }: DoctorReport): string[] => findings.map(({ check, subject }) => `${check}: ${subject}`);

async function untilHealthy(): Promise<void> {
  let report: DoctorReport | undefined;
  const isHealthy = (): true | undefined => {
    report = examine();
    return report.verdict === 'pass' || undefined;
  };
  await eventually(() => `the doctor passes: ${JSON.stringify(report?.findings)}`, isHealthy, patienceMs);
}

test('a healthy application passes, and so does a trace from a service to its own name', async () => {
  await untilHealthy();
  const trace = cluster.run('node1', 'skein trace --hops db db:5432');
  assert.equal(trace.exitCode, 0, trace.stdout);
  assert.match(cluster.run('node1', 'skein trace db db:81').stdout, /no program listens on port 81/);
});

test('a rolling update is not a failure', async () => {
  cluster.must('node1', 'docker service update --detach --force --update-monitor 1s web');
  const isComplete = (): true | undefined => {
    const report = examine();
    // A busy machine may delay nodes and packets, which the doctor is right to report.
    const alarms = report.findings.filter((each) => each.check === 'services' || each.cause?.includes('refused'));
    assert.deepEqual(alarms.filter(isProblem), []);
    return (
      cluster.must('node1', 'docker service inspect --format {{.UpdateStatus}} web').includes('completed') || undefined
    );
  };
  for (const end = Date.now() + patienceMs; !isComplete(); await sleep(500))
    assert.ok(Date.now() < end, 'the update ends');
  await untilHealthy();
});

const { next: random } = seededRandom(seed);
const remaining: (typeof outageFaults)[number][] = [];
for (let number = 1; number <= count; number++) {
  // Each fault comes once before any comes again.
  if (remaining.length === 0) remaining.push(...outageFaults);
  const [fault = assert.fail()] = remaining.splice(Math.floor(random() * remaining.length), 1);
  const victim = random() < 0.5 ? 'node2' : 'node3';
  test(`seed ${seed}, fault ${number}: ${fault.name} (${victim})`, async (context) => {
    const repair = await fault.inject({ cluster, flags, victim });
    try {
      let missed = 0;
      for (const end = Date.now() + patienceMs; ; ) {
        const failed = failures();
        await sleep(lasting.pauseMs);
        const report = examine();
        const lines = linesOf(report);
        missed = failures() > failed && report.verdict === 'pass' ? missed + 1 : 0;
        assert.ok(missed < lasting.rounds, `requests keep failing, and the doctor passes: ${lines.join('; ')}`);
        assert.ok(Date.now() < end, `no finding matches ${fault.finding}: ${lines.join('; ')}`);
        if (report.verdict === 'pass' || !lines.some((line) => fault.finding.test(line))) continue;
        context.diagnostic(lines.join('; '));
        break;
      }
    } finally {
      await repair();
    }
    await untilHealthy();
  });
}
