/** Daemons restart while no manager leads. node1 is the only manager, and each host has a task of the service `client`. */

import { setTimeout as sleep } from 'node:timers/promises';
import { clone, create } from '@bufbuild/protobuf';
import { ClusterSchema } from '../../packages/skein/src/base/swarmkit/gen/objects_pb.js';
import { ClusterSpecSchema } from '../../packages/skein/src/base/swarmkit/gen/specs_pb.js';
import { EncryptionConfigSchema, PlacementSchema } from '../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import { rotateKeys } from '../../packages/skein/src/swarm/manager/members/keymanager.ts';
import type { Store } from '../../packages/skein/src/swarm/store/index.ts';
import { specOf } from './application.ts';
import type { Commands } from './commands.ts';
import type { Host } from './host.ts';
import { absent } from './rules/changes.ts';
import { wrongPeers } from './rules/peers.ts';
import { reached } from './rules/reach.ts';
import type { Plan } from './scenario.ts';
import type { World } from './world.ts';

const rule = 'a restarted daemon needs no leader';
const planned = 'the story goes as planned';

const clientOn = ({ kernel }: Host) => kernel.running().find(({ service }) => service === 'client');
const addressOf = (host: Host): string | undefined => clientOn(host)?.namespace?.links[0]?.address;

/** @returns what is wrong, unless the virtual IP on `host` leads to the tasks on `servers`, and to no other. */
function wrongTasks(host: Host, servers: readonly Host[]): string | false {
  const client = clientOn(host);
  const [virtualIp = ''] = client?.namespace?.resolve?.('client') ?? [];
  const found = [...(client?.namespace?.virtualIps.get(virtualIp) ?? [])].sort().join();
  const wanted = servers.map(addressOf).sort().join();
  if (!client || found !== wanted)
    return `the virtual IP on ${host.name} leads to ${found || 'no task'}, not ${wanted}`;
  return reached(client, 'client', virtualIp).length < servers.length && `${host.name} does not reach all of ${wanted}`;
}

async function expectTasks(world: World, hosts: readonly Host[]): Promise<void> {
  world.check(rule, await world.until(() => hosts.map((host) => wrongTasks(host, hosts)).find(Boolean), 15_000));
}

const isInGossip = ({ daemon }: Host): boolean => daemon?.view()?.report() !== undefined;

const useWireguard = (user: Commands): Promise<unknown> =>
  user.ask('swarm update --data-path wireguard', (control) =>
    control.changeNetwork({ wireguard: true, port: 4790, addressPools: [] }),
  );

/** All workers restart at once, so none can introduce itself to another. Then one of them dies. */
const deathAfterRestarts = (wireguard: boolean): Plan => ({
  hosts: 4,
  managers: 1,
  async story(world, user) {
    const [manager, first, second, victim] = world.hosts as [Host, Host, Host, Host];
    if (wireguard) await useWireguard(user);
    await sleep(40_000);
    world.check(planned, first.machine.tunnels.size !== Number(wireguard) && 'node2 has another data path');
    using _off = manager.trouble('host');
    manager.cutPower(150_000);
    for (const host of [first, second, victim]) host.kill(1_000);
    await sleep(2_000);
    await expectTasks(world, [first, second, victim]);
    using _dead = victim.trouble('host');
    victim.cutPower(130_000);
    await expectTasks(world, [first, second]);
    // The records of the former daemons have expired by then.
    await sleep(90_000);
    await expectTasks(world, [first, second]);
    world.check(planned, manager.machine.isOn && 'node1 is back');
    await sleep(60_000);
  },
});

/** The disk stays full for longer than other hosts remember the former daemon's records. */
const restartOnFullDisk = (wireguard: boolean): Plan => ({
  hosts: 3,
  managers: 1,
  async story(world, user) {
    const [manager, , host] = world.hosts as [Host, Host, Host];
    if (wireguard) await useWireguard(user);
    await sleep(40_000);
    using _full = host.trouble('disk');
    host.disk.isFull = true;
    for (const each of [host, manager]) each.kill(1_000);
    await sleep(90_000);
    const wrong = world.hosts.map((each) => wrongTasks(each, world.hosts)).find(Boolean);
    world.check('a restarted daemon needs no room for its running tasks', wrong);
    host.disk.isFull = false;
  },
});

/** The service `pinned` has one task, and no other host can replace it. */
async function pinTo({ name }: Host, user: Commands): Promise<void> {
  const spec = specOf('pinned', 1);
  Object.assign(spec.task ?? {}, { placement: create(PlacementSchema, { constraints: [`node.hostname==${name}`] }) });
  await user.ask('service create pinned', (control) => control.createService(spec));
  await sleep(15_000);
}

function missesPinned(host: Host): string | false {
  const client = clientOn(host);
  const [virtualIp = ''] = client?.namespace?.resolve?.('pinned') ?? [];
  return !(client && reached(client, 'pinned', virtualIp).length > 0) && `${host.name} does not reach the task`;
}

/** @returns the unlock key. The rule `autolock` does not know it, and so leaves the manager locked. */
async function lock(user: Commands): Promise<string> {
  let key = '';
  await user.ask('swarm update --autolock', async (control) => {
    const { spec, meta } = control.cluster();
    const next = clone(ClusterSpecSchema, spec ?? create(ClusterSpecSchema));
    next.encryptionConfig = create(EncryptionConfigSchema, { autoLockManagers: true });
    const rotation = { workerToken: false, managerToken: false, unlockKey: true };
    await control.updateCluster(meta?.version?.index ?? 0n, next, rotation);
    key = control.unlockKey();
    control.confirmUnlockKey(key);
  });
  return key;
}

