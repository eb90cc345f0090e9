/** The steps from Skein back to dockerd. They can follow any step of the way to Skein, complete or not. */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import * as z from 'zod';
import { errorText, SkeinError, waitUntil } from '../base/index.ts';
import { namesIn, removeDurably, renameDurably, unfinishedSuffix, writeDurablySync } from '../base/state/index.ts';
import { gatewayBridgeName } from '../net/links/index.ts';
import { readMembership } from '../swarm/node/index.ts';
import {
  aliveTaskIds,
  containersOf,
  infoOf,
  isInSwarm,
  removeTaskContainers,
  runningTasksIn,
  untilActive,
} from './api.ts';
import { writeDockerTasks } from './docker-tasks.ts';
import { gossips, startHeartbeats, stopHeartbeats } from './heartbeats.ts';
import { removeDockerLeftovers, removeSkeinBridge } from './host/leftovers.ts';
import type { Journal } from './journal.ts';
import type { Migration, Step } from './migration.ts';
import {
  leaveSkein,
  needsSkeinToLeave,
  restartContainers,
  restoreDigests,
  restoreObjects,
  returnVolumes,
} from './objects/index.ts';
import { stopDockerd } from './steps-to-skein.ts';
import { holdBackAgent, withDockerSpecs, withHeldTasks, writeDockerSwarm } from './swarm/index.ts';
import { swarmObjectsOf } from './swarm-comparison.ts';

const leaveTimeoutMs = 120_000;
const gossipTimeoutMs = 60_000;

/** @returns the steps that undo what the journal lists. */
export function stepsToDockerd(journal: Journal): Step[] {
  if (!journal.hasBegun(stopDockerd.name)) return [restoreContainers];
  return [leaveContainers, leaveSwarm, moveVolumesBack, prepareDockerd, convertBack, startDockerd];
}

/** dockerd has run all the time, and so have its tasks. */
const restoreContainers: Step = {
  name: 'restore-containers',
  title: "Restoring dockerd's standalone containers",
  async run(migration) {
    await migration.dockerd.start();
    await restoreObjects(migration.move);
    await restartContainers(migration.move);
  },
};

const leaveContainers: Step = {
  name: 'leave-containers',
  title: 'Saving new images, and stopping standalone containers',
  async run(migration) {
    if (!migration.journal.isDone(stopDockerd.name)) await stopDockerd.run(migration);
    restoreSettings(migration);
    if (!needsSkeinToLeave(migration.move)) return;
    await migration.skeind.start();
    await leaveSkein(migration.move);
  },
};

/** Takes dockerd's addresses and ports out of Skein's settings. They would clash with dockerd, and may keep skeind from starting. */
function restoreSettings(migration: Migration): void {
  const { path, before, after } = migration.journal.record.settings;
  const current = existsSync(path) ? readFileSync(path, 'utf8') : undefined;
  if (current === before) return;
  if (current !== after) migration.warn(`${path} was edited, so it keeps the settings that came from dockerd`);
  else if (before === undefined) removeDurably(path);
  else writeDurablySync(path, before);
}

const leaveSwarm: Step = {
  name: 'leave-swarm',
  title: "Converting the node's state, and stopping tasks",
  async run(migration) {
    const { journal, skeind, swarm } = migration;
    if (!journal.hasBegun('convert') && !skeind.isRunning) return;
    await skeind.start();
    const engine = migration.engine('skeind');
    // skeind reports `inactive` as soon as it begins to leave, but removes its membership later.
    if (isInSwarm(await infoOf(engine))) await handOver(migration);
    if (!(await waitUntil(() => readMembership(swarm.skeind) === undefined, leaveTimeoutMs)))
      throw new SkeinError('Unavailable', 'skeind has not left the swarm');
    await removeTaskContainers(engine);
    await engine.remove(`/networks/${gatewayBridgeName}`);
  },
};

