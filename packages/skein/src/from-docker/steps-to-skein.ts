/** The steps from dockerd to Skein. */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { SkeinError, waitUntil } from '../base/index.ts';
import { makeDirectoryDurably, renameDurably, writeDurablySync } from '../base/state/index.ts';
import { configurationText } from '../daemon/configuration/index.ts';
import { writeHandover } from '../swarm/agent/index.ts';
import { agentDirectory, readMembership } from '../swarm/node/index.ts';
import { aliveTaskIds, bridgesOf, containersOf, runningTasksIn, untilActive } from './api.ts';
import { readGracePeriods } from './docker-tasks.ts';
import { startHeartbeats, stopHeartbeats } from './heartbeats.ts';
import { releaseDataRoot, removeDockerLeftovers } from './host/leftovers.ts';
import { processesOf } from './host/processes.ts';
import type { JournalRecord } from './journal.ts';
import type { Migration, Step } from './migration.ts';
import { copyImages, createObjects, moveVolumes, pluginsIn, startContainers, stopContainers } from './objects/index.ts';
import { runtimesIn } from './settings.ts';
import { writeSkeinSwarm } from './swarm/index.ts';
import { swarmObjectsOf } from './swarm-comparison.ts';
import { dockerdGraceMs, killDockerdBeforeTasks, outwaitTasks } from './task-stop.ts';

const containersTimeoutMs = 30_000;

const hasSwarm = ({ journal }: Migration): boolean => journal.record.nodeAddress !== undefined;

async function startBoth({ dockerd, skeind }: Migration): Promise<void> {
  await dockerd.start();
  await skeind.start();
}

async function recordContainers(migration: Migration): Promise<void> {
  const engine = migration.engine('dockerd');
  const containers = await containersOf(engine);
  const bridges = await bridgesOf(engine);
  const runningTasks = runningTasksIn(containers);
  const periods = runningTasks.length > 0 ? readGracePeriods(migration.swarm.dockerd) : undefined;
  migration.journal.save({
    bridges,
    containers: containers.map(({ id }) => id),
    tasks: aliveTaskIds(containers),
    runningTasks,
    graceMs: Object.fromEntries(
      runningTasks.map(({ id, container }) => [container, periods?.get(id) ?? dockerdGraceMs]),
    ),
  });
}

export const stopStandalone: Step = {
  name: 'stop-containers',
  title: 'Stopping standalone containers',
  async run(migration) {
    await startBoth(migration);
    await stopContainers(migration.move);
    await recordContainers(migration);
  },
};

export const stopDockerd: Step = {
  name: 'stop-dockerd',
  title: 'Stopping dockerd and its tasks',
  async run(migration) {
    const { journal, dockerd, swarm } = migration;
    const isRetired = existsSync(swarm.retired);
    const state = hasSwarm(migration)
      ? await migration.readDockerSwarm(isRetired ? swarm.retired : swarm.dockerd)
      : undefined;
    // A dockerd that an interrupted run has told to stop no longer answers. Then the last record applies.
    if (dockerd.isRunning && !isRetired)
      await recordContainers(migration).catch((error: unknown) => {
        if (!(error instanceof SkeinError && error.code === 'Unavailable')) throw error;
      });
    const signalledAt = performance.now();
    await dockerd.stop('SIGTERM', async () => {
      await Promise.all([
        state?.role === 'worker' && startHeartbeats(migration, state),
        killDockerdBeforeTasks(migration),
      ]);
    });
    if (state && !isRetired) renameDurably(swarm.dockerd, swarm.retired);
    await outwaitTasks(migration, signalledAt);
    dockerd.configure('mask');
    const left = (): number[] => processesOf(journal.record.containers);
    if (!(await waitUntil(() => left().length === 0, containersTimeoutMs)))
      throw new SkeinError('FailedPrecondition', `containers of dockerd still run: end processes ${left().join(', ')}`);
  },
};

export const stepsToSkein: readonly Step[] = [
  {
    name: 'copy-images',
    title: 'Copying images, while all containers run',
    async run(migration) {
      await startBoth(migration);
      await copyImages(migration.move);
    },
  },
  stopStandalone,
  stopDockerd,
  {
    name: 'move-volumes',
    title: 'Moving volumes',
    async run({ journal, dockerd, move }) {
      // Without systemd, a reboot starts it again.
      await dockerd.stop('SIGTERM');
      await releaseDataRoot(journal.record.dockerd);
      await moveVolumes(move);
    },
  },
  {
    name: 'create-networks',
    title: 'Moving settings, local networks and standalone containers',
    async run(migration) {
      const { dockerd, bridges, settings } = migration.journal.record;
      await removeDockerLeftovers(dockerd.execRoot, bridges);
      writeSettings(settings);
      // A container can only be created with a runtime that the daemon knows.
      // It reads its plugins at its start, too.
      if (Object.keys(runtimesIn(settings.after)).length + pluginsIn(migration.move.skeinRoot).length > 0)
        await migration.skeind.stop('SIGTERM');
      await migration.skeind.start();
      await createObjects(migration.move);
    },
  },
  {
    name: 'convert',
    title: "Converting the node's state",
    async run(migration) {
      const { journal, skeind, swarm } = migration;
      const isNeeded = hasSwarm(migration) && readMembership(swarm.skeind) === undefined;
      const [state] = await Promise.all([isNeeded && migration.readDockerSwarm(swarm.retired), skeind.stop('SIGTERM')]);
      if (!state) return;
      journal.save({ swarmObjects: swarmObjectsOf(state) });
      rmSync(swarm.arriving, { recursive: true, force: true });
      await writeSkeinSwarm(state, swarm.arriving);
      writeHandover(agentDirectory(swarm.arriving), journal.record.tasks);
      renameDurably(swarm.arriving, swarm.skeind);
    },
  },
  {
    name: 'start-skeind',
    title: 'Starting skeind',
    async run(migration) {
      migration.skeind.configure('enable');
      await startNode(migration);
    },
  },
  {
    name: 'start-containers',
    title: 'Starting containers',
    async run(migration) {
      await startNode(migration);
      await startContainers(migration.move);
    },
  },
];

/** Keeps the user's edits since the plan was made, because they may fix an error of this step. */
function writeSettings({ path, before, after }: JournalRecord['settings']): void {
  const current = existsSync(path) ? readFileSync(path, 'utf8') : undefined;
  const isEdited = current !== undefined && current !== before && current !== after;
  makeDirectoryDurably(dirname(path), 0o755);
  writeDurablySync(path, isEdited ? configurationText({ ...JSON.parse(after), ...JSON.parse(current) }) : after);
}

async function startNode(migration: Migration): Promise<void> {
  await migration.skeind.start();
  if (hasSwarm(migration)) await untilActive(migration.engine('skeind'), () => migration.terminal.unlockKey());
  stopHeartbeats();
}
