/** One run: a swarm forms, lives through faults and commands, and has to come to rest. */
import { setTimeout as sleep } from 'node:timers/promises';
import { create } from '@bufbuild/protobuf';
import type { Service, Task } from '../../packages/skein/src/base/swarmkit/gen/objects_pb.js';
import { NetworkSpecSchema } from '../../packages/skein/src/base/swarmkit/gen/specs_pb.js';
import { TaskState } from '../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import { containerOf } from '../../packages/skein/src/swarm/manager/testing/volume-specs.ts';
import type { StoreEvent } from '../../packages/skein/src/swarm/store/index.ts';
import { application } from './application.ts';
import { Commands } from './commands.ts';
import { randomStory } from './random-story.ts';
import { restoreBackup } from './restore.ts';
import { awaitRows, comeToRest, patienceMs } from './rules/at-rest.ts';
import { autolock } from './rules/autolock.ts';
import { present } from './rules/changes.ts';
import { failover } from './rules/failover.ts';
import { grace, releasedTasks } from './rules/grace.ts';
import { images } from './rules/images.ts';
import { formerNames } from './rules/peers.ts';
import { reach } from './rules/reach.ts';
import { completedUpdates } from './rules/releases.ts';
import { dueRuns, repeatedRuns } from './rules/schedules.ts';
import { addresses, keys } from './rules/store.ts';
import { updates } from './rules/updates.ts';
import { pluginVolumes, volumes } from './rules/volumes.ts';
import { endedTasks, listedNames, waits } from './rules/waiting.ts';
import { initRequest } from './user.ts';
import type { World } from './world.ts';

const rules = [
  releasedTasks,
  grace,
  failover,
  updates,
  completedUpdates,
  images,
  reach,
  listedNames,
  waits,
  endedTasks,
  formerNames,
  addresses,
  volumes,
  pluginVolumes,
  dueRuns,
  repeatedRuns,
  keys,
  autolock,
];

async function formSwarm(world: World, user: Commands, plan: Plan): Promise<void> {
  const { dice } = world;
  const [first, ...others] = Array.from({ length: plan.hosts ?? dice.pick([3, 3, 4, 5]) ?? 3 }, () => world.addHost());
  const managers = plan.managers ?? dice.pick([1, 3]) ?? 1;
  world.history.note(`${world.hosts.length} hosts, ${managers} of them managers`);
  await sleep(1_000);
  await user.attempt('swarm init', async () => first?.call((node) => node.init(initRequest)));
  for (const [index, host] of others.entries()) await user.join(host, index + 1 < managers ? 'manager' : 'worker');
  // Only a small subnet has to use its addresses again within a run.
  const ipam = plan.story === undefined && dice.chance(0.5) ? { configs: [{ subnet: '10.0.1.0/26' }] } : undefined;
  await user.ask('network create net', (control, { sets }) => {
    sets('network net', present);
    control.createNetwork(
      create(NetworkSpecSchema, { annotations: { name: 'net' }, driverConfig: { name: 'overlay' }, ipam }),
    );
  });
  for (const spec of application(dice.chance(0.5))) await user.createService(spec);
  await comeToRest(world);
}

export interface Plan {
  readonly hosts?: number;
  readonly managers?: number;
  /** Runs between the start of the swarm and the check at rest. */
  readonly story?: (world: World, user: Commands) => Promise<void>;
}

/** After other commands, a restore needs further steps of the user, such as a new join. */
async function changeServices({ dice }: World, { all }: Commands): Promise<void> {
  for (let left = dice.between(1, 4); left > 0; left--) {
    await dice.pick([all.update, all.scale, all.drain, all['restart the database']])?.();
    await sleep(dice.span(100, 20_000));
  }
}

function noteCommit({ history }: World, events: readonly StoreEvent[]): void {
  for (const { table, action, object } of events) {
    const { serviceAnnotations, slot, status, desiredState, spec } = object as Task;
    const states = `${TaskState[status?.state ?? 0]}, wanted ${TaskState[desiredState]} ${status?.err}`;
    if (table === 'task')
      history.debug(
        `commit: ${action} ${serviceAnnotations?.name}.${slot}.${object.id} of ${containerOf(spec).image}: ${states}`,
      );
    if (table === 'service')
      history.debug(
        `commit: ${action} ${(object as Service).spec?.annotations?.name}: ${(object as Service).updateStatus?.message}`,
      );
  }
}

export async function play(world: World, plan: Plan): Promise<void> {
  world.observers.push(...rules.map((rule) => rule(world)), {
    started: ({ name, kernel, namespace }) =>
      world.history.note(`  ${name} starts on ${kernel.machine.name} at ${namespace?.links[0]?.address}`),
    stopping: ({ name, kernel }) => world.history.note(`  ${name} stops on ${kernel.machine.name}`),
  });
  if (world.showsDebug) world.observers.push({ committed: (events) => noteCommit(world, events) });
  setInterval(() => {
    for (const rule of world.observers) rule.everySecond?.();
  }, 1_000);
  const user = new Commands(world);
  await formSwarm(world, user, plan);
  await (plan.story ?? randomStory)(world, user);
  await comeToRest(world);
  if (plan.story === undefined && world.seed % 3 === 0) {
    const limit = setTimeout(() => world.judge('restore', 'the restore does not end'), 2 * patienceMs);
    await restoreBackup(world, user, () => changeServices(world, user));
    clearTimeout(limit);
    await comeToRest(world);
  }
  await awaitRows(world);
  await user.insist(() => user.read());
  world.changes.end();
}
