/** Managers and a worker that are far apart, on lines that lose packets. SKEIN_MINUTES changes the duration. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { loadavg } from 'node:os';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Timeline } from '../../packages/skein/src/base/engine-api/index.ts';
import type { DoctorReport } from '../../packages/skein/src/observe/doctor/index.ts';
import { callApi } from '../support/api.ts';
import { Cluster } from '../support/cluster.ts';
import { until } from '../support/patience.ts';
import { Webhook } from '../support/webhook.ts';

const minutes = Number(process.env.SKEIN_MINUTES ?? 10);
const managers = ['node1', 'node2', 'node3'];
/** node1 has no line. Between two other hosts both lines count, so node3 and node4 are 470 ms apart, and lose 2 % each way. */
const delaysMs = { node2: 80, node3: 150, node4: 320 };
const lossPercent = 1;
/** These services never change, so their tasks have to stay. `rolling` is deployed again and again. */
const steady = ['web', 'db', 'client'];
/** Each client logs a line for each request. */
const requests =
  'while sleep 1; do for host in web db; do timeout 30 wget -qO /dev/null $host/etc/passwd && echo ok || echo failed $host; done; done';

const docker = (cluster: Cluster, host: string, words: string, ...rest: string[]): Promise<string> =>
  cluster.mustAsync(host, ['docker', ...words.split(' '), ...rest], { timeoutMs: 300_000 });

async function deploy(cluster: Cluster): Promise<void> {
  const create = (words: string, ...rest: string[]) =>
    docker(cluster, 'node1', `service create --quiet --no-resolve-image --init --network shop ${words}`, ...rest);
  const server = 'ubuntu httpd -f -p 80';
  await docker(cluster, 'node1', 'network create -d overlay shop');
  await Promise.all([
    create(`--name web --mode global --publish 8080:80 ${server}`),
    create(`--name db --constraint node.hostname==node4 --mount src=rows,dst=/data ${server}`),
    create(`--name rolling --replicas 2 ${server}`),
  ]);
  await create('--name client --mode global ubuntu sh -c', requests);
}

async function examine(cluster: Cluster, host: string): Promise<DoctorReport> {
  const { status, body } = await callApi(cluster.lab.host(host).paths.socket, 'POST', '/skein/doctor', {});
  assert.equal(status, 200, JSON.stringify(body));
  return body as DoctorReport;
}

const logOf = (cluster: Cluster, host: string): string[] =>
  readFileSync(cluster.lab.host(host).paths.log, 'utf8').split('\n');

/** An election changes the leader, or leaves these lines in a log. */
const electionsOf = async (cluster: Cluster) => ({
  nodes: await docker(cluster, 'node1', 'node ls --format {{.Hostname}}/{{.Status}}/{{.ManagerStatus}}'),
  lines: managers.flatMap((host) => logOf(cluster, host).filter((line) => /election|leads the swarm/.test(line))),
});

const tasksOf = async (cluster: Cluster): Promise<string> =>
  docker(cluster, 'node1', 'service ps --format {{.ID}}/{{.Name}}/{{.DesiredState}}', ...steady);

test('distance causes no election, no replaced task and no alarm', { timeout: (minutes + 15) * 60_000 }, async (t) => {
  assert.ok(minutes > 0, `SKEIN_MINUTES=${process.env.SKEIN_MINUTES}: use a number above 0`);
  await using cluster = await Cluster.start('distance', 4, { managers: 3, symptoms: true });
  const webhook = await Webhook.start(cluster);
  await cluster.mustAsync('node1', `skein swarm update --alert-webhook ${webhook.address}`);
  await deploy(cluster);
  await until('the doctor passes', async () => (await examine(cluster, 'node1')).verdict === 'pass');
  const before = { elections: await electionsOf(cluster), tasks: await tasksOf(cluster) };
  const since = new Date().toISOString();
  await Promise.all(Object.entries(delaysMs).map(([host, delayMs]) => cluster.setLine(host, { delayMs, lossPercent })));

  const complaints: string[] = [];
  const end = performance.now() + minutes * 60_000;
  /** Repeats a step on each manager in turn. The step returns what it has seen go wrong. */
  const repeat = async (name: string, pauseMs: number, step: (host: string, round: number) => Promise<string>) => {
    for (let round = 0; performance.now() < end; round++) {
      const [host = '', begin] = [managers[round % managers.length], performance.now()];
      const complaint = await step(host, round).catch(String);
      const seconds = ((performance.now() - begin) / 1000).toFixed(1);
      // The load tells a busy machine from a fault.
      const line = `${new Date().toISOString().slice(11, 19)} ${name} on ${host}: ${seconds} s, load ${loadavg()[0]} ${complaint}`;
      console.log(line);
      if (complaint !== '') complaints.push(line);
      await sleep(Math.max(0, Math.min(pauseMs, end - performance.now())));
    }
  };
  const traces = ['client db:80', 'outside :8080', 'db web:80 --hops'];
  await Promise.all([
    repeat('doctor', 8_000, async (host) => {
      const { verdict, findings } = await examine(cluster, host);
      return verdict === 'pass' ? '' : JSON.stringify(findings);
    }),
    repeat('trace', 20_000, async (host, round) => {
      await cluster.mustAsync(host, `skein trace ${traces[Math.floor(round / managers.length) % traces.length]}`);
      return '';
    }),
    repeat('update', 30_000, async (host, round) => {
      await cluster.mustAsync(host, `skein service update --quiet --env-add ROUND=${round} rolling`);
      return '';
    }),
  ]);

  await t.test('the leader and all nodes have stayed', async () => {
    assert.deepEqual(await electionsOf(cluster), before.elections);
  });
  await t.test('no task was replaced, and no request has failed', async () => {
    assert.equal(await tasksOf(cluster), before.tasks);
    const log = await docker(cluster, 'node1', `service logs --raw --since ${since} client`);
    console.log(`${log.match(/^ok$/gm)?.length} requests`);
    assert.deepEqual([...new Set(log.trim().split('\n'))], ['ok']);
  });
  await t.test('no doctor, trace or update has failed, and no alarm was sent', async () => {
    assert.deepEqual([...complaints, ...webhook.alarms()], []);
    const { Entries }: Timeline = JSON.parse(await cluster.mustAsync('node1', 'skein timeline --format json'));
    assert.deepEqual(
      Entries.filter(({ Kind, Time }) => Time >= since && !Kind.startsWith('service-')),
      [],
    );
  });
  await t.test('the doctor shows the round trips', async () => {
    const { stdout } = await cluster.runAsync('node3', 'skein doctor');
    console.log(stdout);
    const shown = (pair: string): number => Number(new RegExp(`^  ${pair} +(\\d+) ms$`, 'm').exec(stdout)?.[1]);
    assert.ok(shown('node1 <-> node2') >= 80 && shown('node3 <-> node4') >= 470, stdout);
  });
  await t.test('the doctor finds heavy loss on such a line', async () => {
    cluster.skipFinalChecks();
    await cluster.setLine('node2', { lossPercent: 6 });
    await until('it reports the loss', async () => {
      const { findings } = await examine(cluster, 'node1');
      return findings.some(({ kind, about }) => kind === 'tunnel-loses-packets' && about?.nodes?.includes('node2'));
    });
  });
});
