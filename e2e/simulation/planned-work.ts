/** `node drain` and `service rebalance`: the leader works on them long after their answer. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { NodeDrain } from '../../packages/skein/src/base/engine-api/index.ts';
import { ignoring } from '../../packages/skein/src/base/index.ts';
import type { Service } from '../../packages/skein/src/base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability as Availability } from '../../packages/skein/src/base/swarmkit/gen/specs_pb.js';
import { UpdateStatus_UpdateState as UpdateState } from '../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import type { Control } from '../../packages/skein/src/swarm/manager/control/types.ts';
import { claimsIn, State } from '../../packages/skein/src/swarm/manager/data/claims.ts';
import { NotLeader } from '../../packages/skein/src/swarm/manager/index.ts';
import { containerOf } from '../../packages/skein/src/swarm/manager/testing/volume-specs.ts';
import type { ReadTransaction } from '../../packages/skein/src/swarm/store/index.ts';
import type { Host } from './host.ts';
import { nodeValue } from './rules/changes.ts';
import { conflict, type Excuse, needs, type Request, type User } from './user.ts';
import type { World } from './world.ts';

/** Follows the progress of a command. @returns undefined if no manager leads, or the leader does not know the command. */
export function fromLeader<T>({ leader }: World, read: (control: Control) => T): T | undefined {
  try {
    return ignoring(['NotFound'], () => leader?.manager && read(leader.manager.control));
  } catch (error) {
    if (error instanceof NotLeader) return undefined;
    throw error;
  }
}

/** Tasks can go to any node, unless another command empties it. */
export const needsOthers =
  (world: World, own?: Host): Excuse =>
  (withinMs) =>
    needs(...world.hosts)(withinMs) ||
    (world.hosts.some((host) => host !== own && host.troubledMs(withinMs, 'drained') > 0) && conflict) ||
    world.awaitsLeader(withinMs);

/** A drain has to fail if the successors of a service cannot run, or if the user has to choose between two written copies. */
function hasObstacle(world: World): boolean {
  const isBad = ({ spec, updateStatus }: Service): boolean =>
    !containerOf(spec?.task).image.startsWith(spec?.annotations?.name ?? '') ||
    [UpdateState.PAUSED, UpdateState.ROLLBACK_PAUSED].includes(updateStatus?.state ?? 0);
  const hasTwoCopies = (tx: ReadTransaction): boolean =>
    world.hasDroppedFailover && claimsIn(tx).all.some(({ state }) => state === State.NEWER);
  return world.read((tx) => tx.list('service').some(isBad) || hasTwoCopies(tx)) ?? false;
}

export function activate(user: User, host: Host): Promise<unknown> {
  return user.insist(() => user.updateNode('activate', host, { availability: Availability.ACTIVE }));
}

/** Drains a node, and uses it again. @param ends the phase that the user expects. */
export async function drain(user: User, host: Host, ends: NodeDrain['Phase']): Promise<void> {
  const { world } = user;
  if (hasObstacle(world)) return;
  const { nodeId } = host;
  using _drained = host.trouble('drained');
  using _asked = world.askToMove((task) => task.nodeId === nodeId);
  const excuse: Excuse = (withinMs) => needsOthers(world, host)(withinMs) || (hasObstacle(world) && conflict);
  const start: Request<void> = (control, { signal, sets }) => {
    const desiredRole = control.findNode(nodeId).spec?.desiredRole ?? 0;
    const steps = [Availability.ACTIVE, Availability.PAUSE, Availability.DRAIN];
    sets(`node ${nodeId}`, ...steps.map((availability) => nodeValue({ availability, desiredRole })));
    return control.drains.start(nodeId, false, signal);
  };
  const wrong = () => {
    const { Phase, Message } = fromLeader(world, ({ drains }) => drains.inspect(nodeId)) ?? {};
    return Phase !== ends && `the drain of ${host.name} is in the phase "${Phase}": ${Message}`;
  };
  if (await user.ask(`node drain ${host.name}`, start, excuse)) await user.expect(wrong, 90_000, excuse);
  await sleep(world.dice.span(1_000, 40_000));
  const cancel: Request<void> = ({ drains }) => {
    const phase = ignoring(['NotFound'], () => drains.inspect(nodeId).Phase);
    if (phase === 'moving' || phase === 'handing over') drains.cancel(nodeId);
  };
  await user.insist(() => user.ask(`node drain --cancel ${host.name}`, cancel));
  await activate(user, host);
}

/** @param ends whether the user expects all tasks to move. Undefined if other commands may prevent that. */
export async function rebalance(user: User, name: string, ends?: 'done' | 'failed'): Promise<void> {
  const { world } = user;
  const progress = () => fromLeader(world, (control) => control.rebalanceProgress());
  const isOpen = (): boolean => progress()?.Left.length !== 0;
  const moved = new Set<string>();
  using _asked = world.askToMove(({ serviceId, slot }) => moved.has(`${serviceId} ${slot}`));
  const request: Request<void> = (control) => {
    if (control.rebalanceProgress().Left.length > 0) return;
    for (const { ServiceID, Slot } of control.rebalance([name], false).Tasks) moved.add(`${ServiceID} ${Slot}`);
  };
  const wrong = () => {
    const { Left, Error: error } = progress() ?? {};
    const isExpected = ends === undefined || ends === (error ? 'failed' : 'done');
    return (isOpen() || !isExpected) && `the rebalancing of ${name} leaves [${Left}]: ${error}`;
  };
  if ((await user.ask(`service rebalance ${name}`, request)) && moved.size > 0)
    await user.expect(wrong, 90_000, needsOthers(world));
  // A command without an answer may have begun one, too. The run's own limit ends the wait.
  do await sleep(1_000);
  while (isOpen() || !(await user.read()));
}
