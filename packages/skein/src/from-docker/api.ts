/** The questions that the command asks of either engine. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import * as z from 'zod';
import { SkeinError, waitUntil } from '../base/index.ts';
import { certificateDirectory, readMembership } from '../swarm/node/index.ts';
import type { JournalRecord } from './journal.ts';
import { bridgeNames, type Engine, infoShape, listContainers, networkShape, taskLabel } from './objects/index.ts';
import { nodeOf } from './swarm/state.ts';

const sessionTimeoutMs = 120_000;
const infoTimeoutMs = 30_000;

export type Info = z.infer<typeof infoShape>;

export const infoOf = (engine: Engine): Promise<Info> =>
  engine.get('/info', infoShape, { signal: AbortSignal.timeout(infoTimeoutMs) });

export const isInSwarm = ({ Swarm }: Info): boolean => Swarm.LocalNodeState !== 'inactive';

export interface ListedContainer {
  readonly id: string;
  /** For a task: service and slot. */
  readonly name: string;
  /** Undefined for a standalone container. */
  readonly taskId: string | undefined;
  readonly isRunning: boolean;
  /** Whether it runs, or has not run yet. The container of a task that could not start stays like that. */
  readonly isAlive: boolean;
  readonly hasVolume: boolean;
  readonly hasAnonymousVolume: boolean;
  /** The host's paths that it has mounted. */
  readonly binds: readonly string[];
}

export async function containersOf(engine: Engine): Promise<ListedContainer[]> {
  return (await listContainers(engine)).map(({ Id, Names, State, Labels, Mounts }) => {
    const taskId = Labels[taskLabel];
    const isRunning = State === 'running' || State === 'paused';
    return {
      id: Id,
      name: (Names[0] ?? Id).replace(/^\//, '').replace(`.${taskId}`, ''),
      taskId,
      isRunning,
      isAlive: isRunning || State === 'created',
      binds: Mounts.filter(({ Type }) => Type === 'bind').map(({ Source }) => Source),
      hasVolume: Mounts.some(({ Type }) => Type === 'volume'),
      hasAnonymousVolume: Mounts.some(({ Type, Name }) => Type === 'volume' && /^[0-9a-f]{64}$/.test(Name)),
    };
  });
}

export const tasksIn = (containers: readonly ListedContainer[]): ListedContainer[] =>
  containers.filter(({ taskId }) => taskId !== undefined);

export const aliveTaskIds = (containers: readonly ListedContainer[]): string[] =>
  containers.flatMap(({ taskId, isAlive }) => (isAlive && taskId) || []);

export const runningTasksIn = (containers: readonly ListedContainer[]): NonNullable<JournalRecord['runningTasks']> =>
  containers.flatMap(({ id: container, taskId: id, name, isRunning, hasVolume }) =>
    isRunning && id ? { id, name, container, hasVolume } : [],
  );

/** Stops the containers of tasks within their grace periods, and removes them. Their volumes stay. */
export async function removeTaskContainers(engine: Engine): Promise<void> {
  const removals = tasksIn(await containersOf(engine)).map(async ({ id, isRunning }) => {
    if (isRunning) await engine.post(`/containers/${id}/stop`);
    await engine.remove(`/containers/${id}`, { force: true });
  });
  await Promise.all(removals);
}

/** @returns the names of the bridges in the host's namespace that belong to dockerd's networks. */
export async function bridgesOf(dockerd: Engine): Promise<string[]> {
  return bridgeNames(await dockerd.get('/networks', z.array(networkShape)));
}

/** Unlocks the node if it asks for that, and waits until it has a manager. @throws SkeinError Unavailable */
export async function untilActive(engine: Engine, unlockKey: () => Promise<string>): Promise<void> {
  let status = '';
  const isActive = async (): Promise<boolean> => {
    const { LocalNodeState: state, Error: error } = (await infoOf(engine)).Swarm;
    status = error ? `${state}: ${error}` : state;
    if (state === 'locked') await engine.post('/swarm/unlock', { body: { UnlockKey: await unlockKey() } });
    return state === 'active';
  };
  if (!(await waitUntil(isActive, sessionTimeoutMs)))
    throw new SkeinError('Unavailable', `${engine.name} has not reached a manager: the node is ${status}`);
}

/**
 * A demoted manager stops managing, gets a worker's certificate and stores its role, one after the other.
 * @throws SkeinError Unavailable
 */
export async function untilRoleIsSettled(engine: Engine, swarmDirectory: string): Promise<void> {
  const isSettled = async (): Promise<boolean> => {
    const { LocalNodeState: state, ControlAvailable: manages } = (await infoOf(engine)).Swarm;
    if (state !== 'active') return true;
    const { role } = nodeOf(readFileSync(join(certificateDirectory(swarmDirectory), 'swarm-node.crt'), 'utf8'));
    return (role === 'manager') === manages && (readMembership(swarmDirectory)?.role ?? role) === role;
  };
  if (!(await waitUntil(isSettled, sessionTimeoutMs)))
    throw new SkeinError('Unavailable', 'this node is changing its role: check "docker node ls", and try again');
}
