/** Waits for the exit of processes. None is missed, because the shim keeps the exit code until the process is deleted. */

import { setTimeout as sleep } from 'node:timers/promises';
import { ConnectError } from '@connectrpc/connect';
import { retryMs } from '../../../base/index.ts';
import { nowNanoseconds, timestampNanoseconds } from '../../../base/time/timestamps.ts';
import { type Containerd, isNotFound, noTimeout, unlessNotFound } from '../../containerd/client.ts';
import type { Context } from '../context.ts';

export interface Exit {
  readonly exitCode: number;
  /** Nanoseconds since the epoch. */
  readonly exitedAt: bigint;
  /** Nobody saw the exit, so the code says nothing about the process. */
  readonly isLost?: boolean;
}

/** Docker's exit code for a process whose exit nobody saw, because its shim is gone. */
const unknownExitCode = 255;

/**
 * Resolves when the process has exited. Asks again if the connection is lost or containerd restarts. A containerd that has
 * just started does not know all tasks yet, so a missing one has only exited if its process is gone.
 * @param process.execId '' for the container's main process.
 * @param isAlive whether the process still exists.
 * @throws when `signal` is aborted.
 */
export async function waitForExit(
  containerd: Containerd,
  process: { containerId: string; execId: string },
  signal: AbortSignal,
  isAlive: () => boolean = () => false,
): Promise<Exit> {
  for (;;) {
    signal.throwIfAborted();
    try {
      const { exitStatus, exitedAt } = await containerd.tasks.wait(process, { ...noTimeout, signal });
      return { exitCode: exitStatus, exitedAt: exitedAt ? timestampNanoseconds(exitedAt) : nowNanoseconds() };
    } catch (error) {
      signal.throwIfAborted();
      if (isNotFound(error) && !isAlive())
        return { exitCode: unknownExitCode, exitedAt: nowNanoseconds(), isLost: true };
      if (!(error instanceof ConnectError)) throw error;
      await sleep(retryMs.prompt, undefined, { signal });
    }
  }
}

/**
 * Deletes an exited task, or kills and deletes a created one, and unmounts volumes that only it used. Succeeds if there is
 * none.
 */
export async function deleteTask({ containerd, shims, volumes }: Context, containerId: string): Promise<void> {
  await shims.leave(
    containerId,
    async () => (await unlessNotFound(containerd.tasks.delete({ containerId }))) !== undefined,
  );
  await volumes.release(containerId);
}
