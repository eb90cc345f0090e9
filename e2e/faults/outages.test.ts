/**
 * Cuts off hosts, and freezes and restarts daemons, at random, while each task holds an exclusive lock on its volume. No
 * two tasks may ever want the same lock, and every service must recover. SKEIN_OUTAGES sets the number of outages,
 * SKEIN_SEED replays a series.
 */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { seededRandom } from '../../packages/gossip/src/simulation/seeded-random.ts';
import { testSeed } from '../../packages/skein/src/base/testing.ts';
import { Cluster, eventually } from '../support/cluster.ts';
import { layerOf, programFiles, writeImages, writeLayer } from '../support/images.ts';
import { writeUbuntuRootfs } from '../support/ubuntu.ts';

const outages = Number(process.env.SKEIN_OUTAGES ?? 4);
const seed = testSeed();
const hosts = ['node1', 'node2', 'node3', 'node4'] as const;
type Host = (typeof hosts)[number];
/** More than three missed heartbeats. The shortest outages are not noticed at all. */
const longestOutageMs = 18_000;
const longestPauseMs = 5_000;
/** Six heartbeats that a restarted manager grants each node, and time to replace tasks. */
const recoveryMs = 90_000;
const timeoutMs = 120_000 + recoveryMs + outages * 40_000;

/** Acts like a database: it locks its volume and takes a while to stop. It logs when the lock is taken. */
const database = `
exec 9>/data/lock
flock -n 9 || { echo "$(hostname) at $(date +%T)" >>/data/contested; flock 9; }
trap "sleep 3; exit 0" TERM
while :; do sleep 1 & wait $!; done`;
/** The services, with the number of tasks that must run in the end. */
const services = {
  pinned: { tasks: 1, options: ['--constraint=node.hostname==node2'] },
  roaming: { tasks: 2, options: ['--replicas=2'] },
  everywhere: { tasks: hosts.length, options: ['--mode=global'] },
} as const;
const names = Object.keys(services) as (keyof typeof services)[];

test(`${outages} outages, seed ${seed}: no lock is contested`, { timeout: timeoutMs }, async () => {
  await using cluster = await Cluster.start('outages', hosts.length, { image: false, managers: 1 });
  await loadImage(cluster);
  for (const name of names) createService(cluster, name);
  await allRun(cluster);
  const random = seededRandom(seed).next;
  for (let done = 0; done < outages; done++) {
    await playOutage(cluster, random);
    assert.equal(contested(cluster), '');
  }
  await allRun(cluster);
  assert.equal(contested(cluster), '');
});

