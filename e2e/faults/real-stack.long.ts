/** Traefik, PostgreSQL, Redis and an application on three managers, under steady load while policy begins and daemons come and go. */
import assert from 'node:assert/strict';
import { existsSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Cluster } from '../support/cluster.ts';
import { condaProgram } from '../support/conda.ts';
import { until } from '../support/patience.ts';
import { answered, assertNoFailure, failed, summary, underLoad } from '../support/under-load.ts';
import { writeStackImages } from './real-stack/images.ts';
import {
  assertDenialExplained,
  auditFile,
  containerOf,
  openIdleConnection,
  untilInForce,
  untilSuggested,
} from './real-stack/policy.ts';
import { updateApplication } from './real-stack/rolling-update.ts';

const { path: traefik, skip } = condaProgram('traefik');
const stackFile = join(import.meta.dirname, 'real-stack/stack.yml');
const hosts = { node1: '172.31.1.5', node2: '172.31.1.6', node3: '172.31.1.7' };
const names = Object.keys(hosts);
/** Port 80 leads to the host's own Traefik, and port 8080 through the routing mesh. */
const entrances = [...Object.values(hosts), `${hosts.node1}:8080`];
/**
 * A lookup right after a daemon's crash is repeated after 5 s (ADR 0020). The request's programs then need processors and the
 * disk, which other labs can take for seconds.
 */
const timeoutSeconds = 30;
const sources = entrances.map((name) => ({
  name,
  host: 'outside',
  url: `http://${name}/cgi-bin/order`,
  timeoutSeconds,
}));
/** Each request starts three programs. */
const requestsPerSecond = 1;

const get = (cluster: Cluster, url: string): string => cluster.must('outside', `curl -fsS --max-time 10 ${url}`);

/** @param override the text of a second stack file. */
function deployFiles(cluster: Cluster, override = 'services: {}'): void {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-real-stack-'));
  const second = join(directory.path, 'override.yml');
  writeFileSync(second, override);
  const options = ['--detach=true', '--resolve-image=never', `--compose-file=${stackFile}`, `--compose-file=${second}`];
  cluster.must('node1', ['env', `TRAEFIK=${traefik}`, 'docker', 'stack', 'deploy', ...options, 'shop']);
}

async function deploy(cluster: Cluster): Promise<void> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-real-stack-'));
  const archives = await writeStackImages(directory.path);
  await Promise.all(names.map((host) => cluster.mustAsync(host, ['docker', 'load', '--input', archives.base])));
  cluster.must('node1', ['docker', 'load', '--input', archives.postgres]);
  cluster.must('node1', 'docker secret create password -', { input: 'of-this-test' });
  deployFiles(cluster);
  await until(
    () => `all tasks run:\n${cluster.must('node1', 'docker stack ps --no-trunc shop')}`,
    () => runningTasks(cluster).length === 8,
  );
  // Each Traefik takes turns between the three tasks.
  for (const { url } of sources)
    await until(`${url} answers`, () => [1, 2, 3].every(() => get(cluster, url) === 'ordered\n'));
}

function runningTasks(cluster: Cluster): string[] {
  const tasks = cluster.must('node1', ['docker', 'stack', 'ps', '--format={{.ID}} {{.CurrentState}}', 'shop']);
  return [...tasks.matchAll(/^(\w+) Running /gm)].map(([, id = '']) => id).sort();
}

/** Waits until `through` sees these managers well. @returns the leader. */
function untilLed(cluster: Cluster, through: string, managers: readonly string[]): Promise<string> {
  const format = '--format={{.Hostname}} {{.Status}} {{.ManagerStatus}}';
  return until(`${managers} are ready, and one of them leads`, () => {
    const nodes = cluster.must(through, ['docker', 'node', 'ls', format]);
    for (const name of managers) assert.match(nodes, new RegExp(`^${name} \\w+ (Leader|Reachable)$`, 'm'));
    return managers.find((name) => nodes.includes(`${name} Ready Leader`));
  });
}

