/**
 * Gives dockerd's tasks their grace periods. A dockerd that stops signals them, but kills them after 10 s. Stopping them
 * through its API would make the managers replace them. So if a task needs longer, dockerd is killed before those 10 s are over.
 */

import { constants, openSync, rmSync } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { hasEnded, signalProcess } from '../base/host/processes.ts';
import { waitUntil } from '../base/index.ts';
import { namesIn } from '../base/state/index.ts';
import { findDaemon } from './host/daemon.ts';
import { processesOf } from './host/processes.ts';
import type { Migration } from './migration.ts';

/** moby container: defaultStopTimeout. */
export const dockerdGraceMs = 10_000;
/** Late enough for dockerd to have sent its signals, and early enough on a busy host. */
const takeOverMs = 7_000;
const killTimeoutMs = 30_000;

const runs = (containerId: string): boolean => processesOf([containerId]).length > 0;

/** Call it when dockerd has been told to stop. */
export async function killDockerdBeforeTasks({ journal }: Migration): Promise<void> {
  const { graceMs = {}, dockerd } = journal.record;
  const slow = Object.keys(graceMs).filter((id) => (graceMs[id] ?? 0) > dockerdGraceMs);
  const pid = findDaemon('dockerd');
  if (pid === undefined || slow.length === 0) return;
  if (await waitUntil(() => hasEnded(pid) || processesOf(slow).length === 0, takeOverMs)) return;
  journal.save({ isDockerdKilled: true });
  signalProcess(pid, 'SIGKILL');
  // dockerd does not start while this file names a process, even one that has ended and waits for its parent.
  if (dockerd.pidFile) rmSync(dockerd.pidFile, { force: true });
}

/** Waits for the tasks of a killed dockerd, which then cleans up after them. It must be in no swarm by now. */
export async function outwaitTasks(migration: Migration, signalledAt: number): Promise<void> {
  const { journal, dockerd, move, swarm } = migration;
  const { graceMs = {}, isDockerdKilled } = journal.record;
  if (!isDockerdKilled) return;
  const waits = Object.entries(graceMs).map(async ([id, grace]) => {
    if (!runs(id)) return;
    const name = journal.record.runningTasks?.find(({ container }) => container === id)?.name ?? id;
    move.progress(`task ${name} has up to ${Math.ceil(grace / 1000)} s to stop`);
    using _output = discardOutput(join(journal.record.dockerd.execRoot, 'containerd', id));
    if (await waitUntil(() => !runs(id), signalledAt + Math.max(grace, dockerdGraceMs) - performance.now())) return;
    for (const pid of processesOf([id])) signalProcess(pid, 'SIGKILL');
    await waitUntil(() => !runs(id), killTimeoutMs);
  });
  await Promise.all(waits);
  // It unmounts their files, volumes and secrets.
  await dockerd.start();
  await dockerd.stop('SIGTERM');
  // That start has left an empty directory.
  if (namesIn(swarm.dockerd).length === 0) rmSync(swarm.dockerd, { recursive: true, force: true });
  journal.save({ isDockerdKilled: false });
}

/** A task that logs while it stops would block as soon as its pipes are full. */
function discardOutput(directory: string): Disposable {
  const readers = new DisposableStack();
  for (const name of namesIn(directory).filter((each) => /-std(out|err)$/.test(each))) {
    const fd = openSync(join(directory, name), constants.O_RDWR | constants.O_NONBLOCK);
    readers.adopt(new Socket({ fd, writable: false }).resume(), (reader) => reader.destroy());
  }
  return readers;
}
