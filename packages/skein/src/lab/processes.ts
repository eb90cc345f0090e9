/** Finds and ends the processes of a lab, which an environment variable marks. */

import { existsSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { allProcesses, livenessOf, parentOf, processFile, signalProcess } from '../base/host/processes.ts';
import { ignoring } from '../base/index.ts';

/** Environment variable with the name of the lab that a process belongs to. */
export const labMark = 'SKEIN_LAB';
/** How often the remaining processes are killed, and their cgroups removed, before it counts as a failure. */
const maximumRounds = 50;
const roundMs = 100;

function read(path: string): string {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    return ''; // The cgroup is gone, or has no such file.
  }
}

/** @returns whether the process is running; a zombie is not. */
export const isRunning = (pid: number): boolean => livenessOf(pid) !== 'gone';

/**
 * @returns the lab's processes: those with its mark, their descendants, and those in its cgroups, except for the
 * caller.
 */
export function labProcesses(lab: string, cgroup: string): Set<number> {
  const pids = allProcesses();
  const mark = `${labMark}=${lab}`;
  const found = new Set(
    pids.filter((pid) => pid !== process.pid && processFile(pid, 'environ').split('\0').includes(mark)),
  );
  for (const directory of labCgroups(cgroup)) {
    const members = read(join(directory, 'cgroup.procs')).split('\n').filter(Boolean).map(Number);
    for (const pid of members) if (pid !== process.pid) found.add(pid);
  }
  for (let grew = true; grew;) {
    grew = false;
    for (const pid of pids) {
      if (found.has(pid) || pid === process.pid || !found.has(parentOf(pid))) continue;
      found.add(pid);
      grew = true;
    }
  }
  return new Set([...found].filter(isRunning));
}

/** Kills the lab's processes until none is left. @throws Error listing the processes that did not exit. */
export async function endProcesses(lab: string, cgroup: string): Promise<void> {
  for (let round = 0; round < maximumRounds; round++) {
    const pids = labProcesses(lab, cgroup);
    if (pids.size === 0) return;
    for (const pid of pids) signalProcess(pid, 'SIGKILL');
    thaw(cgroup);
    await sleep(roundMs);
  }
  throw new Error(`lab ${lab}: processes ${[...labProcesses(lab, cgroup)].join(', ')} did not exit`);
}

/** With cgroup v1, the processes of a paused container do not even act on SIGKILL. */
function thaw(cgroup: string): void {
  for (const state of labCgroups(cgroup).map((directory) => join(directory, 'freezer.state')))
    if (read(state).startsWith('FR')) writeFileSync(state, 'THAWED');
}

/** @returns the lab's cgroup directories in all hierarchies (cgroup v1 and v2), deepest first. */
export function labCgroups(cgroup: string): string[] {
  return hierarchies().flatMap((hierarchy) => tree(join(hierarchy, cgroup)));
}

function hierarchies(): string[] {
  const root = '/sys/fs/cgroup';
  return [root, ...subdirectories(root)];
}

/** Removes the lab's cgroups after `endProcesses`. @throws Error EBUSY if a cgroup still has a process. */
export async function removeCgroups(cgroup: string): Promise<void> {
  for (let round = 1; ; round++) {
    try {
      for (const directory of labCgroups(cgroup)) removeDirectory(directory);
      return;
    } catch (error) {
      // The kernel releases the cgroup of an ended process a moment later.
      if ((error as NodeJS.ErrnoException).code !== 'EBUSY' || round === maximumRounds) throw error;
    }
    await sleep(roundMs);
  }
}

/** Removes the cgroup from all hierarchies in which it is empty. */
export function removeEmptyCgroup(cgroup: string): void {
  for (const directory of hierarchies().map((hierarchy) => join(hierarchy, cgroup))) {
    if (subdirectories(directory).length === 0) removeDirectory(directory);
  }
}

const removeDirectory = (directory: string): void => ignoring(['ENOENT'], () => rmdirSync(directory));

function subdirectories(directory: string): string[] {
  const entries = ignoring(['ENOENT'], () => readdirSync(directory, { withFileTypes: true })) ?? [];
  return entries.filter((entry) => entry.isDirectory()).map((entry) => join(directory, entry.name));
}

function tree(directory: string): string[] {
  return existsSync(directory) ? [...subdirectories(directory).flatMap(tree), directory] : [];
}