/** @returns the number of orders in PostgreSQL and in Redis. */
function countOrders(cluster: Cluster): number[] {
  const script = `PGPASSWORD=$(cat /run/secrets/password) psql -h database -U shop -d postgres -Atc 'select count(*) from orders'
    redis-cli -h cache get orders`;
  // An update may leave a host without a task of the application.
  const host = names.find((name) => containerOf(cluster, name, 'application') !== '') ?? 'node1';
  const container = containerOf(cluster, host, 'application');
  return cluster.must(host, ['docker', 'exec', container, 'sh', '-ec', script]).trim().split('\n').map(Number);
}

const applicationLog = (cluster: Cluster, ...flags: string[]): string =>
  cluster.run('node3', ['docker', 'service', 'logs', ...flags, 'shop_application']).stderr;

test('a real stack loses no request while policy begins, daemons restart and the leader is killed', async (context) => {
  if (skip) return context.skip(skip);
  assert.ok(existsSync(traefik), `${traefik} is missing: run "sh scripts/setup.sh --full"`);
  await using cluster = await Cluster.start('real-stack', 3, { image: false, managers: 3 });
  const { lab } = cluster;
  await deploy(cluster);
  let tasks = runningTasks(cluster);

  const withoutLoss = (title: string, change: () => Promise<void>): Promise<void> =>
    context.test(title, async (step) => {
      const before = countOrders(cluster);
      const since = `--since=${new Date().toISOString()}`;
      const reports = await underLoad(cluster, sources, requestsPerSecond, change);
      step.diagnostic(summary(reports));
      if (reports.some(({ report }) => failed(report) > 0))
        step.diagnostic(applicationLog(cluster, since, '--timestamps').replaceAll(/^.* order \d+\n/gm, ''));
      assertNoFailure(reports);
      assert.deepEqual(
        countOrders(cluster),
        before.map((count) => count + answered(reports)),
      );
      assert.deepEqual(runningTasks(cluster), tasks);
    });

  await openIdleConnection(cluster);
  await withoutLoss('an audit suggests the labels that are then enforced', async () => {
    deployFiles(cluster, auditFile);
    deployFiles(cluster, await untilSuggested(cluster));
    await untilInForce(cluster);
    await assertDenialExplained(cluster);
  });

  await withoutLoss('each daemon restarts', async () => {
    for (const name of names) {
      await lab.stopDaemon(name, 'SIGTERM');
      await lab.startDaemon(name);
      await untilLed(cluster, name, names);
    }
  });

  await withoutLoss('the leader is killed, and returns after the election', async () => {
    const leader = await untilLed(cluster, 'node1', names);
    const others = names.filter((name) => name !== leader);
    await lab.stopDaemon(leader, 'SIGKILL');
    await untilLed(cluster, others[0] ?? '', others);
    await lab.startDaemon(leader);
    await untilLed(cluster, leader, names);
  });

  await withoutLoss('every Traefik finds a service that is created afterwards', async () => {
    cluster.must('node2', [
      ...'docker service create --detach --no-resolve-image --name late --network shop_front'.split(' '),
      '--label=traefik.enable=true',
      '--label=traefik.http.routers.late.rule=Path(`/late`)',
      '--label=traefik.http.services.late.loadbalancer.server.port=80',
      ...['base:1', 'sh', '-c', 'echo found >/tmp/late; exec httpd -f -h /tmp'],
    ]);
    for (const address of Object.values(hosts))
      await until(`${address} finds it`, () => get(cluster, `http://${address}/late`) === 'found\n');
  });

  await context.test('the application has logged every order', () => {
    const lines = applicationLog(cluster, '--raw').match(/^order \d+$/gm);
    assert.equal(new Set(lines).size, countOrders(cluster)[0]);
  });

  await withoutLoss('a rolling update replaces the application, whose new tasks get its rules', async () => {
    const old = cluster.must('node1', 'docker service ps --format={{.ID}} shop_application').trim().split('\n');
    const others = tasks.filter((id) => !old.includes(id));
    await updateApplication(cluster, names);
    const isReplaced = () => {
      tasks = runningTasks(cluster);
      return tasks.length === 8 && !tasks.some((id) => old.includes(id));
    };
    await until('only new tasks run', isReplaced);
    assert.deepEqual(
      tasks.filter((id) => others.includes(id)),
      others,
    );
  });
});
