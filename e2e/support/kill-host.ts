/** Kills a host: its link goes down, and its processes are gone at once. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { allProcesses, processLink, signalProcess } from '../../packages/skein/src/base/host/processes.ts';
import { labCgroups } from '../../packages/skein/src/lab/processes.ts';
import type { Cluster } from './cluster.ts';

const timeoutMs = 60_000;

/**
 * Kills the daemon, containerd, shims and containers of a host. The process that holds its namespaces stays, for
 * `down`.
 */
export function killHost(cluster: Cluster, host: string): void {
  // It stays silent until the end of the test.
  cluster.skipFinalChecks('control');
  cluster.must(host, 'ip link set eth0 down');
  for (const end = performance.now() + timeoutMs; ;) {
    const pids = processesOf(cluster, host);
    if (pids.length === 0) return;
    assert.ok(performance.now() < end, `processes of ${host} do not end: ${pids.join(' ')}`);
    // Frozen first, so that none cleans up after another. One may still have started a child meanwhile.
    for (const signal of ['SIGSTOP', 'SIGKILL'] as const) for (const pid of pids) signalProcess(pid, signal);
  }
}

function processesOf({ lab }: Cluster, host: string): number[] {
  const { holder = 0 } = lab.host(host);
  const own = processLink(holder, 'ns/mnt');
  if (own === '') return [];
  const daemons = allProcesses().filter((pid) => processLink(pid, 'ns/mnt') === own);
  const containers = labCgroups(`${lab.paths.cgroup}/${host}`).flatMap(membersOf);
  return [...new Set([...daemons, ...containers].map(Number))].filter((pid) => pid !== holder);
}

function membersOf(cgroup: string): string[] {
  try {
    return readFileSync(join(cgroup, 'cgroup.procs'), 'utf8').split('\n').filter(Boolean);
  } catch (error) {
    // The group was removed meanwhile.
    if (['ENOENT', 'ENODEV'].includes((error as NodeJS.ErrnoException).code ?? '')) return [];
    throw error;
  }
}
