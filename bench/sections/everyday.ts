/** Everyday commands: images, logs, and large streams of `exec` and `cp`. Docker's client runs each command on a worker. */
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { end, spawnOwned } from '../probe.ts';
import type { Swarm } from '../stage/swarm.ts';
import type { Bench, Section } from '../types.ts';

const host = 'node2';
const registry = '127.0.0.1:5000';
const image = `${registry}/app`;
const checkout = join(import.meta.dirname, '../..');
/** Real files: programs, and many small sources. Each folder becomes a layer. */
const layers = [
  dirname(process.execPath),
  join(checkout, 'node_modules/@typescript'),
  '/usr/include',
  join(checkout, 'packages/skein/src'),
  '/usr/share/perl',
];
const logLine =
  '10.0.1.7 - - [31/Dec/2026:12:00:00 +0000] GET /api/items?page=2 HTTP/1.1 200 5120 Mozilla/5.0 X11 Linux';
const timeoutMs = 200_000;
const askEveryMs = 100;

/** Scripts for a shell. Only `timed` counts. A step may use what the one before it has left. */
interface Step {
  readonly title: string;
  readonly before?: string;
  readonly timed: string;
  readonly after?: string;
}

const transfers: Readonly<Record<string, Step>> = {
  pull: { title: '`docker pull`', timed: `docker pull -q ${image}` },
  save: { title: '`docker save`', timed: `docker save ${image}`, after: `docker rmi ${image}` },
  'pull.slow': {
    title: '`docker pull` at 200 Mbit/s',
    before: 'tc qdisc add dev lo root tbf rate 200mbit burst 256k latency 50ms',
    timed: `docker pull -q ${image}`,
    after: `tc qdisc delete dev lo root; docker rmi ${image}`,
  },
  load: { title: '`docker load`', timed: 'docker load -qi app.tar', after: `docker rmi ${image}` },
  'exec.in': { title: '`docker exec`, 300 MB of input', timed: 'docker exec -i box sh -c "cat >/dev/null" <big' },
  'exec.out': { title: '`docker exec`, 300 MB of output', timed: 'docker exec box cat /big' },
  'cp.in': { title: '`docker cp`, 300 MB into a container', timed: 'docker cp big box:/copy' },
  'cp.out': {
    title: '`docker cp`, 300 MB out of a container',
    timed: 'docker cp box:/copy -',
    after: 'docker exec box rm /copy',
  },
};
const steps: Readonly<Record<string, Step>> = {
  ...transfers,
  'log.write': {
    title: 'a container logs 500,000 lines',
    before: `docker create --name talker --log-opt max-size=1g ubuntu sh -c "yes '${logLine}' | head -500000"`,
    timed: 'docker start talker; test "$(docker wait talker)" = 0',
  },
  'log.read': { title: '`docker logs` of those lines', timed: 'docker logs talker', after: 'docker rm talker' },
  exec: { title: '`docker exec`, 10 short commands', timed: 'for _ in $(seq 10); do docker exec box true; done' },
  run: { title: '`docker run --rm`, 5 times', timed: 'for _ in $(seq 5); do docker run --rm ubuntu true; done' },
};

export const everyday: Section = {
  name: 'everyday',
  title: 'images, logs and streams',
  budgetSeconds: 600,
  measures: {
    ...Object.fromEntries(
      Object.entries(steps).map(([name, { title }]) => [`everyday.${name}`, { title, unit: 's', better: 'lower' }]),
    ),
    'everyday.answer': { title: 'slowest answer of the API during the transfers', unit: 'ms', better: 'lower' },
  },
  async run(bench) {
    await using made = new AsyncDisposableStack();
    const folder = made.use(mkdtempDisposableSync(join(tmpdir(), 'skein-everyday-'))).path;
    const swarms: Swarm[] = [];
    for (const engine of bench.stage.engines) swarms.push(await bench.stage.swarm(engine));
    for (const swarm of swarms) await startRegistry(swarm, folder, made);
    await makeInputs(await bench.stage.swarm('dockerd'), folder);
    for (const swarm of swarms) {
      await shell(swarm, folder, 'docker run -d --name box -v "$PWD/big:/big:ro" ubuntu sleep 100000');
      made.defer(() => shell(swarm, folder, 'docker rm -f box'));
    }
    for (const _round of bench.rounds()) await playRound(bench, swarms, folder);
  },
};

async function playRound(bench: Bench, swarms: readonly Swarm[], folder: string): Promise<void> {
  const slowest = new Map<Swarm, number>();
  for (const [name, { before = ':', timed, after = ':' }] of Object.entries(steps)) {
    for (const swarm of swarms) {
      // No contestant should wait for the writes of another.
      await shell(swarm, folder, `${before}; sync`);
      const begin = performance.now();
      const work = shell(swarm, folder, timed).then(() =>
        bench.record(`everyday.${name}`, swarm.contestant, (performance.now() - begin) / 1000),
      );
      const [, answerMs] = await Promise.all([work, name in transfers ? slowestAnswer(swarm, work) : 0]);
      slowest.set(swarm, Math.max(slowest.get(swarm) ?? 0, answerMs));
      await shell(swarm, folder, after);
    }
  }
  for (const [swarm, ms] of slowest) bench.record('everyday.answer', swarm.contestant, ms);
}

async function slowestAnswer(swarm: Swarm, work: Promise<void>): Promise<number> {
  let slowestMs = 0;
  while (await Promise.race([work, sleep(askEveryMs, true)])) {
    const begin = performance.now();
    await swarm.call(host, 'GET', '/containers/json');
    slowestMs = Math.max(slowestMs, performance.now() - begin);
  }
  return slowestMs;
}

async function shell({ cluster, engines }: Swarm, folder: string, script: string): Promise<void> {
  const start = `cd "$0"; exec >/dev/null; docker() { command ${engines.docker(host, []).join(' ')} "$@"; }`;
  await cluster.mustAsync(host, ['sh', '-ec', `${start}; ${script}`, folder], { timeoutMs });
}

/** The registries of all contestants serve one folder. */
async function startRegistry(swarm: Swarm, folder: string, made: AsyncDisposableStack): Promise<void> {
  const file = join(folder, 'registry.yml');
  const storage = { filesystem: { rootdirectory: join(folder, 'registry') } };
  writeFileSync(file, JSON.stringify({ version: 0.1, storage, http: { addr: registry } }));
  const child = spawnOwned(['nsenter', `--net=${swarm.namespace(host)}`, 'docker-registry', 'serve', file]);
  made.defer(() => end(child));
  for (const log of [child.stdout, child.stderr]) log.resume();
  await swarm.until('the registry listens', async () =>
    (await swarm.cluster.mustAsync(host, 'ss -ltn')).includes(registry),
  );
}

async function makeInputs(swarm: Swarm, folder: string): Promise<void> {
  const commits = layers.map(
    (files, index) =>
      `id=$(docker create ${image} true); docker cp -L '${files}/.' $id:/layer-${index}; docker commit $id ${image}; docker rm $id`,
  );
  const keep = `docker push ${image}; docker save -o app.tar ${image}; docker rmi ${image}; docker image prune -f`;
  for (const script of [`docker tag ubuntu ${image}`, ...commits, keep, 'head -c 300MB /dev/urandom >big'])
    await shell(swarm, folder, script);
}
