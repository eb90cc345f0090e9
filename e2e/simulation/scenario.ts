/** One run: a swarm forms, lives through faults and commands, and has to come to rest. */
import { setTimeout as sleep } from 'node:timers/promises';
import { create } from '@bufbuild/protobuf';
import { NetworkSpecSchema } from '../../packages/skein/src/base/swarmkit/gen/specs_pb.js';
import { application } from './application.ts';
import { Commands } from './commands.ts';
import { randomStory } from './random-story.ts';
import { restoreBackup } from './restore.ts';
import { comeToRest, firstDifference, restRule, settleMs } from './rules/at-rest.ts';
import { autolock } from './rules/autolock.ts';
import { formerNames } from './rules/peers.ts';
import { reach } from './rules/reach.ts';
import { addresses, keys, schedules } from './rules/store.ts';
import { failover, grace, pluginVolumes, updates, volumes } from './rules/tasks.ts';
import { initRequest } from './user.ts';
import type { World } from './world.ts';

const rules = [
  addresses,
  schedules,
  keys,
  grace,
  failover,
  updates,
  volumes,
  pluginVolumes,
  reach,
  formerNames,
  autolock,
];

async function formSwarm(world: World, user: Commands, plan: Plan): Promise<void> {
  const { dice } = world;
  const [first, ...others] = Array.from({ length: plan.hosts ?? dice.pick([3, 3, 4, 5]) ?? 3 }, () => world.addHost());
  const managers = plan.managers ?? dice.pick([1, 3]) ?? 1;
  world.history.note(`${world.hosts.length} hosts, ${managers} of them managers`);
  await sleep(1_000);
  const steps = [
    () => user.attempt('swarm init', async () => first?.call((node) => node.init(initRequest))),
    ...others.map((host, index) => () => user.join(host, index + 1 < managers ? 'manager' : 'worker')),
    () =>
      user.ask('network create net', (control) =>
        control.createNetwork(
          create(NetworkSpecSchema, { annotations: { name: 'net' }, driverConfig: { name: 'overlay' } }),
        ),
      ),
    ...application(dice.chance(0.5)).map(
      (spec) => () => user.ask(`service create ${spec.annotations?.name}`, (control) => control.createService(spec)),
    ),
  ];
  for (const step of steps) world.check('a swarm forms', !(await step()) && 'a command has failed');
  world.check('a swarm forms', await world.until(() => firstDifference(world), 60_000));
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

export async function play(world: World, plan: Plan): Promise<void> {
  world.observers.push(...rules.map((rule) => rule(world)), {
    started: ({ name, kernel, namespace }) =>
      world.history.note(`  ${name} starts on ${kernel.machine.name} at ${namespace?.links[0]?.address}`),
    stopping: ({ name, kernel }) => world.history.note(`  ${name} stops on ${kernel.machine.name}`),
  });
  setInterval(() => {
    for (const rule of world.observers) rule.everySecond?.();
  }, 1_000);
  const user = new Commands(world);
  await formSwarm(world, user, plan);
  await (plan.story ?? randomStory)(world, user);
  await comeToRest(world);
  if (plan.story === undefined && world.dice.chance(0.25)) {
    const limit = setTimeout(() => world.check(restRule, 'the restore does not end'), 2 * settleMs);
    await restoreBackup(world, user, () => changeServices(world, user));
    clearTimeout(limit);
    await comeToRest(world);
  }
  world.check(restRule, !(await user.readConfigs()) && 'no manager answers');
}
