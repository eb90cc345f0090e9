/** Finds this host's daemons in /proc. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';

/** @returns undefined if the process has ended. */
function ofProcess<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (['ENOENT', 'ESRCH', 'EACCES'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw error;
  }
}

export const processFile = (pid: number, name: string): string =>
  ofProcess(() => readFileSync(`/proc/${pid}/${name}`, 'utf8')) ?? '';
export const processLink = (pid: number, name: string): string =>
  ofProcess(() => readlinkSync(`/proc/${pid}/${name}`)) ?? '';

/** @returns no words for a zombie. */
export const commandLineOf = (pid: number): string[] => processFile(pid, 'cmdline').split('\0').slice(0, -1);

export function environmentOf(pid: number): Record<string, string> {
  const entries = processFile(pid, 'environ').split('\0').filter(Boolean);
  return Object.fromEntries(
    entries.map((entry) => [entry.slice(0, entry.indexOf('=')), entry.slice(entry.indexOf('=') + 1)]),
  );
}

export const parentOf = (pid: number): number => Number(/^PPid:\s*(\d+)/m.exec(processFile(pid, 'status'))?.[1]);

const allProcesses = (): number[] => readdirSync('/proc').map(Number).filter(Number.isInteger);

const threadsOf = (pid: number): string[] => ofProcess(() => readdirSync(`/proc/${pid}/task`)) ?? [];

/** Leaves out daemons in containers, rootless ones, and those of a lab's other hosts. */
export function findProcesses(matches: (commandLine: readonly string[]) => boolean): number[] {
  const isHere = (pid: number, thread: string): boolean =>
    ['net', 'pid', 'user'].every(
      (kind) => processLink(pid, `task/${thread}/ns/${kind}`) === processLink(process.pid, `ns/${kind}`),
    );
  // A daemon's main thread may be at work in a container's network namespace.
  const isOfHost = (pid: number): boolean => threadsOf(pid).some((thread) => isHere(pid, thread));
  return allProcesses().filter((pid) => pid !== process.pid && matches(commandLineOf(pid)) && isOfHost(pid));
}

/** A killed process is a zombie before all its threads have closed their files. */
export function hasEnded(pid: number): boolean {
  const status = processFile(pid, 'status');
  return status === '' || (/^State:\s*[ZX]/m.test(status) && /^Threads:\s*[01]$/m.test(status));
}

/** @returns the processes of these containers. Both cgroup drivers name a group after its container's ID. */
export const processesOf = (containerIds: readonly string[]): number[] =>
  allProcesses().filter((pid) => {
    const groups = processFile(pid, 'cgroup');
    return containerIds.some((id) => groups.includes(id)) && !hasEnded(pid);
  });

/** Does nothing if the process has ended. */
export function signalProcess(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}
