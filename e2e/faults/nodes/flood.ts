/** Containers that print without pause: their node stays in the swarm and serves everybody else. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { callApi } from '../../support/api.ts';
import type { Cluster } from '../../support/cluster.ts';

interface FloodOptions {
  /** The limit of each flooding container. 0 is none. */
  readonly cpus: number;
  /** @param rounds how often the API and the resolver have answered. */
  readonly isOver: (rounds: number) => boolean;
}

/**
 * Floods the logs on node2, which runs a task of the service `red` on the attachable network `red`.
 * @returns the times of the slowest answers in milliseconds.
 */
export async function flood(cluster: Cluster, { cpus, isOver }: FloodOptions) {
  const docker = (words: string, ...more: string[]): string =>
    cluster.must('node2', ['docker', ...words.split(' '), ...more]).trim();
  const neighbour = (): string => docker('ps --quiet --filter name=^red');
  const before = neighbour();
  for (const name of ['flood1', 'flood2'])
    docker(`run -d --name ${name} --cpus ${cpus} --network red ubuntu sh -c`, "tr '\\0' '\\n' </dev/zero");
  const slowestMs = { version: 0, name: 0 };
  const timed = async (what: keyof typeof slowestMs, action: () => Promise<unknown>): Promise<void> => {
    const startMs = performance.now();
    await action();
    slowestMs[what] = Math.max(slowestMs[what], Math.round(performance.now() - startMs));
  };
  const { socket } = cluster.lab.host('node2').paths;
  for (let rounds = 0; !isOver(rounds); rounds++) {
    await sleep(500);
    await timed('version', async () => assert.equal((await callApi(socket, 'GET', '/version')).status, 200));
    await timed('name', async () => docker(`exec ${before} nslookup red`));
  }
  assert.equal(neighbour(), before);
  assert.equal(cluster.must('node1', 'docker node inspect --format {{.Status.State}} node2'), 'ready\n');
  assert.match(docker('logs --tail 1 -t flood1'), /^\d{4}-/);
  docker('rm --force flood1 flood2');
  return slowestMs;
}