/** node1 has a daemon but no agent, for longer than names are remembered. The last host forgets them at once, if it can. */
const managerWithoutAgent = (state: 'locked' | 'error', managers: number, wireguard = false): Plan => ({
  hosts: managers + 1,
  managers,
  async story(world, user) {
    const [manager, ...others] = world.hosts as [Host, ...Host[]];
    const worker = others.at(-1) as Host;
    if (wireguard) await useWireguard(user).then(() => sleep(30_000));
    const key = state === 'locked' ? await lock(user) : undefined;
    await pinTo(manager, user);
    using _cause = manager.trouble(key ? 'away' : 'disk');
    manager.disk.isFull = !key;
    manager.kill(1_000);
    await sleep(5_000);
    // Without a leader, a host that has rebooted gets no tasks.
    if (managers === 1) worker.kill(1_000);
    else {
      using _off = worker.trouble('host');
      worker.cutPower(5_000);
      await sleep(5_000);
    }
    await sleep(80_000);
    const actual = manager.node?.status().localNodeState;
    world.check(planned, actual !== state && `node1 is ${actual}`);
    world.check('the tasks of a node without an agent stay within reach', others.map(missesPinned).find(Boolean));
    const peers = worker.daemon?.view()?.report()?.peers ?? [];
    world.check('other hosts know its state', !peers.some(({ swarmState }) => swarmState === state) && `not ${state}`);
    manager.disk.isFull = false;
    if (key) await manager.call((node) => node.unlock(key));
  },
});

export const storiesOfRestarts: Record<string, Plan> = {
  'locked-manager': managerWithoutAgent('locked', 3),
  'locked-only-manager-in-wireguard': managerWithoutAgent('locked', 1, true),
  'manager-that-cannot-start': managerWithoutAgent('error', 3),
  'restart-on-a-full-disk': restartOnFullDisk(false),
  'restart-on-a-full-disk-in-wireguard': restartOnFullDisk(true),
  'death-after-restarts-without-a-manager': deathAfterRestarts(false),
  'death-after-restarts-without-a-manager-in-wireguard': deathAfterRestarts(true),

  // Nobody publishes the manager's task, and nobody replaces it.
  'restart-beside-a-host-without-a-daemon': {
    hosts: 3,
    managers: 1,
    async story(world, user) {
      const [manager, host] = world.hosts as [Host, Host];
      await pinTo(manager, user);
      manager.kill(150_000);
      host.kill(1_000);
      await sleep(140_000);
      world.check(rule, missesPinned(host));
    },
  },

  // The manager has nobody to join, and the worker takes its former name for alive until a probe fails.
  'short-restarts-of-the-only-manager': {
    hosts: 2,
    managers: 1,
    async story(world) {
      const [manager, worker] = world.hosts as [Host, Host];
      const hasSession = (): boolean => worker.node?.status().error === '';
      const hasPeer = (): boolean => Boolean(manager.daemon?.view()?.report()?.peers.length);
      for (let left = 8; left > 0; left--) {
        await sleep(10_000 + world.dice.between(0, 500));
        manager.kill(20);
        await sleep(20);
        for (const end = world.now + 30_000; !(hasSession() && isInGossip(manager)) && world.now < end;) await sleep(1);
        await sleep(100);
        world.check("a node with a session is in its manager's gossip", !hasPeer() && 'node1 does not know node2');
      }
      const restored = world.history.lines.find(({ text }) => text.includes('after the restore'));
      world.check('a restart is no restore', restored?.text);
    },
  },

  'restart-with-outdated-keys': {
    hosts: 3,
    managers: 1,
    async story(world, user) {
      const [manager, , host] = world.hosts as [Host, Host, Host];
      host.kill(30_000);
      for (let left = 3; left > 0; left--) {
        await user.ask('the keys are rotated', ({ store }) =>
          (store as Store).update((tx) => {
            for (const cluster of tx.list('cluster').map((each) => clone(ClusterSchema, each))) {
              rotateKeys(cluster);
              tx.update('cluster', cluster);
            }
          }),
        );
        await sleep(5_000);
      }
      manager.kill(45_000);
      await sleep(40_000);
      world.check(rule, !isInGossip(host) && 'node3 has not resumed the gossip');
      world.check(planned, host.daemon?.view()?.report()?.peers.length !== 0 && 'node3 has peers');
      const wrong = () => world.hosts.map((each) => wrongPeers(world, each)).find(Boolean);
      world.check("the leader's keys replace the stored ones", await world.until(wrong, 30_000));
    },
  },

  'restart-of-a-removed-node': {
    hosts: 3,
    managers: 1,
    async story(world, user) {
      const host = world.hosts[2] as Host;
      using _removed = host.trouble('left');
      host.kill(20_000);
      await user.ask('node rm --force node3', (control, { sets }) => {
        sets(`node ${host.nodeId}`, absent);
        control.removeNode(host.nodeId, true);
      });
      await sleep(50_000);
      world.check(planned, !host.daemon && 'node3 has no daemon');
      world.check('a removed node stays out of the gossip', isInGossip(host) && 'node3 has resumed it');
      await user.attempt('node3 leaves', () => host.call((node) => node.leave(true)));
      await user.insist(() => user.join(host, 'worker'));
    },
  },
};
