/** Containers that print without pause: their node stays in the swarm and serves everybody else. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { callApi } from '../support/api.ts';
import { Cluster, eventually } from '../support/cluster.ts';

/** `SKEIN_FLOOD_SECONDS=60` for a whole minute. */
const seconds = Number(process.env.SKEIN_FLOOD_SECONDS ?? 15);
/** How long an answer may take, in milliseconds. A name is looked up by `docker exec`; busybox asks again after 5 s. */
const limitsMs = { version: 1_000, name: 4_000 };

test('while containers flood their logs the API answers, names resolve, and no task moves', async () => {
  await using cluster = await Cluster.start('flood', 2, { managers: 1 });
  const docker = (host: string, words: string): string => cluster.must(host, `docker ${words}`).trim();
  docker('node1', 'network create -d overlay --attachable shared');
  docker('node1', 'service create --quiet --detach --name web --replicas 4 --network shared ubuntu sleep infinity');
  const tasks = (): string => docker('node1', 'service ps --format {{.ID}}/{{.Node}}/{{.CurrentState}} web');
  const running = (): string[] =>
    tasks()
      .split('\n')
      .filter((line) => line.includes('/Running'))
      .sort();
  await eventually('four tasks run', () => running().length === 4 || undefined);
  const places = (): string[] => running().map((line) => line.split('/', 2).join(' '));
  const before = places();
  docker('node2', 'run -d --name neighbour --network shared ubuntu sleep infinity');

  const flood = "tr '\\0' '\\n' </dev/zero";
  for (const name of ['flood1', 'flood2']) {
    cluster.must('node2', ['docker', 'run', '-d', '--name', name, '--network', 'shared', 'ubuntu', 'sh', '-c', flood]);
  }
  const slowestMs = { version: 0, name: 0 };
  const timed = async (what: keyof typeof slowestMs, action: () => Promise<unknown>): Promise<void> => {
    const startMs = performance.now();
    await action();
    slowestMs[what] = Math.max(slowestMs[what], Math.round(performance.now() - startMs));
  };
  const socket = cluster.lab.host('node2').paths.socket;
  for (const end = Date.now() + seconds * 1000; Date.now() < end; await sleep(500)) {
    await timed('version', async () => assert.equal((await callApi(socket, 'GET', '/version')).status, 200));
    await timed('name', async () => docker('node2', 'exec neighbour nslookup web'));
  }
  const seen = `slowest answers in ms: ${JSON.stringify(slowestMs)}`;
  process.stdout.write(`${seen}\n`);
  assert.ok(slowestMs.version < limitsMs.version && slowestMs.name < limitsMs.name, seen);
  assert.deepEqual(places(), before, tasks());
  assert.match(docker('node1', 'node ls --format {{.Hostname}}/{{.Status}}'), /node2\/Ready/);
  assert.match(docker('node2', 'logs --tail 1 -t flood1'), /^\d{4}-/);
});
