/** A container that counts. It is silent while a test kills its daemon, which loses a line that it has read but not written. */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../../../base/testing.ts';
import { logFileName } from '../process/log-config.ts';
import { ContainerStore } from '../state.ts';

/** Prints 1, and counts on after SIGUSR1. */
export const counter = [
  'sh',
  '-c',
  'trap go=1 USR1; n=1; echo $n; while :; do [ "$go" ] && echo $((n+=1)); sleep 0.05; done',
];

/** Calls `kill` when the first line is in the log, and then lets the container count on. */
export async function killBetweenLines(stateDirectory: string, id: string, kill: () => Promise<void>): Promise<void> {
  const store = new ContainerStore(stateDirectory);
  const record = store.read(id);
  if (record === undefined) throw new Error(`no container ${id}`);
  const log = join(store.directoryOf(id), logFileName(record));
  await eventually('the first line is logged', () => (statSync(log, { throwIfNoEntry: false })?.size ?? 0) > 0);
  await kill();
  process.kill(record.state.Pid, 'SIGUSR1');
}
