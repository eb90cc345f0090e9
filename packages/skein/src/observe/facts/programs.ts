/** Finds programs that count as running, but do not work. */

import { setTimeout as sleep } from 'node:timers/promises';
import { listListeners, NetworkNamespace } from '@skein/netlink';
import { ignoring } from '../../base/errors.ts';
import { processFile, statOf } from '../../base/processes.ts';

const watch = { times: 10, intervalMs: 100 } as const;
/** Processes of a container that are looked at. Servers are near the top of the tree. */
const maximumProcesses = 32;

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
    const children = processFile(each, `task/${each}/children`).match(/\d+/g) ?? [];
    pids.push(...children.slice(0, maximumProcesses).map(Number));
  }
  return false;
}
