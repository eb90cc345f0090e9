/** The faults. Each begins without regard to the others, and has ended when its function resolves. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Host, TroubleKind } from './host.ts';
import type { Damage, Machine } from './platform/machine.ts';
import { currentProcess } from './platform/process.ts';
import { needs, User } from './user.ts';
import type { World } from './world.ts';

type Fault = (world: World, host: Host, note: (text: string) => void, ms: number) => Promise<void> | void;

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
/** Most faults end before anything gives up, and some outlast every grace. */
const lengthOf = ({ dice }: World): number => dice.span(500, dice.chance(0.2) ? 150_000 : 40_000);

async function during(hosts: readonly Host[], kind: TroubleKind, ms: number): Promise<void> {
  using troubles = new DisposableStack();
  for (const host of hosts) troubles.use(host.trouble(kind));
  await sleep(ms);
}

/** Damages all wires of a host or one of them, in one direction or both. */
const damaging =
  (draw: (world: World) => Omit<Damage, 'affects'>): Fault =>
  async (world, host, note, ms) => {
    const { dice, network, hosts } = world;
    const other = dice.chance(0.3) ? dice.pick(hosts.filter((each) => each !== host)) : undefined;
    const direction = dice.pick(['to', 'from', 'to and from', 'to and from']) ?? '';
    const joins = (near: Machine, far: Machine): boolean => near === host.machine && (other?.machine ?? far) === far;
    const damage = {
      ...draw(world),
      affects: (from: Machine, to: Machine) =>
        (direction !== 'from' && joins(from, to)) || (direction !== 'to' && joins(to, from)),
    };
    const effect = `loses ${Math.round(damage.loss * 100)} % and delays by up to ${damage.delayMs} ms`;
    note(`${effect} ${direction} ${other?.name ?? 'all'} for ${seconds(ms)}`);
    network.damages.add(damage);
    await (other ? during([host, other], 'wire', ms) : during([host], 'network', ms));
    network.damages.delete(damage);
  };

function restart(world: World, host: Host, downMs: number): void {
  const isRestart = world.dice.chance(0.8);
  world.history.note(`${host.name} ${isRestart ? 'restarts' : 'stops'}, and takes ${seconds(downMs)} to start`);
  host.stop({ isRestart, downMs });
}

/** A promotion takes about 60 changes of files. */
const mostChanges = 70;

/** Waits a while for one of the host's next changes of a file. @returns whether `act` has run before it. */
async function atAWrite(world: World, { disk }: Host, act: () => void): Promise<boolean> {
  let left = world.dice.between(1, world.dice.chance(0.25) ? 10 : mostChanges);
  disk.beforeChange = () => --left === 0 && act();
  await world.until(() => left > 0 && 'it writes too little', 5_000);
  disk.beforeChange = undefined;
  return left <= 0;
}

