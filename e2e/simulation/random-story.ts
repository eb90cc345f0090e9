/** Draws the faults and commands of a run. */
import { setTimeout as sleep } from 'node:timers/promises';
import { NodeRole } from '../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import type { Commands } from './commands.ts';
import { faults, hit, inject } from './faults.ts';
import type { Host } from './host.ts';
import { awaitRows, comeToRest } from './rules/at-rest.ts';
import { needs } from './user.ts';
import { causes } from './verdicts.ts';
import type { World } from './world.ts';

type Fault = keyof typeof faults;
type Command = keyof Commands['all'];

const styles = ['calm', 'bursts', 'storm', 'short faults', 'bursts', 'roles', 'storm', 'bursts'] as const;
type Style = (typeof styles)[number];

const troubleMs = 180_000;
/** These have several steps on one node, and a fault can come between any two. */
const ofOneNode: readonly Command[] = ['change a role', 'move the volume'];
const ofTasks: readonly Command[] = ['update', 'update', 'drain', 'drain by command', 'restart the database'];
/** The swarm works on these for some time after their answer. */
const withWork: readonly Command[] = [
  'scale',
  'drain',
  'move the volume',
  'change the data path',
  'rotate the root',
  'change the lock',
];
/** With their longest time. No node loses its tasks through them, and no leader its place through the last two. */
const shortFaults: readonly [Fault, number][] = [
  ['kill', 6_000],
  ['restart', 6_000],
  ['pause', 3_000],
  ['partition', 1_500],
];
const ofLostDaemons: readonly Fault[] = ['kill', 'restart', 'crash loop', 'crash at a commit', 'full disk'];
const ofLostHosts: readonly Fault[] = [
  'power cut',
  'shutdown',
  'watchdog',
  'new address',
  'partition',
  'cut off at a command',
];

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

/** Chooses the host of a burst. It prefers hosts with data, and may wait for the job's due time. */
async function aim(world: World): Promise<Host | undefined> {
  const { dice, hosts } = world;
  const dueInMs = 60_000 - (Date.now() % 60_000);
  const awaitsJob = dueInMs < 20_000 && dice.chance(0.7);
  if (awaitsJob) await sleep(Math.max(0, dueInMs + dice.between(-3_000, 4_000)));
  const wanted = awaitsJob ? ['job'] : dice.chance(0.5) ? ['db', 'cache', 'ledger'] : [];
  const container = dice.pick(world.running().filter(({ service }) => wanted.includes(service)));
  if (container) return world.hostOf(container.kernel);
  return awaitsJob ? world.leader : dice.pick(hosts.slice(1));
}

/** A few faults and commands meet on one host. The check follows at once, because a later restart would repair most damage. */
async function burst(world: World, user: Commands, kinds: Fault[][], commands: (readonly Command[])[]): Promise<void> {
  const { dice } = world;
  const host = await aim(world);
  const begin = <T>(groups: (readonly T[])[], act: (name: T) => Promise<unknown>): Promise<unknown>[] =>
    groups
      .flatMap((names) => (dice.chance(0.6) && dice.pick(names)) || [])
      .map((name) => sleep(dice.between(0, 2_000)).then(() => act(name)));
  const given = begin(commands, (name) => give(world, user, name, host));
  await Promise.all(begin(kinds, (name) => inject(world, name, host, dice.span(500, 20_000))));
  await comeToRest(world, given);
  if (dice.chance(0.1)) await awaitRows(world);
}

/** A change of a role writes many files. This one is interrupted at any of them. */
async function interruptedChange(world: World, user: Commands, host: Host): Promise<void> {
  const { dice } = world;
  const [what, desiredRole] = host.manager ? ['demote', NodeRole.WORKER] : ['promote', NodeRole.MANAGER];
  const given = user.updateNode(what, host, { desiredRole }, needs(...world.managers(), host));
  await inject(world, dice.chance(0.6) ? 'disk fills at a write' : 'crash at a commit', host, dice.span(100, 3_000));
  await comeToRest(world, [given]);
}

/** A manager is demoted behind its back, and the others get a new unlock key before it returns. */
async function demotionWhileAway(world: World, user: Commands, host: Host): Promise<void> {
  const { dice } = world;
  const fault = inject(
    world,
    dice.pick(['kill', 'kill', 'pause', 'partition'] as const) ?? 'kill',
    host,
    dice.span(8_000, 30_000),
  );
  await sleep(dice.between(0, 6_000));
  await user.updateNode('demote', host, { desiredRole: NodeRole.WORKER }, needs(...world.managers()));
  await Promise.all([give(world, user, 'change the lock'), fault]);
  await comeToRest(world);
}

