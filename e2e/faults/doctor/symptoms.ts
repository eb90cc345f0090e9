/** Whenever an application's requests keep failing, `skein doctor` does not pass. It passes again after the repair. */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { isProblem } from '../../../packages/skein/src/observe/doctor/index.ts';
import type { Cluster } from '../../support/cluster.ts';
import { patienceMs, until } from '../../support/patience.ts';
import { examine, linesOf } from './examine.ts';
import { databaseHost, type OutageFault } from './outage-faults.ts';

/** Requests keep failing if some fail in this many rounds in a row. A round is a pause and a run of the doctor. */
const lasting = { rounds: 6, pauseMs: 2_000 } as const;

/** Adds a line to a file for each failed request. Debian's static busybox crashes with the timeout option of wget. */
const load = (directory: string, urls: readonly string[]): string =>
  `while sleep 1; do for url in ${urls.join(' ')}; do
    (timeout 2 wget -q -O /dev/null http://$url/etc/passwd || echo >>${directory}/failed) 2>/dev/null &
  done; done`;
const database = `while [ ! -e /flags/crash ]; do
  if [ -e /flags/deaf ]; then kill $server 2>/dev/null; server=
  elif [ -z "$server" ]; then httpd -f -p 5432 & server=$!; fi
  sleep 0.5
done; exit 1`;

async function startApplication(cluster: Cluster, flags: string): Promise<void> {
  writeFileSync(join(flags, 'failed'), '');
  cluster.must('node1', 'docker network create -d overlay store');
  const create = (name: string, options: string, script: string): string => {
    const common = `--detach --network store --stop-grace-period 1s --restart-delay 1s --mount type=bind,src=${flags},dst=/flags`;
    const words = `docker service create --no-resolve-image --name ${name} ${common} ${options} ubuntu sh -c`;
    return cluster.must('node1', [...words.split(' '), script]);
  };
  const replicas = (): string => cluster.must('node1', 'docker service ls --format {{.Replicas}}');
  create('db', `--constraint node.hostname==${databaseHost}`, database);
  // The doctor would remember failed requests for a while.
  await until('the database runs', () => replicas() === '1/1\n');
  // With IPv6 turned off, a task has no IPv6 route back to the routing mesh. That is not a fault.
  const web = '--mode global --publish 8080:80 --publish 8081:80 --sysctl net.ipv6.conf.all.disable_ipv6=1';
  create('web', web, `httpd -p 80; ${load('/flags', ['db:5432'])}`);
  const nodes = cluster.lab.hosts().length;
  await until('all tasks run', () => replicas() === `1/1\n${nodes}/${nodes}\n`);
}

/** Deploys the application, plays the faults, and removes it. */
export async function findSymptoms(
  t: TestContext,
  cluster: Cluster,
  plays: readonly { readonly fault: OutageFault; readonly victim: string }[],
): Promise<void> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-symptoms-'));
  const flags = directory.path;
  const failures = (): number => readFileSync(join(flags, 'failed'), 'utf8').length;
  await startApplication(cluster, flags);
  const entrances = cluster.lab.hosts().map(({ address }, index) => `${address}:${index === 0 ? 8080 : 8081}`);
  const outside = cluster.start('outside', ['busybox', 'sh', '-c', load(flags, entrances)]);
  const untilHealthy = () =>
    until('the doctor passes', async () => {
      const { verdict, findings } = await examine(cluster);
      return verdict === 'pass' || assert.fail(JSON.stringify(findings));
    });

  await t.test('a healthy application passes, and so does a trace from a service to its own name', async () => {
    await untilHealthy();
    const line = await until('all checks pass', () => cluster.must('node1', 'skein doctor'));
    const nodes = entrances.length;
    assert.match(
      line,
      RegExp(`^${nodes} nodes, 2 services, ${nodes + 1} tasks: all 18 checks passed\\. +\\d+\\.\\d s\\n$`),
    );
    cluster.must('node1', 'skein trace --hops db db:5432');
    assert.match(cluster.run('node1', 'skein trace db db:81').stdout, /no program listens on port 81/);
  });

  await t.test('a rolling update is not a failure', async () => {
    cluster.must('node1', 'docker service update --detach --force --update-monitor 1s web');
    const status = (): string => cluster.must('node1', 'docker service inspect --format {{.UpdateStatus}} web');
    for (const end = Date.now() + patienceMs; !status().includes('completed'); await sleep(1000)) {
      assert.ok(Date.now() < end, 'the update ends');
      const { findings } = await examine(cluster);
      // A busy machine may delay nodes and packets, which the doctor is right to report.
      const alarms = findings.filter((each) => each.check === 'services' || each.cause?.includes('refused'));
      assert.deepEqual(alarms.filter(isProblem), []);
    }
    await untilHealthy();
  });

  for (const { fault, victim } of plays) {
    await t.test(`${fault.name} (${victim})`, async (step) => {
      const repair = await fault.inject({ cluster, flags, victim });
      try {
        step.diagnostic(await untilFound(cluster, fault.finding, failures));
      } finally {
        await repair();
      }
      await untilHealthy();
    });
  }

  await outside.stop('SIGKILL');
  cluster.must('node1', 'docker service rm web db');
  await Promise.all([cluster.untilGone('web'), cluster.untilGone('db')]);
}

/** @returns all findings of the first report that has this one. */
async function untilFound(cluster: Cluster, finding: RegExp, failures: () => number): Promise<string> {
  let missed = 0;
  for (const end = Date.now() + patienceMs; ;) {
    const failed = failures();
    await sleep(lasting.pauseMs);
    const { verdict, findings } = await examine(cluster);
    const lines = linesOf(findings);
    if (verdict !== 'pass' && lines.some((line) => finding.test(line))) return lines.join('; ');
    missed = failures() > failed && verdict === 'pass' ? missed + 1 : 0;
    assert.ok(missed < lasting.rounds, `requests keep failing, and the doctor passes: ${lines.join('; ')}`);
    assert.ok(Date.now() < end, `no finding matches ${finding}: ${lines.join('; ')}`);
  }
}
