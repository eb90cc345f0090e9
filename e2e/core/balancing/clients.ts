/** Services, and clients that ask them from hosts and containers. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type Cluster, eventually } from '../../support/cluster.ts';
import type { Seen } from '../../support/who.ts';

const who = join(import.meta.dirname, '../../support/who.ts');
/** Chi-square with three degrees of freedom exceeds this value by chance once in ten thousand times. */
const chiSquareLimit = 21.1;

/** Where a client runs: a host of the lab, and the command that enters a container's network there. */
export interface Place {
  readonly host: string;
  readonly enter: readonly string[];
}
export const at = (host: string): Place => ({ host, enter: [] });

export interface Task {
  readonly id: string;
  readonly place: Place;
}

export async function create(cluster: Cluster, name: string, words: readonly string[]): Promise<void> {
  await cluster.mustAsync('node1', [
    'docker',
    'service',
    'create',
    '-d',
    '-q',
    '--no-resolve-image',
    '--name',
    name,
    ...words,
  ]);
}

export async function running(cluster: Cluster, service: string, count: number): Promise<void> {
  await eventually(
    `${count} tasks of ${service}`,
    async () => {
      const states = await cluster.mustAsync(
        'node1',
        `docker service ps --filter desired-state=running --format {{.CurrentState}} ${service}`,
      );
      const tasks = states.trim().split('\n');
      return (tasks.length === count && tasks.every((state) => state.startsWith('Running'))) || undefined;
    },
    60_000,
  );
}

/** A task of the service on the host. */
export async function task(cluster: Cluster, host: string, service: string): Promise<Task> {
  const filter = `label=com.docker.swarm.service.name=${service}`;
  const [id = ''] = (await cluster.mustAsync(host, ['docker', 'ps', '-q', '--filter', filter])).trim().split('\n');
  const pid = (await cluster.mustAsync(host, ['docker', 'inspect', '--format', '{{.State.Pid}}', id])).trim();
  return { id, place: { host, enter: ['nsenter', '--target', pid, '--net', '--'] } };
}

/** Responses to requests from the network of the service's task on the host. */
export async function serveWho(cluster: Cluster, host: string, service: string): Promise<ReturnType<Cluster['start']>> {
  const { enter } = (await task(cluster, host, service)).place;
  const server = cluster.start(host, [...enter, process.execPath, who, 'serve', '81']);
  await eventually(
    'the server listens',
    async () =>
      (await cluster.mustAsync(host, [...enter, ...'busybox netstat -lun'.split(' ')])).includes(':81 ') || undefined,
  );
  return server;
}

export async function askWho(cluster: Cluster, { host, enter }: Place, address: string, port: number): Promise<Seen> {
  const outcome = await cluster.start(host, [...enter, process.execPath, who, 'ask', address, String(port)]).finished;
  assert.equal(outcome.exitCode, 0, outcome.stderr);
  return JSON.parse(outcome.stdout) as Seen;
}

/** Sends requests, each on a connection of its own. @returns the names of the tasks that answered. */
export async function answersFrom(
  cluster: Cluster,
  { host, enter }: Place,
  url: string,
  count: number,
): Promise<string[]> {
  const curl = ['curl', '-gfsS', '--fail-early', '--max-time', '30', '-H', 'Connection: close'];
  const pages = await cluster.mustAsync(host, [...enter, ...curl, ...Array.from({ length: count }, () => url)]);
  return pages.trim().split('\n');
}

export function assertEven(answers: readonly string[], tasks: number): void {
  const counts = [...Map.groupBy(answers, (name) => name).values()].map(({ length }) => length);
  assert.equal(counts.length, tasks, counts.join());
  const expected = answers.length / tasks;
  const chiSquare = counts.reduce((sum, count) => sum + (count - expected) ** 2 / expected, 0);
  assert.ok(chiSquare < chiSquareLimit, counts.join());
}
