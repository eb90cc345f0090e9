/**
 * The state of a host outside of its kernel: containerd's objects, files, cgroups, sockets, gossip and the cluster's
 * tasks.
 */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { labCgroups } from '../../../packages/skein/src/lab/processes.ts';
import { callApi } from '../../support/api.ts';
import type { Cluster } from '../../support/cluster.ts';
import { until } from '../../support/patience.ts';
import { hostState } from './host-state.ts';

const containerdSocket = '/run/skein/containerd.sock';
/** containerd's own files. Its objects are listed through its API. */
const notListed = new Set(['containerd', 'swarm']);

/**
 * Waits until the cluster is at rest without containers, and remembers its state.
 * @param late things that go later than their containers.
 * @returns a function that waits until the cluster is in that state again, except for things that match `passing`.
 */
export async function rememberRemains(cluster: Cluster, late: RegExp): Promise<(passing?: RegExp) => Promise<true>> {
  let before = await remains(cluster);
  await until('the cluster is at rest', async () => {
    const former = before;
    before = await remains(cluster);
    assert.deepEqual(differences(former, before), []);
    const left = before.filter((thing) => /^\w+ (containers|agentTasks):/.test(thing) || late.test(thing));
    assert.deepEqual(left, []);
    return true;
  });
  return (passing) =>
    until('nothing is left over', async () => {
      const now = (await remains(cluster)).filter((thing) => !passing?.test(thing));
      assert.deepEqual(differences(before, now), []);
      return true;
    });
}

/** @returns a line for each thing: `node1 links: eth0`. */
async function remains(cluster: Cluster): Promise<string[]> {
  const things = ['service', 'network'].flatMap((kind) =>
    cluster
      .must('node1', `docker ${kind} ls --format={{.Name}}`)
      .split('\n')
      .map((name) => `swarm ${kind}: ${name}`),
  );
  for (const { name } of cluster.lab.hosts())
    for (const [kind, list] of Object.entries(await hostRemains(cluster, name)))
      things.push(...list.map((thing) => `${name} ${kind}: ${thing}`));
  return things;
}

async function hostRemains(cluster: Cluster, host: string): Promise<Record<string, string[]>> {
  const { paths } = cluster.lab.host(host);
  const ctr = (...words: string[]): string[] =>
    cluster
      .must(host, ['ctr', '--address', containerdSocket, '--namespace', 'skein', ...words])
      .split('\n')
      .map((line) => line.split(/\s+/)[0] ?? '')
      .filter(Boolean)
      .sort();
  const gossip = (await callApi(paths.socket, 'GET', '/skein/gossip')).body as { networks: string[] };
  return {
    ...hostState(cluster, host),
    containers: ctr('containers', 'list', '--quiet'),
    runtimeTasks: ctr('tasks', 'list', '--quiet'),
    snapshots: ctr('snapshots', '--snapshotter', 'overlayfs', 'list'),
    leases: ctr('leases', 'list', '--quiet'),
    data: filesBelow(paths.data),
    run: filesBelow(join(paths.run, 'skein')),
    agentTasks: agentTasks(join(paths.data, 'swarm/agent/tasks.db')),
    cgroups: containerCgroups(`${cluster.lab.paths.cgroup}/${host}`),
    sockets: listeners(cluster, host),
    gossipNetworks: [...gossip.networks].sort(),
  };
}

function differences(before: readonly string[], now: readonly string[]): string[] {
  const had = [...before];
  const more: string[] = [];
  for (const thing of now) {
    if (had.includes(thing)) had.splice(had.indexOf(thing), 1);
    else more.push(`+ ${thing}`);
  }
  return [...had.map((thing) => `- ${thing}`), ...more];
}

/** Tasks in the state of the host's agent. */
function agentTasks(path: string): string[] {
  const database = new DatabaseSync(path, { readOnly: true });
  try {
    const rows = database.prepare('SELECT id FROM task ORDER BY id').all();
    return rows.map(({ id }) => String(id));
  } finally {
    database.close();
  }
}

/** Cgroups of containers. The runtime creates and removes their parent as needed. */
function containerCgroups(parent: string): string[] {
  return labCgroups(parent)
    .filter((path) => !path.endsWith(parent))
    .sort();
}

function filesBelow(directory: string, prefix = ''): string[] {
  const found: string[] = [];
  for (const entry of readdirSync(join(directory, prefix), { withFileTypes: true })) {
    const path = join(prefix, entry.name);
    if (prefix === '' && notListed.has(entry.name)) continue;
    found.push(...(entry.isDirectory() ? [`${path}/`, ...filesBelow(directory, path)] : [path]));
  }
  return found.sort();
}

/** Listening ports in the host's own namespace. Ephemeral ports, such as those of gossip's clients, do not appear. */
function listeners(cluster: Cluster, host: string): string[] {
  return cluster
    .must(host, ['busybox', 'netstat', '-lntu'])
    .split('\n')
    .map((line) => line.split(/\s+/))
    .filter(([protocol]) => /^(tcp|udp)/.test(protocol ?? ''))
    .map(([protocol, , , address]) => `${protocol} ${address}`)
    .sort();
}
