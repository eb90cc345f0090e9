/**
 * Kills processes that get stuck on their way into a container. runc's own process opens files there, such as /etc/passwd,
 * before it executes the requested program. A hostile container can make that wait forever, and block all other containers
 * of its shim.
 *
 * On a busy or slow machine, an honest process may need a minute. So elapsed time does not count: a process is stuck if
 * neither it nor its parent, which prepares its way, does anything, or if it has used far too much processor time.
 */
import { readdir, readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Logger } from '../../../base/index.ts';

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

/** Runs until `signal` aborts. A look may take long on a busy machine, so the next one waits for its end. */
async function killStuck(id: string, logger: Logger, lookMs: number, signal: AbortSignal): Promise<never> {
  for (let seen: ReadonlyMap<number, string> = new Map(); ; ) {
    await sleep(lookMs, undefined, { signal });
    const entering = await enteringProcesses(id);
    signal.throwIfAborted();
    const pids = [...entering].filter(([pid, activity]) => activity === seen.get(pid)).map(([pid]) => pid);
    seen = entering;
    for (const pid of pids) kill(pid);
    if (pids.length > 0) logger.warn({ id, pids }, 'killed a process that was stuck on its way into a container');
  }
}

function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL');
  } catch (error) {
    // It has ended by itself.
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}

/** @returns the processes on their way into a container, each with a text that changes while it makes progress. */
async function enteringProcesses(id: string): Promise<Map<number, string>> {
  const found = new Map<number, string>();
  for (const pid of (await readdir('/proc')).filter((name) => /^\d+$/.test(name))) {
    if (!entryName.test(await read(pid, 'comm')) || !(await read(pid, 'cgroup')).includes(id)) continue;
    const [, parent = '0'] = /^PPid:\t(\d+)/m.exec(await read(pid, 'status')) ?? [];
    const isEndless = (await usedTicks(pid)) > maximumTicks;
    found.set(Number(pid), isEndless ? 'endless' : `${await activityOf(pid)} ${await activityOf(parent)}`);
  }
  return found;
}

/** @returns the switches between each thread and others. A thread that could run, or waits for a disk, is active. */
async function activityOf(pid: string): Promise<string> {
  const threads = await readdir(`/proc/${pid}/task`).catch(() => []);
  const states = await Promise.all(threads.map((thread) => read(pid, `task/${thread}/status`)));
  const isActive = states.some((text) => /^State:\t[RD]/m.test(text));
  return isActive ? `active at ${performance.now()}` : states.map((text) => text.match(/ctxt_switches:\t\d+/g)).join();
}

/** @returns the processor time of a process, in units of 10 ms (proc_pid_stat(5), fields 14 and 15). */
async function usedTicks(pid: string): Promise<number> {
  const fields = (await read(pid, 'stat')).replace(/^.*\) /s, '').split(' ');
  return Number(fields[11] ?? 0) + Number(fields[12] ?? 0);
}

/** @returns a file of a process; '' if the process is gone. */
function read(pid: string, name: string): Promise<string> {
  return readFile(`/proc/${pid}/${name}`, 'utf8').catch(() => '');
}
