/**
 * Ends stray shims. If the daemon is killed while containerd 1.6 creates a task for it, a shim stays behind with its waiting
 * `runc init`, and containerd does not know the task. If the shim has other containers, containerd lets runc remove the
 * unfinished one.
 */
import { readdir, readFile, readlink, rm } from 'node:fs/promises';
import type { Logger } from '../../../base/index.ts';
import { Status } from '../gen/task_types_pb.js';
import { type Containerd, containerdNamespace, unlessNotFound } from './client.ts';
import { socketsOfShim } from './shim-socket.ts';

/** A shim process of this containerd. */
interface ShimProcess {
  readonly pid: number;
  readonly leader: string;
}

/** A container as the last daemon left it. */
interface ShimUser {
  readonly id: string;
  /** `Shim.leader` of the last start. Absent if an old daemon started it, which gave each container its own shim. */
  readonly shim?: string;
  readonly state: { readonly Running: boolean };
}

/**
 * Ends the shims of our namespace for which the containerd at `address` has no task. Call it before the first task is
 * created, and while nothing else creates any: a shim exists before its task is known.
 * @param containers all existing ones. A shim stays if one of its containers was running when the last daemon ended,
 * whatever containerd says.
 */
export async function endStrayShims(
  containerd: Containerd,
  { address, containers, logger }: { address: string; containers: readonly ShimUser[]; logger: Logger },
): Promise<void> {
  const processes = await processTable();
  for (const { pid, leader } of await shimsOf(address, processes)) {
    const users = containers.filter(({ id, shim }) => (shim ?? id) === leader);
    if (users.some(({ state }) => state.Running)) continue;
    if (await hasTask(containerd, new Set([leader, ...users.map(({ id }) => id)]))) continue;
    logger.warn({ id: leader, pid }, 'ending a shim without a task');
    const sockets = await socketsOfShim(pid);
    // The shim first, so that it cannot start the process any more.
    for (const each of [pid, ...childrenOf(pid, processes)]) end(each);
    for (const socket of sockets) await rm(socket, { force: true });
  }
}

async function hasTask(containerd: Containerd, ids: Iterable<string>): Promise<boolean> {
  for (const containerId of ids) {
    const task = await unlessNotFound(containerd.tasks.get({ containerId }));
    // The status is unknown if the shim does not answer containerd.
    if (task?.process && task.process.status !== Status.UNKNOWN) return true;
  }
  return false;
}

/** @returns each process's parent. */
async function processTable(): Promise<Map<number, number>> {
  const table = new Map<number, number>();
  for (const name of await readdir('/proc')) {
    const stat = /^\d+$/.test(name) ? await readProcess(`/proc/${name}/stat`) : '';
    // proc(5): pid (comm) state ppid …; comm may contain spaces and parentheses.
    const parent = stat.slice(stat.lastIndexOf(')') + 2).split(' ')[1];
    if (parent !== undefined) table.set(Number(name), Number(parent));
  }
  return table;
}

async function shimsOf(address: string, processes: ReadonlyMap<number, number>): Promise<ShimProcess[]> {
  const shims: ShimProcess[] = [];
  // In another mount namespace the same path is another socket: the hosts of a lab share the machine's process IDs.
  const ownMounts = await readlink('/proc/self/ns/mnt');
  for (const pid of processes.keys()) {
    const words = (await readProcess(`/proc/${pid}/cmdline`)).split('\0');
    const option = (name: string): string | undefined => words[words.indexOf(name, 1) + 1];
    if (!words[0]?.includes('containerd-shim')) continue;
    const isOurs = option('-namespace') === containerdNamespace && option('-address') === address;
    const leader = option('-id');
    if (!isOurs || leader === undefined) continue;
    if ((await mountNamespace(pid)) === ownMounts) shims.push({ pid, leader });
  }
  return shims;
}

/** @returns '' if the process has exited. */
function mountNamespace(pid: number): Promise<string> {
  return unlessEnded(readlink(`/proc/${pid}/ns/mnt`));
}

function childrenOf(pid: number, processes: ReadonlyMap<number, number>): number[] {
  return [...processes].filter(([, parent]) => parent === pid).map(([child]) => child);
}

function end(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}

/** @returns '' if the process has exited. */
function readProcess(path: string): Promise<string> {
  return unlessEnded(readFile(path, 'utf8'));
}

async function unlessEnded(reading: Promise<string>): Promise<string> {
  try {
    return await reading;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ESRCH') return '';
    throw error;
  }
}
