/** Finds programs that count as running, but do not work. */

import { readdir } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { listListeners, NetworkNamespace } from '@skein/netlink';
import { ifCode, ignoring } from '../../base/errors.ts';
import { processFile, statOf } from '../../base/host/processes.ts';

const watch = { times: 10, intervalMs: 100 } as const;
/** Processes of a container that are looked at. Servers are near the top of the tree. */
const maximumProcesses = 32;
/** A busy server has a few zombies at any moment. Counting stops at `most`. */
const zombies = { many: 100, most: 500 } as const;
/** Sandboxes take away all descriptors on purpose. */
const leastDescriptorLimit = 16;
/** A program at its limit keeps closing and opening a few. */
const fullShare = 0.98;

/** @returns the TCP ports on which connections wait, and whose queue does not get shorter for a second. */
export async function stalledPortsIn(networkNamespace: string): Promise<number[]> {
  let stalled = queuesIn(networkNamespace);
  for (let time = 0; time < watch.times && stalled.size > 0; time++) {
    await sleep(watch.intervalMs);
    const before = stalled;
    stalled = new Map([...queuesIn(networkNamespace)].filter(([port, now]) => now >= (before.get(port) ?? Infinity)));
  }
  return [...stalled.keys()].sort((left, right) => left - right);
}

/** @returns port → waiting connections, for queues that are not empty. */
function queuesIn(networkNamespace: string): Map<number, number> {
  const queues = new Map<number, number>();
  // It fails if the container is being removed.
  ignoring(['ENOENT', 'EINVAL'], () => {
    using namespace = NetworkNamespace.open(networkNamespace);
    for (const { port, waiting } of listListeners(namespace, 'tcp'))
      if (waiting > 0) queues.set(port, (queues.get(port) ?? 0) + waiting);
  });
  return queues;
}

/** @returns whether a signal has stopped this process or one of its descendants (proc_pid_stat(5), state T). */
export function hasStoppedProcess(pid: number): boolean {
  const pids = [pid];
  for (const [index, each] of pids.entries()) {
    if (index >= maximumProcesses) break;
    if (statOf(each).state === 'T') return true;
    pids.push(...childrenOf(each).slice(0, maximumProcesses));
  }
  return false;
}

const childrenOf = (pid: number): number[] =>
  (processFile(pid, `task/${pid}/children`).match(/\d+/g) ?? []).map(Number);

/** @returns a process that has many zombies as its children. */
export function zombiesBelow(processes: readonly number[]): { pid: number; count: number } | undefined {
  for (const pid of processes.slice(0, maximumProcesses)) {
    const children = childrenOf(pid).slice(-zombies.most);
    const count = children.length < zombies.many ? 0 : children.filter((each) => statOf(each).state === 'Z').length;
    if (count >= zombies.many) return { pid, count };
  }
  return undefined;
}

/** @returns a process that has as many open files as it may have. */
export async function exhaustedProcess(
  processes: readonly number[],
): Promise<{ pid: number; limit: number } | undefined> {
  for (const pid of processes.slice(0, maximumProcesses)) {
    const limit = Number(/^Max open files +(\d+)/m.exec(processFile(pid, 'limits'))?.[1] ?? 0);
    const full = Math.floor(limit * fullShare);
    // Listing is dear, and the size of the table tells when it is needless.
    const slots = Number(/^FDSize:\s+(\d+)/m.exec(processFile(pid, 'status'))?.[1] ?? 0);
    if (limit < leastDescriptorLimit || slots < full) continue;
    const open = await readdir(`/proc/${pid}/fd`).catch(ifCode('ENOENT', 'ESRCH', 'EACCES'));
    if (open && open.length >= full) return { pid, limit };
  }
  return undefined;
}