/** A node that leaves tells the managers nothing, so to them its tasks still run. */
async function handOver(migration: Migration): Promise<void> {
  const { journal, swarm } = migration;
  const engine = migration.engine('skeind');
  const state = await migration.readSkeinSwarm();
  rmSync(swarm.returning, { recursive: true, force: true });
  const objects = state.objects && withDockerSpecs(state.objects, migration.dockerd.majorVersion());
  const held = objects && withHeldTasks(objects, state.nodeId);
  await writeDockerSwarm({ ...state, objects: held ?? objects }, swarm.returning);
  // The journal has the tasks that have no container yet, or none any more.
  const { tasks, runningTasks = [] } = journal.record;
  const containers = await containersOf(engine);
  const running = runningTasksIn(containers);
  journal.save({
    tasks: [...new Set([...tasks, ...aliveTaskIds(containers)])],
    runningTasks: [...runningTasks.filter(({ name }) => !running.some((each) => each.name === name)), ...running],
    swarmObjects: swarmObjectsOf(state),
    isNodeHeld: held !== undefined,
  });
  // A manager needs the heartbeats, too: it keeps scheduling while its own tasks stop.
  await Promise.all([engine.post('/swarm/leave', { query: { force: true } }), startHeartbeats(migration, state)]);
}

const moveVolumesBack: Step = {
  name: 'return-volumes',
  title: 'Stopping skeind, and moving volumes back',
  async run(migration) {
    const { journal, skeind, swarm, move } = migration;
    const { dockerd, bridges } = journal.record;
    await migration.dockerd.stop('SIGTERM');
    await skeind.stop('SIGINT');
    skeind.configure('disable');
    for (const suffix of ['', unfinishedSuffix]) rmSync(swarm.arriving + suffix, { recursive: true, force: true });
    removeSkeinBridge();
    await removeDockerLeftovers(dockerd.execRoot, bridges);
    await returnVolumes(move);
  },
};

const prepareDockerd: Step = {
  name: 'restore-objects',
  title: 'Restoring images, networks and containers in dockerd',
  async run(migration) {
    migration.dockerd.configure('unmask');
    await migration.dockerd.start();
    // A task that starts again needs the name of its old container.
    await removeTaskContainers(migration.engine('dockerd'));
    await restoreObjects(migration.move);
  },
};

const convertBack: Step = {
  name: 'convert-back',
  title: "Giving dockerd the node's state",
  async run({ journal, dockerd, swarm, move }) {
    // Once skeind has run as this node, dockerd's retired `swarm` is outdated, and it gets the one converted from Skein's.
    const isOutdated = journal.hasBegun('start-skeind') || existsSync(swarm.returning);
    const source = isOutdated ? swarm.returning : swarm.retired;
    if (!existsSync(source)) return;
    if (namesIn(swarm.dockerd).length > 0)
      throw new SkeinError('Conflict', `dockerd has another swarm in ${swarm.dockerd}: run "docker swarm leave"`);
    await dockerd.stop('SIGTERM');
    restoreDigests(move);
    writeDockerTasks(source, journal.record.tasks);
    holdBackAgent(source);
    renameDurably(source, swarm.dockerd);
  },
};

const startDockerd: Step = {
  name: 'start-dockerd',
  title: 'Starting dockerd and containers',
  async run(migration) {
    await migration.dockerd.start();
    const engine = migration.engine('dockerd');
    if (isInSwarm(await infoOf(engine))) await untilActive(engine, () => migration.terminal.unlockKey());
    stopHeartbeats();
    if (migration.journal.record.isNodeHeld) await releaseNode(migration);
    await restartContainers(migration.move);
  },
};

const nodeShape = z.object({ Version: z.object({ Index: z.number() }), Spec: z.looseObject({}) });

/** Lets the tasks start that `withHeldTasks` has held back. */
async function releaseNode(migration: Migration): Promise<void> {
  const engine = migration.engine('dockerd');
  // A race in dockerd's unlock can leave it without overlay networks until it restarts (libnetwork agent.go: agentClose).
  if (!(await waitUntil(gossips, gossipTimeoutMs)))
    throw new SkeinError(
      'Unavailable',
      'dockerd has not begun to gossip, so its node is still paused: see its log, or restart dockerd',
    );
  const { NodeID: id } = (await infoOf(engine)).Swarm;
  // The manager changes the node, too, while its agent registers.
  const activate = async (): Promise<boolean> => {
    const { Version, Spec } = await engine.get(`/nodes/${id}`, nodeShape);
    try {
      await engine.post(`/nodes/${id}/update`, {
        query: { version: Version.Index },
        body: { ...Spec, Availability: 'active' },
      });
      return true;
    } catch (error) {
      if (errorText(error).includes('update out of sequence')) return false;
      throw error;
    }
  };
  if (!(await waitUntil(activate, gossipTimeoutMs)))
    throw new SkeinError('Unavailable', `node ${id} changes all the time, and is still paused`);
  migration.journal.save({ isNodeHeld: false });
}