export const faults = {
  kill(_, host, note, downMs) {
    note(`is killed for ${seconds(downMs)}`);
    host.kill(downMs);
  },

  async 'crash at a commit'(world, host, note, downMs) {
    const losesPower = world.dice.chance(0.3);
    await atAWrite(world, host, () => {
      note(`${losesPower ? 'loses its power' : 'is killed'} during a write, for ${seconds(downMs)}`);
      if (!losesPower) return host.kill(downMs);
      const trouble = host.trouble('host');
      world.scheduler.after(downMs, () => trouble[Symbol.dispose]());
      host.cutPower(downMs);
    });
  },

  async 'disk fills at a write'(world, host, note, ms) {
    using troubles = new DisposableStack();
    const hasFilled = await atAWrite(world, host, () => {
      note(`has a full disk from this write on, for ${seconds(ms)}`);
      troubles.use(host.trouble('disk'));
      host.disk.isFull = true;
    });
    if (!hasFilled) return;
    await sleep(ms);
    host.disk.isFull = false;
  },

  /** The leader loses its wires when it gets a command, and its power when it answers. */
  async 'cut off at a command'(world, _host, _note, offMs) {
    const { leader: host, network } = world;
    if (host === undefined) return;
    using troubles = new DisposableStack();
    const damage = { loss: 1, delayMs: 0, affects: (...ends: Machine[]) => ends.includes(host.machine) };
    await new User(world).createConfig(() => {
      if (currentProcess().machine !== host.machine || network.damages.has(damage)) return;
      world.history.note(`${host.name} is cut off, and will lose its power for ${seconds(offMs)}`);
      troubles.use(host.trouble('network'));
      network.damages.add(damage);
    });
    if (!network.damages.delete(damage)) return;
    troubles.dispose();
    host.cutPower(offMs);
    await during([host], 'host', offMs);
  },

  restart: (world, host, _, downMs) => restart(world, host, downMs),

  async 'crash loop'(world, host, note) {
    const { dice } = world;
    host.stop({ isRestart: dice.chance(0.8), downMs: dice.between(300, 5_000) });
    note('restarts');
    for (let left = dice.between(1, 4); left > 0; left--) {
      for (const end = world.now + 30_000; !host.daemon?.view()?.report() && world.now < end;) await sleep(1);
      await sleep(dice.span(1, dice.chance(0.7) ? 10 : 1_000));
      note('is killed soon after its start');
      host.kill(dice.span(100, 2_000));
    }
  },

  upgrade(world) {
    for (const host of world.hosts) restart(world, host, world.dice.span(300, 40_000));
  },

  async pause(world, host, note, ms) {
    const { process, machine } = host;
    const paused = world.dice.chance(0.5) ? [...machine.processes] : [process ?? []].flat();
    note(`pauses ${paused.length > 1 ? 'its daemon and etcd' : 'its daemon'} for ${seconds(ms)}`);
    for (const each of paused) each.pausedUntil = Math.max(each.pausedUntil, world.now + ms);
    await during([host], 'away', ms);
  },

  async 'power cut'(_, host, note, offMs) {
    const ms = 5_000 + offMs;
    note(`loses its power for ${seconds(ms)}`);
    host.cutPower(ms);
    await during([host], 'host', ms);
  },

  /** The daemon waits while its tasks move, as under systemd. The others then stop at once. */
  async shutdown(world, host, note, offMs) {
    const { nodeId } = host;
    if (world.shuttingDown.has(nodeId)) return;
    world.shuttingDown.add(nodeId);
    using _drained = host.trouble('drained');
    const announce = (): Promise<void> => host.call((node) => node.announceShutdown());
    await new User(world).attempt(`${host.name} announces its shutdown`, announce, needs(host));
    const ms = 5_000 + offMs;
    note(`is off for ${seconds(ms)}`);
    host.cutPower(ms);
    await during([host], 'host', ms);
    world.shuttingDown.delete(nodeId);
  },

  async watchdog(world, host, note, ms) {
    const [hangsMs, offMs] = [world.dice.between(10_000, 30_000), 15_000 + ms];
    note(`hangs for ${seconds(hangsMs)}, and then is off for ${seconds(offMs)}`);
    for (const each of host.machine.processes) each.pausedUntil = Math.max(each.pausedUntil, world.now + hangsMs);
    await during([host], 'away', hangsMs);
    host.cutPower(offMs);
    await during([host], 'host', offMs);
  },

  /** The first host keeps its address, so that the others can always find a manager. */
  async 'new address'(world, host, note) {
    if (host === world.hosts[0]) return;
    const [{ machine }, downMs] = [host, world.dice.chance(0.3) ? world.dice.span(1_000, 60_000) : 0];
    machine.address = machine.address.replace(/\d+$/, (last) => String((Number(last) % 250) + 1));
    note(`gets the address ${machine.address}${downMs > 0 ? ` in a reboot of ${seconds(downMs)}` : ''}`);
    if (downMs > 0) host.cutPower(downMs);
    else if (world.dice.chance(0.6)) {
      const change = { advertiseAddress: 'eth0', dataPathAddress: '', managerAddress: '' };
      const tell = (): Promise<unknown> => host.call((node) => node.changeAddress(change));
      void new User(world).attempt(`${host.name} is told its address`, tell, needs(host));
    }
    // Otherwise the daemon notices within ten seconds.
    await during([host], 'host', downMs + 10_000);
  },

  partition: damaging(() => ({ loss: 1, delayMs: 0 })),
  loss: damaging(({ dice }) => ({ loss: dice.between(1, 50) / 100, delayMs: 0 })),
  delay: damaging(({ dice }) => ({ loss: 0, delayMs: dice.span(20, 2_000) })),

  async 'clock jump'(world, host, note, ms) {
    const byMs = world.dice.span(500, 600_000) * (world.dice.chance(0.5) ? 1 : -1);
    note(`sets its clock by ${seconds(byMs)} for ${seconds(ms)}`);
    host.machine.clockErrorMs += byMs;
    await during([host], 'clock', ms);
    host.machine.clockErrorMs -= byMs;
  },

  async overload(world, host, note, ms) {
    const eventMs = world.dice.span(2, 30);
    note(`takes up to ${eventMs} ms more for each event, for ${seconds(ms)}`);
    host.machine.eventMs += eventMs;
    await during([host], 'slow', ms);
    host.machine.eventMs -= eventMs;
  },

  async 'full disk'(_, host, note, ms) {
    if (host.disk.isFull) return;
    note(`has a full disk for ${seconds(ms)}`);
    host.disk.isFull = true;
    await during([host], 'disk', ms);
    host.disk.isFull = false;
  },
} satisfies Record<string, Fault>;

export async function inject(
  world: World,
  name: keyof typeof faults,
  victim?: Host,
  ms = lengthOf(world),
): Promise<void> {
  // The leader is the most interesting victim.
  const host =
    (world.dice.chance(victim ? 0.15 : 0.25) && world.hosts.find(({ leads }) => leads)) ||
    victim ||
    world.dice.pick(world.hosts);
  if (host) await hit(world, name, host, ms);
}

/** Unlike `inject`, it never chooses another host. */
export async function hit(world: World, name: keyof typeof faults, host: Host, ms: number): Promise<void> {
  world.count(`fault: ${name}`);
  await (faults[name] as Fault)(world, host, (text) => world.history.note(`${host.name} ${text}`), ms);
}