/** Tasks have to leave a dead host soonest when nothing else is wrong. It hits the leader if other managers can take over. */
async function lonePowerCut(world: World): Promise<void> {
  const { dice } = world;
  await comeToRest(world);
  await sleep(6_000);
  const managers = world.managers();
  const hosts = world
    .running()
    .flatMap(({ service, kernel }) => (['steady', 'cache'].includes(service) ? world.hostOf(kernel) : []));
  const spared = managers.length < 3 ? managers : [];
  const host =
    hosts.find((each) => each.leads && !spared.includes(each)) ??
    dice.pick(hosts.filter((each) => !spared.includes(each)));
  if (host) await hit(world, 'power cut', host, dice.between(12_000, 20_000));
  await comeToRest(world);
}

/** A run could repeat only if its host is lost while it goes on, and bursts seldom meet those seconds. */
async function cutOffJob(world: World): Promise<void> {
  await world.until(() => world.running('job').length === 0 && 'no job runs', 61_000);
  const [job] = world.running('job');
  if (job) await hit(world, 'partition', world.hostOf(job.kernel), world.dice.between(20_000, 40_000));
  await comeToRest(world);
}

/** Gives that many different commands, one after the other. Each has to succeed. */
async function calm(world: World, user: Commands, count: number): Promise<void> {
  const names = Object.keys(user.all) as Command[];
  for (let left = count; left > 0 && names.length > 0; left--)
    for (const name of names.splice(world.dice.between(0, names.length - 1), 1))
      await comeToRest(world, [give(world, user, name)]);
}

/** A short fault meets the work of a command, and another command is given meanwhile. Both have to succeed. */
async function shortFault(world: World, user: Commands): Promise<void> {
  const { dice } = world;
  const given = [give(world, user, dice.pick(dice.chance(0.5) ? ['update'] : withWork) ?? 'update')];
  await sleep(dice.span(100, 10_000));
  // Nobody can say what has become of a command whose daemon dies.
  while (user.open > 0) await sleep(1);
  const [name = 'kill', longestMs = 0] = dice.pick(shortFaults) ?? [];
  const fault = inject(world, name, undefined, dice.between(300, longestMs));
  await sleep(dice.span(10, 2_000));
  given.push(give(world, user, dice.pick(['write', 'restart the database', 'create again'] as const) ?? 'write'));
  await fault;
  await comeToRest(world, given);
}

/** Most runs are short of changes that a fault could lose. */
async function keepWriting(world: World, user: Commands, end: number): Promise<void> {
  while (world.now < end) {
    await give(world, user, 'write');
    await sleep(world.dice.between(0, 15_000));
  }
}

async function underFaults(world: World, user: Commands, style: Style): Promise<void> {
  const { dice } = world;
  const host = dice.pick(world.hosts.slice(1));
  const other = dice.pick(world.managers().slice(1));
  if (other && dice.chance(0.6)) await demotionWhileAway(world, user, other);
  // These have deadlines, which faults would excuse.
  for (let left = dice.between(0, 8); left > 0; left--)
    await give(world, user, dice.chance(0.8) ? 'change a role' : 'rotate the root', host);
  for (let left = dice.between(0, 3); left > 0; left--) {
    await inject(world, dice.pick(['kill', 'crash loop'] as const) ?? 'kill', undefined, dice.span(500, 8_000));
    await comeToRest(world);
  }
  if (dice.chance(0.7)) await lonePowerCut(world);
  const commands = someOf(world, user.all);
  // With WireGuard, a node cannot change its address.
  const possible = (names: readonly Fault[]): Fault[] =>
    names.filter((name) => name !== 'new address' || !commands.includes('change the data path'));
  const [kinds, end] = [possible(someOf(world, faults)), world.now + troubleMs];
  const writing = keepWriting(world, user, end);
  if (style === 'storm') await storm(world, user, kinds, commands);
  while (style !== 'storm' && world.now < end)
    if (style === 'roles' && host) await interruptedChange(world, user, host);
    else await burst(world, user, [ofLostDaemons, ofLostHosts, kinds].map(possible), [commands, ofOneNode, ofTasks]);
  await comeToRest(world, [writing]);
}

/** The seed chooses the style in turn, so that a short search has them all. */
export async function randomStory(world: World, user: Commands): Promise<void> {
  const style = styles[world.seed % styles.length] ?? 'calm';
  world.count(`style: ${style}`);
  world.history.note(`the style is "${style}"`);
  const isRough = style !== 'calm' && style !== 'short faults';
  if (isRough) await underFaults(world, user, style);
  world.isGentle = true;
  if (style === 'short faults') for (const end = world.now + troubleMs; world.now < end;) await shortFault(world, user);
  // Faults may have left damage that only a later command meets.
  else await calm(world, user, style === 'calm' ? Infinity : 3);
  // In turn, and with another style each time.
  const cause = causes[(world.seed + Math.floor(world.seed / styles.length)) % causes.length];
  await comeToRest(world, [user.meetFailingPulls(undefined, cause)]);
  // Only a leader that is a minute old replaces the keys at once, while the removed node still asks for them.
  if (world.dice.chance(0.3)) await comeToRest(world, [give(world, user, 'leave and join')]);
  world.isGentle = false;
  if (isRough && world.dice.chance(0.3)) await cutOffJob(world);
}
