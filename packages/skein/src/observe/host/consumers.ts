/** Finds out who has taken the memory, the processors or the threads. It reads all processes, so only the doctor asks. */
import { setTimeout as sleep, setImmediate as turn } from 'node:timers/promises';
import { allProcesses, parentOf, processFile, programOf, statOf } from '../../base/host/processes.ts';
import { bytesSize } from '../../base/text/size.ts';
import type { RunningContainer } from '../../runtime/container/index.ts';
import type { HostProblem } from '../model/host.ts';

type Resource = Exclude<HostProblem['resource'], 'data root' | undefined>;

const sampleMs = 500;
const processesPerTurn = 200;
/** Whoever has less of the total does not explain the lack. */
const leastShare = 0.2;

const amounts: Readonly<Record<Resource, (pid: number) => number>> = {
  // Pages of files are shared, and the kernel can drop them.
  memory: (pid) => Number(/^RssAnon:\s+(\d+)/m.exec(processFile(pid, 'status'))?.[1] ?? 0) * 1024,
  processors: (pid) => statOf(pid).ticks,
  threads: (pid) => statOf(pid).threads,
};

async function readAll(resource: Resource): Promise<Map<number, number>> {
  const found = new Map<number, number>();
  for (const pid of allProcesses()) {
    found.set(pid, amounts[resource](pid));
    if (found.size % processesPerTurn === 0) await turn();
  }
  return found;
}

async function measure(resource: Resource): Promise<Map<number, number>> {
  const first = await readAll(resource);
  if (resource !== 'processors') return first;
  await sleep(sampleMs);
  return new Map([...(await readAll(resource))].map(([pid, ticks]) => [pid, ticks - (first.get(pid) ?? 0)]));
}

const limitFlags: Readonly<Record<Resource, { readonly service: string; readonly container: string }>> = {
  memory: { service: '--limit-memory SIZE', container: '--memory SIZE --memory-swap SIZE' },
  processors: { service: '--limit-cpu NUMBER', container: '--cpus NUMBER' },
  threads: { service: '--limit-pids NUMBER', container: '--pids-limit NUMBER' },
};

/** The swarm needs these programs. Those that have outlived a daemon have lost their parent, but not their cgroup. */
function isOwnHelper(pid: number): boolean {
  if (!/^(?:etcd|containerd|skein)/.test(programOf(pid))) return false;
  const parent = parentOf(pid);
  const isChild = parent === process.pid || programOf(parent).startsWith('skein');
  return isChild || processFile(pid, 'cgroup') === processFile(process.pid, 'cgroup');
}

/** @returns who has the process, and the advice for that owner. */
export function ownerOf(
  pid: number,
  resource: Resource,
  containers: ReadonlyMap<string, RunningContainer>,
): [string, string] {
  const container = containers.get(/[0-9a-f]{64}/.exec(processFile(pid, 'cgroup'))?.[0] ?? '');
  const service = container?.labels['com.docker.swarm.service.name'];
  const flags = limitFlags[resource];
  if (service !== undefined)
    return [`service ${service}`, `give it a limit, from a manager: docker service update ${flags.service} ${service}`];
  const id = container?.id.slice(0, 12);
  if (id !== undefined) return [`container ${id}`, `give it a limit: docker update ${flags.container} ${id}`];
  if (pid === process.pid || isOwnHelper(pid))
    return [
      pid === process.pid ? 'skeind' : `Skein's own ${programOf(pid)}`,
      `give this host more ${resource}, or fewer tasks. This shows what the daemon does: journalctl -u skein`,
    ];
  const name = JSON.stringify(programOf(pid));
  return [
    `the program ${name}, outside of containers,`,
    `stop or limit it. This shows its unit: systemctl status ${pid}`,
  ];
}

/** @returns the problem with the one who has taken most, if there is such a one. */
export async function withConsumer(problem: HostProblem, running: readonly RunningContainer[]): Promise<HostProblem> {
  const { resource } = problem;
  if (resource === undefined || resource === 'data root') return problem;
  const containers = new Map(running.map((container) => [container.id, container]));
  const owners = new Map<string, { amount: number; remedy: string }>();
  let [total, seen] = [0, 0];
  for (const [pid, amount] of await measure(resource)) {
    if (amount <= 0) continue;
    const [owner, remedy] = ownerOf(pid, resource, containers);
    owners.set(owner, { remedy, amount: amount + (owners.get(owner)?.amount ?? 0) });
    total += amount;
    if (++seen % processesPerTurn === 0) await turn();
  }
  const [[owner, { amount, remedy }] = ['', { amount: 0, remedy: '' }]] = [...owners].sort(
    ([, a], [, b]) => b.amount - a.amount,
  );
  if (amount <= leastShare * total) return { ...problem, cause: `${problem.cause}; no single program takes much` };
  const taken = {
    memory: bytesSize(amount),
    processors: `${Math.round((100 * amount) / total)} % of the time`,
    threads: amount,
  };
  return { ...problem, cause: `${problem.cause}; ${owner} takes ${taken[resource]}`, remedy };
}
