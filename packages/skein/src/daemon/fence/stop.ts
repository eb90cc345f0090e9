/**
 * Kills containers, and drops their pending NFS writes. A hard mount keeps those beyond the end of their process, and would
 * send them when the line returns, into files that have another writer by then.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { hasEnded, processFile, signalProcess } from '../../base/host/processes.ts';
import { errorText, type Logger } from '../../base/index.ts';
import { type MountEntry, readMountTable } from '../../runtime/container/mounts/table.ts';
import type { Writer } from './lease.ts';

/** A server that answers gets this long to take the pending writes. */
const flushMs = 2_000;
/** After this time, only a host that is still cut off goes on dropping writes. The leader waits longer. */
const insistMs = 12_000;
/** Another mount that hangs keeps each `sync` waiting, so their number has a limit. */
const maximumRounds = 100;
const commandMs = 5_000;
const pollMs = 100;

export const droppingPrograms = ['unshare', 'nsenter', 'umount', 'sync', 'ss'];

/** The ID of an ended process may be in use again. A cgroup's path has the ID of its container. */
export const isPresent = ({ pid, containerId }: Writer): boolean =>
  !hasEnded(pid) && processFile(pid, 'cgroup').includes(containerId);

export async function stopWriters(
  writers: readonly Writer[],
  isCutOff: () => Promise<boolean>,
  logger: Logger,
): Promise<void> {
  const table = (await readMountTable()).toSorted((a, b) => a.point.length - b.point.length);
  const devices = new Set(writers.flatMap((writer) => writer.devices));
  const mounts = [...devices].flatMap((device) => table.find((mount) => mount.device === device) ?? []);
  const failed = (error: unknown) => logger.error({ error: errorText(error) }, 'cannot drop pending writes');
  // The daemon unmounts a volume when its container has ended. This copy of the mounts lasts as long as this process.
  const copy = spawn('unshare', ['--mount', 'sh', '-c', 'echo; read _']);
  await once(copy.on('error', failed).stdout, 'data', { signal: AbortSignal.timeout(flushMs) }).catch(failed);
  // The kernel kills all other processes of a container with its first one.
  const killed = writers.filter(isPresent);
  for (const { pid } of killed) signalProcess(pid, 'SIGKILL');
  const began = performance.now();
  /** @returns whether the processes have ended, and no page is dirty. */
  const flush = async (): Promise<boolean> => {
    const sync = spawn('sync', { stdio: 'ignore' }).on('error', failed);
    const isDone = (): boolean => sync.exitCode !== null && killed.every(({ pid }) => hasEnded(pid));
    for (let waitedMs = 0; waitedMs < flushMs && !isDone(); waitedMs += pollMs) await sleep(pollMs);
    return isDone();
  };
  // Direct writes are pending without a dirty page, so even a clean mount is reset once.
  for (let isClean = mounts.length === 0, rounds = 1; !isClean; rounds++) {
    isClean = await flush();
    await Promise.all(mounts.map((mount) => reset(mount, copy.pid ?? 0).catch(failed)));
    if (rounds >= maximumRounds || (performance.now() - began > insistMs && !(await isCutOff()))) break;
  }
}

/** A forced unmount fails all pending calls of the file system, although only a copy of the mount goes. */
async function reset({ point, fileSystemOptions }: MountEntry, holder: number): Promise<void> {
  const run = (program: string, ...words: string[]) =>
    promisify(execFile)(program, words, { signal: AbortSignal.timeout(commandMs), killSignal: 'SIGKILL' });
  const option = (name: string) => new RegExp(`(?:^|,)${name}=([^,]+)`).exec(fileSystemOptions)?.[1];
  const unmount = ['umount', '--force', '--lazy', '--no-canonicalize', '--internal-only', point];
  try {
    await run('nsenter', `--target=${holder}`, '--mount', 'unshare', '--mount', ...unmount);
  } finally {
    // The connection's queue still has the calls that were sent.
    await run('ss', '--kill', '--tcp', 'dst', `[${option('addr')}]:${Number(option('port')) || 2049}`);
  }
}
