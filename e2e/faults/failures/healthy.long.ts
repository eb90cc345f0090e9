/**
 * A healthy cluster changes all the time, and `skein doctor` may find nothing wrong. The first half has orderly updates, in which no
 * request may fail. The second has random changes that overlap, and restarts of daemons. SKEIN_MINUTES changes the duration.
 */
import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { seededRandom } from '../../../packages/gossip/src/simulation/seeded-random.ts';
import { testSeed } from '../../../packages/skein/src/base/testing.ts';
import { isProblem } from '../../../packages/skein/src/observe/doctor/index.ts';
import { symptomChecks } from '../../../packages/skein/src/observe/model/findings.ts';
import { Cluster } from '../../support/cluster.ts';
import { assertHealthy, onlyCauses } from '../../support/health.ts';
import { until } from '../../support/patience.ts';
import { Churn } from '../doctor/churn.ts';
import { examine } from '../doctor/examine.ts';

const minutes = Number(process.env.SKEIN_MINUTES ?? 10);
const halfMs = minutes * 30_000;
const pauseMs = 1_000;
const seed = testSeed();

/** Prints `ok HOST` for each request, or when and why it failed. Debian's static busybox crashes with the timeout option of wget. */
const client = (host: string): string =>
  `while sleep 0.5; do why=$(timeout 10 wget -q -O /dev/null http://${host}/etc/passwd 2>&1) && echo ok ${host} ||
    echo failed ${host} with $? at $(date +%T): $why; done`;

/** One round. Each command waits until its service has converged, and each service always has a task. */
const changes = (round: number): string[] => [
  `update --update-order start-first --env-add ROUND=a${round} web`,
  'rollback web',
  'scale web=4',
  `update --update-order stop-first --env-add ROUND=b${round} api`,
  'rollback api',
  'scale web=2',
  `update --update-order stop-first --rollback-order start-first --env-add ROUND=c${round} web`,
  'update --update-order start-first --force api',
  'rollback web',
];

async function updateInOrder(t: TestContext, cluster: Cluster): Promise<void> {
  const create = (flags: string, ...rest: string[]): Promise<string> => {
    const common = 'docker service create --quiet --no-resolve-image --network shop --stop-grace-period 1s';
    return cluster.mustAsync('node1', [...`${common} ${flags}`.split(' '), ...rest]);
  };
  const limits = '--limit-memory 64m --limit-cpu 1 --limit-pids 200 --health-interval 3s --health-start-period 1m';
  const server = [
    '--health-cmd=wget -q -O /dev/null http://127.0.0.1/etc/passwd',
    ...'ubuntu httpd -f -p 80'.split(' '),
  ];
  cluster.must('node1', 'docker network create -d overlay shop');
  await Promise.all([
    create(`--name web --replicas 2 --publish 8080:80 ${limits}`, ...server),
    create(`--name api --replicas 2 ${limits}`, ...server),
  ]);
  await create('--name client --mode global ubuntu sh -c', `(${client('web')}) & ${client('api')}`);
  await until('the doctor passes', async () => (await examine(cluster)).verdict === 'pass');
  const entrance = `${cluster.lab.hosts()[1]?.address}:8080`;
  const outside = cluster.start('outside', ['busybox', 'sh', '-c', client(entrance)]);
  const tasks = (): string[] =>
    cluster.must('node1', 'docker service ps --quiet --filter desired-state=running web api').trim().split('\n');
  const firstTasks = tasks();

  const end = performance.now() + halfMs;
  const made: string[] = [];
  const alarms: string[] = [];
  const verdicts: string[] = [];
  let isChanging = true;
  const change = async (): Promise<void> => {
    for (let round = 1; ; round++)
      for (const words of changes(round)) {
        // Even a slow machine makes each kind of change.
        if (round > 1 && performance.now() > end) return;
        made.push(`${new Date().toISOString().slice(11, 19)} ${words}`);
        await cluster.mustAsync('node1', `docker service ${words}`, { timeoutMs: 300_000 });
      }
  };
  const ask = async (): Promise<void> => {
    for (; isChanging; await sleep(pauseMs)) {
      const { verdict, findings } = await examine(cluster);
      verdicts.push(verdict);
      for (const { subject, cause } of findings.filter(isProblem)) alarms.push(`${made.at(-1)}: ${subject}: ${cause}`);
    }
  };
  const outcomes = await Promise.allSettled([change().finally(() => (isChanging = false)), ask()]);
  const { stdout } = await outside.stop('SIGKILL');
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;

  const logs = await cluster.mustAsync('node1', 'docker service logs --raw client');
  const requests = `${stdout}${logs}`.split('\n').filter(Boolean);
  const failed = requests.filter((line) => !line.startsWith('ok '));
  const passed = verdicts.filter((verdict) => verdict === 'pass').length;
  t.diagnostic(`${made.length} changes; ${failed.length} of ${requests.length} requests failed`);
  t.diagnostic(`${passed} of ${verdicts.length} examinations passed`);
  assert.deepEqual(
    { failed, alarms },
    { failed: [], alarms: [] },
    [...failed, ...alarms, 'Changes:', ...made].join('\n'),
  );
  assert.deepEqual(new Set(requests), new Set(['ok web', 'ok api', `ok ${entrance}`]), 'each client was served');
  assert.deepEqual(
    tasks().filter((id) => firstTasks.includes(id)),
    [],
    'the updates have replaced each task',
  );
  assert.ok(passed > 0, 'the checks ran');
  await assertHealthy(cluster.lab, []);
}

async function changeAtRandom(cluster: Cluster): Promise<void> {
  const churn = new Churn(cluster, seededRandom(seed).next);
  const alarms: string[] = [];
  let count = 0;
  for (const end = performance.now() + halfMs; performance.now() < end; count++) {
    const change = await churn.change();
    const file = join(tmpdir(), `skein-churn-${seed}-${count}.json`);
    // Restarts and updates of all tasks at once have real symptoms.
    const { stdout, stderr } = cluster.run('node1', ['skein', 'doctor', onlyCauses, '--save', file]);
    const isHealthy = /checks passed/.test(stdout) && !/^(FAIL|WARN)/m.test(stdout);
    if (isHealthy) rmSync(file);
    else alarms.push(`${change}\n${stdout}${stderr}The facts are in ${file}`);
    console.log(`${new Date().toISOString().slice(11, 19)} ${change}: ${isHealthy ? 'healthy' : alarms.at(-1)}`);
  }
  churn.end();
  assert.deepEqual(alarms, [], `${alarms.length} false alarms after ${count} changes`);
}

test(`${minutes} minutes of changes without a false alarm`, { timeout: (minutes + 10) * 60_000 }, async (t) => {
  assert.ok(minutes > 0, `SKEIN_MINUTES=${process.env.SKEIN_MINUTES}: use a number above 0`);
  await using cluster = await Cluster.start('healthy', 4, { managers: 3 });
  await t.test('no request fails during updates, with three managers', (step) => updateInOrder(step, cluster));

  cluster.must('node1', 'docker service rm web api client');
  // So that the second half also restarts a swarm's only manager.
  for (const host of ['node2', 'node3']) {
    cluster.must('node1', `docker node demote ${host}`);
    const isManager = () => cluster.must(host, 'docker info --format {{.Swarm.ControlAvailable}}') !== 'false\n';
    await until(`${host} is a worker`, () => !isManager());
  }
  await assertHealthy(cluster.lab, symptomChecks);
  await t.test(`random changes and restarts, with one manager: seed ${seed}`, () => changeAtRandom(cluster));
});
