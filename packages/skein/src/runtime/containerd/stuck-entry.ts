/**
 * Kills processes that get stuck on their way into a container. runc's own process opens files there, such as /etc/passwd,
 * before it executes the requested program. A hostile container can make that wait forever, and block all other containers
 * of its shim.
 *
 * On a busy or slow machine, an honest process may need a minute. So elapsed time does not count: a process is stuck if
 * neither it nor its parent, which prepares its way, does anything, or if it has used far too much processor time.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { allProcesses, processEntries, processFile, signalProcess, statOf } from '../../base/host/processes.ts';
import type { Logger } from '../../base/index.ts';

/** Interval between two looks at a process, in milliseconds. It is stuck if nothing has happened in between. */
const defaultLookMs = 5_000;
/** Processor time after which a process that is still busy gets killed. runc needs about 0.03 s. */
const maximumTicks = 1_000;
/** The process names that runc uses until it executes the program (libcontainer/nsenter/nsexec.c). */
const entryName = /^runc:\[/;

/** Awaits a call that puts a process into a container. If the process gets stuck, it is killed, which ends the call. */
export async function withinEntryTime<T>(
  id: string,
  call: Promise<T>,
  logger: Logger,
  lookMs = defaultLookMs,
): Promise<T> {
  const done = new AbortController();
  killStuck(id, logger, lookMs, done.signal).catch((error: unknown) => {
    if (!done.signal.aborted) logger.error({ err: error, id }, 'could not check for a stuck process');
  });
  try {
    return await call;
  } finally {
    done.abort();
  }
}

/** Runs until `signal` aborts. */
async function killStuck(id: string, logger: Logger, lookMs: number, signal: AbortSignal): Promise<never> {
  for (let seen: ReadonlyMap<number, string> = new Map(); ;) {
    await sleep(lookMs, undefined, { signal });
    const entering = enteringProcesses(id);
    const pids = [...entering].filter(([pid, activity]) => activity === seen.get(pid)).map(([pid]) => pid);
    seen = entering;
    for (const pid of pids) signalProcess(pid, 'SIGKILL');
    if (pids.length > 0) logger.warn({ id, pids }, 'killed a process that was stuck on its way into a container');
  }
}

/** @returns the processes on their way into a container, each with a text that changes while it makes progress. */
function enteringProcesses(id: string): Map<number, string> {
  const found = new Map<number, string>();
  for (const pid of allProcesses()) {
    if (!entryName.test(processFile(pid, 'comm')) || !processFile(pid, 'cgroup').includes(id)) continue;
    const { parent, ticks } = statOf(pid);
    found.set(pid, ticks > maximumTicks ? 'endless' : `${activityOf(pid)} ${activityOf(parent)}`);
  }
  return found;
}

/** @returns the switches between each thread and others. A thread that could run, or waits for a disk, is active. */
function activityOf(pid: number): string {
  const states = processEntries(pid, 'task').map((thread) => processFile(pid, `task/${thread}/status`));
  const isActive = states.some((text) => /^State:\t[RD]/m.test(text));
  return isActive ? `active at ${performance.now()}` : states.map((text) => text.match(/ctxt_switches:\t\d+/g)).join();
}
