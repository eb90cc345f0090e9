/** Draws the faults and commands of a run. */
import { setTimeout as sleep } from 'node:timers/promises';
import { NodeRole } from '../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import type { Commands } from './commands.ts';
import { faults, inject } from './faults.ts';
import type { Host } from './host.ts';
import { comeToRest } from './rules/at-rest.ts';
import type { World } from './world.ts';

type Fault = keyof typeof faults;
type Command = keyof Commands['all'];

const troubleMs = 180_000;
/** These have several steps on one node, and a fault can come between any two. */
const ofOneNode: readonly Command[] = ['change a role', 'move the volume'];
const ofLostDaemons: readonly Fault[] = ['kill', 'restart', 'crash loop', 'crash at a commit', 'full disk'];
const ofLostHosts: readonly Fault[] = ['power cut', 'watchdog', 'new address', 'partition'];

/** A run that has everything has no time for anything. So each takes only some of the faults and commands. */
function someOf<T extends object>({ dice }: World, all: T): (keyof T & string)[] {
  const share = dice.pick([0.15, 0.3, 0.6]) ?? 1;
  return (Object.keys(all) as (keyof T & string)[]).filter(() => dice.chance(share));
}

function give(world: World, user: Commands, name: Command, host?: Host): Promise<unknown> {
  world.count(`command: ${name}`);
  return user.all[name](host);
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

/** Faults and commands hit any host, and the swarm gets no rest between them. */
async function storm(world: World, user: Commands, kinds: Fault[], commands: Command[]): Promise<void> {
  const [injected, given] = await Promise.all([
    repeat(world, kinds, (name) => inject(world, name)),
    repeat(world, commands, (name) => give(world, user, name)),
  ]);
  await Promise.all(injected);
  await comeToRest(world, given);
}

/** A few faults and commands meet on one host. The check follows at once, because a later restart would repair most damage. */
async function burst(world: World, user: Commands, kinds: Fault[][], commands: Command[][]): Promise<void> {
  const { dice, hosts } = world;
  const writer = dice.pick(world.running().filter(({ volumes }) => volumes.length > 0));
  const host = writer && dice.chance(0.5) ? world.hostOf(writer.kernel) : dice.pick(hosts.slice(1));
  const begin = <T>(groups: T[][], act: (name: T) => Promise<unknown>): Promise<unknown>[] =>
    groups
      .flatMap((names) => (dice.chance(0.6) && dice.pick(names)) || [])
      .map((name) => sleep(dice.between(0, 2_000)).then(() => act(name)));
  const given = begin(commands, (name) => give(world, user, name, host));
  await Promise.all(begin(kinds, (name) => inject(world, name, host, dice.span(500, 20_000))));
  await comeToRest(world, given);
}

/** A change of a role writes many files. This one is interrupted at any of them. */
async function interruptedChange(world: World, user: Commands, host: Host): Promise<void> {
  const { dice } = world;
  const [what, desiredRole] = host.manager ? ['demote', NodeRole.WORKER] : ['promote', NodeRole.MANAGER];
  const given = user.updateNode(what, host, { desiredRole });
  await inject(world, dice.chance(0.6) ? 'disk fills at a write' : 'crash at a commit', host, dice.span(100, 3_000));
  await comeToRest(world, [given]);
}

export async function randomStory(world: World, user: Commands): Promise<void> {
  const { dice } = world;
  const host = dice.pick(world.hosts.slice(1));
  // These have deadlines, which faults would excuse.
  for (let left = dice.between(0, 8); left > 0; left--)
    await give(world, user, dice.chance(0.8) ? 'change a role' : 'rotate the root', host);
  // A single short fault excuses little.
  for (let left = dice.between(0, 3); left > 0; left--) {
    await inject(world, dice.pick(['kill', 'crash loop'] as const) ?? 'kill', undefined, dice.span(500, 8_000));
    await comeToRest(world);
  }
  const commands = someOf(world, user.all);
  // With WireGuard, a node cannot change its address.
  const possible = (names: readonly Fault[]): Fault[] =>
    names.filter((name) => name !== 'new address' || !commands.includes('change the data path'));
  const kinds = possible(dice.chance(0.15) ? [] : someOf(world, faults));
  const style = dice.pick(['storm', 'roles', 'bursts', 'bursts']);
  if (style === 'storm') return storm(world, user, kinds, commands);
  for (const end = world.now + troubleMs; world.now < end; )
    if (style === 'roles' && host) await interruptedChange(world, user, host);
    else await burst(world, user, [ofLostDaemons, ofLostHosts, kinds].map(possible), [commands, [...ofOneNode]]);
}
