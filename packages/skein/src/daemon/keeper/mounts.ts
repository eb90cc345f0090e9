/**
 * Gives running containers the API's socket again after it has lost its identity: an earlier release had no keeper, or the keeper
 * was killed while no daemon ran.
 */

import { execFile } from 'node:child_process';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { promisify } from 'node:util';
import { errorText, type Logger } from '../../base/index.ts';
import { ownCommand } from '../../base/own-processes.ts';
import type { ContainerInspect } from '../../runtime/container/index.ts';

const run = promisify(execFile);
const timeoutMs = 30_000;

/** Logs what it cannot repair, and never rejects. */
export async function renewSocketMounts(
  containers: readonly ContainerInspect[],
  socketPath: string,
  logger: Logger,
): Promise<void> {
  for (const { Name: container, State, Mounts } of containers.filter(({ State }) => State.Running)) {
    try {
      for (const { Type, Source, Destination, RW } of Mounts) {
        if (Type !== 'bind' || !hasRemovedSource(State.Pid) || !isSameFile(Source, socketPath)) continue;
        const words = ['keeper-rebind', socketPath, String(State.Pid), Destination, RW ? 'rw' : 'ro'];
        await run(process.execPath, ownCommand(...words), { timeout: timeoutMs });
        logger.info({ container, path: Destination }, "a container has the API's socket again");
      }
    } catch (error) {
      logger.warn({ container, error: errorText(error) }, "a container may have lost the API's socket: restart it");
    }
  }
}

/** proc_pid_mountinfo(5). It is checked first, because the source of another mount may be on a server that hangs. */
const hasRemovedSource = (pid: number): boolean =>
  readFileSync(`/proc/${pid}/mountinfo`, 'utf8').includes('//deleted ');

function isSameFile(path: string, other: string): boolean {
  if (!existsSync(path)) return false;
  const [one, another] = [statSync(path), statSync(other)];
  return one.ino === another.ino && one.dev === another.dev;
}
