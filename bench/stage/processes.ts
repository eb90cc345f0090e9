/** Memory and CPU time of an engine's processes. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';

/** Names of the engines' processes. Shims begin with `containerd-shim`. */
const engineNames = /^(node|MainThread|skeind|skein-names|dockerd|containerd|nomad)$/;

/** Memory of the engine on one host, in MB. */
export interface EngineMemory {
  /** RSS of daemon, name server, containerd and Nomad's agent, as in `ps`. */
  readonly resident: number;
  /** PSS of daemon, containerd, shims and other helpers. Shared pages count once. */
  readonly proportional: number;
}

/** @param namespace path of the host's network namespace. Its engine and shims are in it, its containers are not. */
export function engineMemory(namespace: string): EngineMemory {
  const holder = Number(/\/proc\/(\d+)\//.exec(namespace)?.[1]);
  const wanted = readlinkSync(namespace);
  let resident = 0;
  let proportional = 0;
  for (const pid of readdirSync('/proc').map(Number)) {
    if (!(pid > 0) || pid === holder || linkOf(pid) !== wanted) continue;
    const rollup = read(`/proc/${pid}/smaps_rollup`);
    const megabytes = (name: string): number =>
      Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(rollup)?.[1] ?? 0) / 1024;
    if (engineNames.test(read(`/proc/${pid}/comm`).trim())) resident += megabytes('Rss');
    proportional += megabytes('Pss');
  }
  return { resident, proportional };
}

/** @param pid of a host's engine. @returns the process that answers the lookups of its containers. */
export function nameServerOf(pid: number): number {
  const isIt = (each: number): boolean =>
    read(`/proc/${each}/comm`) === 'skein-names\n' && linkOf(each) === linkOf(pid);
  return readdirSync('/proc').map(Number).find(isIt) ?? pid;
}

/** CPU time of a process, in seconds. */
export function cpuSeconds(pid: number): number {
  const threads = readdirSync(`/proc/${pid}/task`);
  const nanoseconds = threads.map((thread) => Number(read(`/proc/${pid}/task/${thread}/schedstat`).split(' ')[0]));
  return nanoseconds.reduce((sum, value) => sum + value, 0) / 1e9;
}

/** @returns the ID of a CPU's softirq thread. The list is empty in a PID namespace, which hides the kernel's threads. */
export function softirqThread(cpu: number): number[] {
  const pids = readdirSync('/proc').map(Number);
  return pids.filter((pid) => pid > 0 && read(`/proc/${pid}/comm`) === `ksoftirqd/${cpu}\n`);
}

function linkOf(pid: number): string {
  try {
    return readlinkSync(`/proc/${pid}/ns/net`);
  } catch {
    return ''; // The process ended meanwhile.
  }
}

function read(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return ''; // The process ended meanwhile.
  }
}
