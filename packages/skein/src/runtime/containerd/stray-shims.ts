/**
 * Ends stray shims. If the daemon is killed while containerd 1.6 creates a task for it, a shim stays behind with its waiting
 * `runc init`, and containerd does not know the task. If the shim has other containers, containerd lets runc remove the
 * unfinished one.
 */

import { rm } from 'node:fs/promises';
import { allProcesses, commandLineOf, parentOf, processLink, signalProcess } from '../../base/host/processes.ts';
import type { Logger } from '../../base/index.ts';
import { type Containerd, containerdNamespace, unlessNotFound } from './client.ts';
import { Status } from './gen/task_types_pb.js';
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
  for (const { pid, leader } of shimsOf(address)) {
    const users = containers.filter(({ id, shim }) => (shim ?? id) === leader);
    if (users.some(({ state }) => state.Running)) continue;
    if (await hasTask(containerd, new Set([leader, ...users.map(({ id }) => id)]))) continue;
    logger.warn({ id: leader, pid }, 'ending a shim without a task');
    const sockets = socketsOfShim(pid);
    const children = allProcesses().filter((each) => parentOf(each) === pid);
    // The shim first, so that it cannot start the process any more.
    for (const each of [pid, ...children]) signalProcess(each, 'SIGKILL');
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

function shimsOf(address: string): ShimProcess[] {
  const shims: ShimProcess[] = [];
  // In another mount namespace the same path is another socket: the hosts of a lab share the machine's process IDs.
  const ownMounts = processLink(process.pid, 'ns/mnt');
  for (const pid of allProcesses()) {
    const words = commandLineOf(pid);
    const option = (name: string): string | undefined => words[words.indexOf(name, 1) + 1];
    if (!words[0]?.includes('containerd-shim')) continue;
    const isOurs = option('-namespace') === containerdNamespace && option('-address') === address;
    const leader = option('-id');
    if (!isOurs || leader === undefined) continue;
    if (processLink(pid, 'ns/mnt') === ownMounts) shims.push({ pid, leader });
  }
  return shims;
}
