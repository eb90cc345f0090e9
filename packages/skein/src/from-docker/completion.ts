/** The end of either direction: it compares the engines, and tries again what an earlier run has left undone. */
import { setTimeout as sleep } from 'node:timers/promises';
import { removeHandover } from '../swarm/agent/index.ts';
import { agentDirectory } from '../swarm/node/index.ts';
import { infoOf, isInSwarm, untilActive } from './api.ts';
import { type Gap, keyOf, stillOpen } from './gaps.ts';
import type { DaemonName } from './host/daemon.ts';
import type { Migration } from './migration.ts';
import {
  createObjects,
  gapsInDockerd,
  gapsInSkein,
  reopenInDockerd,
  reopenInSkein,
  restartContainers,
  restoreObjects,
  startContainers,
} from './objects/index.ts';
import { swarmGaps } from './swarm-comparison.ts';

/** Tasks may wait for a registry that does not answer. */
const settleTimeoutMs = 120_000;
/** A container with a restart policy may fail until its database is up. */
const restartTimeoutMs = 30_000;
const pollMs = 500;

/** The daemon must answer. It changes nothing. */
export async function findGaps(migration: Migration, name: DaemonName): Promise<Gap[]> {
  const { journal, move } = migration;
  const { phase, gaps, abandoned = [] } = journal.record;
  const found = [
    ...(await (name === 'skeind' ? gapsInSkein : gapsInDockerd)(move)),
    ...(await swarmGaps(migration.engine(name), journal.record)),
  ];
  // Earlier versions ended without a comparison. Then only the gaps that the journal proves count.
  return stillOpen(found, gaps ?? (phase === 'on-skein' ? {} : undefined), abandoned);
}

/** Starts the daemon, which a reboot may have ended, and creates and starts what is missing. */
export async function closeGaps(migration: Migration, name: DaemonName): Promise<void> {
  await migration[name].start();
  const engine = migration.engine(name);
  if (isInSwarm(await infoOf(engine))) await untilActive(engine, () => migration.terminal.unlockKey());
  const gaps = (await findGaps(migration, name)).filter(({ kind, mayClose }) => kind !== 'task' && !mayClose);
  if (gaps.length === 0) return;
  const { move, journal } = migration;
  if (name === 'skeind') {
    reopenInSkein(move, gaps);
    await createObjects(move, journal.record.abandoned);
    await startContainers(move);
  } else {
    reopenInDockerd(move, gaps);
    await restoreObjects(move, { images: gaps.some(({ kind }) => kind === 'image') });
    await restartContainers(move);
  }
}

/** Waits for what is about to start, and writes the result to the journal. */
export async function compare(migration: Migration, name: DaemonName): Promise<Gap[]> {
  const began = performance.now();
  const isWaitedFor = ({ kind, mayClose = false }: Gap): boolean =>
    mayClose && performance.now() - began < (kind === 'task' ? settleTimeoutMs : restartTimeoutMs);
  let gaps = await findGaps(migration, name);
  while (gaps.some(isWaitedFor)) {
    await sleep(pollMs);
    gaps = await findGaps(migration, name);
  }
  if (name === 'skeind') removeHandover(agentDirectory(migration.swarm.skeind));
  migration.journal.save({
    gaps: Object.fromEntries(gaps.map(({ kind, name: object, state }) => [keyOf(kind, object), state])),
    ...(migration.journal.record.phase === 'to-skein' && { phase: 'on-skein', needsDoctor: true }),
  });
  return gaps;
}
