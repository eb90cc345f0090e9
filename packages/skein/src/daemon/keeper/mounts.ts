/**
 * Gives running containers the API's socket again after it has lost its identity: an earlier release had no keeper, or the keeper
 * was killed while no daemon ran.
 */

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { ownCommand } from '../../base/host/own-processes.ts';
import { processFile } from '../../base/host/processes.ts';
import { errorText, type Logger } from '../../base/index.ts';
import { type ContainerInspect, ifDeadMount, userFiles } from '../../runtime/container/index.ts';

const run = promisify(execFile);
const timeoutMs = 30_000;
/** The API's socket is not on a mount that is silent for this long. */
const patienceMs = 2_000;

/** Logs what it cannot repair, and never rejects. */
export async function renewSocketMounts(
  containers: readonly ContainerInspect[],
  sockets: readonly string[],
  logger: Logger,
): Promise<void> {
  for (const { Name: container, State, Mounts } of containers.filter(({ State }) => State.Running)) {
    try {
      for (const { Type, Source, Destination, RW } of Mounts) {
        if (Type !== 'bind' || !hasRemovedSource(State.Pid) || !(await isOneOf(Source, sockets))) continue;
        // By this very name, so that the mount shows when the name gets another socket.
        const words = ['keeper-rebind', Source, String(State.Pid), Destination, RW ? 'rw' : 'ro'];
        await run(process.execPath, ownCommand(...words), { timeout: timeoutMs });
        logger.info({ container, path: Destination }, "a container has the API's socket again");
      }
    } catch (error) {
      logger.warn({ container, error: errorText(error) }, "a container may have lost the API's socket: restart it");
    }
  }
}

/** proc_pid_mountinfo(5). */
const hasRemovedSource = (pid: number): boolean => processFile(pid, 'mountinfo').includes('//deleted ');

async function isOneOf(source: string, sockets: readonly string[]): Promise<boolean> {
  const found = await userFiles.find(source, patienceMs).catch(ifDeadMount);
  for (const path of sockets) {
    const socket = await userFiles.find(path);
    if (found !== undefined && found.ino === socket?.ino && found.dev === socket.dev) return true;
  }
  return false;
}
