/** Finds this host's daemons in /proc. */
import {
  allProcesses,
  commandLineOf,
  hasEnded,
  processEntries,
  processFile,
  processLink,
} from '../../base/host/processes.ts';

export function environmentOf(pid: number): Record<string, string> {
  const entries = processFile(pid, 'environ').split('\0').filter(Boolean);
  return Object.fromEntries(
    entries.map((entry) => [entry.slice(0, entry.indexOf('=')), entry.slice(entry.indexOf('=') + 1)]),
  );
}

/** Leaves out daemons in containers, rootless ones, and those of a lab's other hosts. */
export function findProcesses(matches: (commandLine: readonly string[]) => boolean): number[] {
  const isHere = (pid: number, thread: string): boolean =>
    ['net', 'pid', 'user'].every(
      (kind) => processLink(pid, `task/${thread}/ns/${kind}`) === processLink(process.pid, `ns/${kind}`),
    );
  // A daemon's main thread may be at work in a container's network namespace.
  const isOfHost = (pid: number): boolean => processEntries(pid, 'task').some((thread) => isHere(pid, thread));
  return allProcesses().filter((pid) => pid !== process.pid && matches(commandLineOf(pid)) && isOfHost(pid));
}

/** @returns the processes of these containers. Both cgroup drivers name a group after its container's ID. */
export const processesOf = (containerIds: readonly string[]): number[] =>
  allProcesses().filter((pid) => {
    const groups = processFile(pid, 'cgroup');
    return containerIds.some((id) => groups.includes(id)) && !hasEnded(pid);
  });
