/** One run: a swarm forms, lives through faults and commands, and has to come to rest. */
import { setTimeout as sleep } from 'node:timers/promises';
import { create } from '@bufbuild/protobuf';
import { NetworkSpecSchema } from '../../packages/skein/src/base/swarmkit/gen/specs_pb.js';
import { application } from './application.ts';
import { Commands } from './commands.ts';
import { faults, inject } from './faults.ts';
import { restoreBackup } from './restore.ts';
import { firstDifference } from './rules/at-rest.ts';
import { autolock } from './rules/autolock.ts';
import { reach } from './rules/reach.ts';
import { addresses, keys, schedules } from './rules/store.ts';
import { grace, pluginVolumes, updates, volumes } from './rules/tasks.ts';
import { initRequest } from './user.ts';
import type { World } from './world.ts';

const [troubleMs, settleMs] = [180_000, 300_000];

/** A run that has everything has no time for anything. So each takes only some of the faults and commands. */
function someOf<T extends object>({ dice }: World, all: T): (keyof T & string)[] {
  const share = dice.pick([0.15, 0.3, 0.6]) ?? 1;
  return (Object.keys(all) as (keyof T & string)[]).filter(() => dice.chance(share));
}

async function formSwarm(world: World, user: Commands, plan: Plan): Promise<void> {
  const { dice } = world;
  const [first, ...others] = Array.from({ length: plan.hosts ?? dice.between(3, 5) }, () => world.addHost());
  const managers = plan.managers ?? dice.pick([1, 3, 3]) ?? 1;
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

/** Begins one of the actions after each pause, without waiting for the former. */
async function repeat<T>(
  world: World,
  names: readonly T[],
  act: (name: T) => Promise<unknown>,
): Promise<Promise<unknown>[]> {
  const { dice } = world;
  const [end, longestPauseMs] = [world.now + troubleMs, dice.span(6_000, 60_000)];
  const begun: Promise<unknown>[] = [];
  for (let name = dice.pick(names); name !== undefined && world.now < end; name = dice.pick(names)) {
    begun.push(act(name));
    await sleep(Math.min(dice.chance(0.3) ? dice.span(1, 3_000) : dice.between(0, longestPauseMs), end - world.now));
  }
  return begun;
}

/** A story runs between the start of the swarm and the check at rest. @returns commands that may still run. */
export type Story = (world: World, user: Commands) => Promise<Promise<unknown>[]> | Promise<void>;

export interface Plan {
  readonly hosts?: number;
  readonly managers?: number;
  readonly story?: Story;
}

const randomStory: Story = async (world, user) => {
  // These have deadlines, which faults would excuse.
  for (let left = world.dice.between(0, 3); left > 0; left--)
    await user.all[world.dice.chance(0.7) ? 'change a role' : 'rotate the root']();
  const commands = someOf(world, user.all);
  // With WireGuard, a node cannot change its address.
  const kinds = (world.dice.chance(0.15) ? [] : someOf(world, faults)).filter(
    (name) => name !== 'new address' || !commands.includes('change the data path'),
  );
  const [injected, given] = await Promise.all([
    repeat(world, kinds, (name) => inject(world, name)),
    repeat(world, commands, (name) => {
      world.count(`command: ${name}`);
      return user.all[name]();
    }),
  ]);
  await Promise.all(injected);
  return given;
};

/** After other commands, a restore needs further steps of the user, such as a new join. */
async function changeServices({ dice }: World, { all }: Commands): Promise<void> {
  for (let left = dice.between(1, 4); left > 0; left--) {
    await dice.pick([all.update, all.scale, all.drain, all['restart the database']])?.();
    await sleep(dice.span(100, 20_000));
  }
}

export async function play(world: World, plan: Plan): Promise<void> {
  world.observers.push(
    ...[addresses, schedules, keys, grace, updates, volumes, pluginVolumes, reach, autolock].map((rule) => rule(world)),
    {
      started: ({ name, kernel, namespace }) =>
        world.history.note(`  ${name} starts on ${kernel.machine.name} at ${namespace?.links[0]?.address}`),
      stopping: ({ name, kernel }) => world.history.note(`  ${name} stops on ${kernel.machine.name}`),
    },
  );
  setInterval(() => {
    for (const rule of world.observers) rule.everySecond?.();
  }, 1_000);
  const user = new Commands(world);
  await formSwarm(world, user, plan);
  const commands = await (plan.story ?? randomStory)(world, user);
  await world.until(() => !world.hosts.every(({ daemon }) => daemon) && 'a daemon is away', settleMs);
  world.history.note('the faults have ended');

  const rule = 'the swarm comes to rest';
  let hasEnded = false;
  void Promise.all(commands ?? []).then(() => {
    hasEnded = true;
  });
  world.check(rule, await world.until(() => !hasEnded && 'a command does not end', settleMs));
  world.check(rule, await world.until(() => firstDifference(world), settleMs));
  if (plan.story === undefined && world.dice.chance(0.25)) {
    const limit = setTimeout(() => world.check(rule, 'the restore does not end'), 2 * settleMs);
    await restoreBackup(world, user, () => changeServices(world, user));
    clearTimeout(limit);
    world.check(rule, await world.until(() => firstDifference(world), settleMs));
  }
  world.check(rule, !(await user.readConfigs()) && 'no manager answers');
}