/** `ubuntu` with flock(1), which its busybox lacks. */
async function loadImage(cluster: Cluster): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-outages-'));
  try {
    const rootfs = join(directory, 'rootfs.tar');
    await writeUbuntuRootfs(rootfs);
    const flock = await writeLayer(join(directory, 'flock.tar'), programFiles('/usr/bin/flock'));
    const archive = join(directory, 'images.tar');
    const config = { Env: ['PATH=/usr/bin:/bin'] };
    await writeImages(archive, [{ name: 'locker:latest', layers: [await layerOf(rootfs), flock], config }]);
    for (const host of hosts) cluster.must(host, ['docker', 'load', '--input', archive]);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

function createService(cluster: Cluster, name: keyof typeof services): void {
  cluster.must('node1', [
    ...['docker', 'service', 'create', '--detach', '--quiet', '--no-resolve-image', `--name=${name}`],
    ...services[name].options,
    ...[`--mount=type=volume,source=${name}-{{.Task.Slot}},target=/data`, '--stop-grace-period=20s'],
    ...['locker', 'sh', '-c', database],
  ]);
}

/** Requests that users may make during an outage. Each of them replaces tasks. */
const requests: Readonly<Record<string, (cluster: Cluster, name: keyof typeof services) => void>> = {
  'a forced update': (cluster, name) => {
    cluster.must('node1', ['docker', 'service', 'update', '--detach', '--quiet', '--force', name]);
  },
  'removal and creation': (cluster, name) => {
    cluster.must('node1', ['docker', 'service', 'rm', name]);
    createService(cluster, name);
  },
  'scaling to none and back': (cluster) => {
    for (const count of [0, services.roaming.tasks])
      cluster.must('node1', ['docker', 'service', 'scale', '--detach', `roaming=${count}`]);
  },
};

/** Disturbs one host for a while, sometimes right after a user's request. */
async function playOutage(cluster: Cluster, random: () => number): Promise<void> {
  const pick = <T>(choices: readonly T[]): T => choices[Math.floor(random() * choices.length)] as T;
  const host = pick(hosts);
  const kind = pick(['cut', 'cut', 'freeze', 'restart'] as const);
  const outageMs = Math.round(random() * longestOutageMs);
  const pauseMs = Math.round(random() * longestPauseMs);
  const [request, name] = [random() < 0.5 ? pick(Object.keys(requests)) : '', pick(names)];
  console.log(`${kind} ${host} for ${outageMs} ms, pause ${pauseMs} ms${request && `, after ${request} (${name})`}`);
  requests[request]?.(cluster, name);
  const end = await begin(cluster, host, kind);
  try {
    await sleep(outageMs);
  } finally {
    await end();
  }
  await sleep(pauseMs);
}

/** Starts an outage. @returns the function that ends it. */
async function begin(cluster: Cluster, host: Host, kind: 'cut' | 'freeze' | 'restart'): Promise<() => Promise<void>> {
  if (kind === 'restart') {
    await cluster.lab.stopDaemon(host, 'SIGKILL');
    return () => cluster.lab.startDaemon(host);
  }
  if (kind === 'freeze') {
    const { daemon } = cluster.lab.host(host);
    assert.ok(daemon !== undefined);
    process.kill(daemon, 'SIGSTOP');
    return async () => void process.kill(daemon, 'SIGCONT');
  }
  const link = ['ip', 'link', 'set', `to-${host}`];
  cluster.must('underlay', [...link, 'nomaster']);
  return async () => void cluster.must('underlay', [...link, 'master', 'underlay0']);
}

/** Waits until each service has its tasks, each task its container, and no other container is left running. */
async function allRun(cluster: Cluster): Promise<void> {
  let seen = '';
  const began = Date.now();
  await eventually(
    'every service runs',
    () => {
      const lines = names.flatMap((name) => {
        const filter = `--filter=label=com.docker.swarm.service.name=${name}`;
        return hosts.flatMap((host) =>
          cluster
            .must(host, ['docker', 'ps', '--format={{.Names}}', filter])
            .split('\n')
            .filter(Boolean)
            .map((task) => `${host} ${task}`),
        );
      });
      const listed = cluster
        .must('node1', [
          ...['docker', 'service', 'ps', '--filter=desired-state=running', '--no-trunc'],
          ...['--format={{.Node}} {{.Name}}.{{.ID}} {{.CurrentState}} {{.Error}}', ...names],
        ])
        .trim();
      seen = `containers:\n${lines.join('\n')}\ntasks:\n${listed}`;
      const running = listed.split('\n').filter((line) => line.includes(' Running '));
      const wanted = Object.values(services).reduce((sum, { tasks }) => sum + tasks, 0);
      if (running.length !== wanted || lines.length !== wanted) throw new Error(seen);
      for (const line of lines) if (!running.some((task) => task.startsWith(`${line} `))) throw new Error(seen);
      return true;
    },
    recoveryMs,
  );
  console.log(`all services run after ${Date.now() - began} ms`);
}

/** @returns the databases' log entries about taken locks, '' if there are none. */
function contested(cluster: Cluster): string {
  return hosts
    .map((host) => {
      const volumes = cluster.must(host, 'docker volume ls --quiet').split('\n').filter(Boolean);
      if (volumes.length === 0) return '';
      const folders = cluster.must(host, ['docker', 'volume', 'inspect', '--format={{.Mountpoint}}', ...volumes]);
      const files = folders
        .split('\n')
        .filter(Boolean)
        .map((folder) => `${folder}/contested`);
      const { stdout } = cluster.run(host, ['grep', '--no-messages', '', ...files]);
      return stdout === '' ? '' : `${host}: ${stdout}`;
    })
    .join('');
}
