/** Hosts get new addresses at bad moments. */
import { setTimeout as sleep } from 'node:timers/promises';
import { NodeRole } from '../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import { specOf, tieTo } from './application.ts';
import { hit } from './faults.ts';
import type { Host } from './host.ts';
import { comeToRest } from './rules/at-rest.ts';
import type { Plan } from './scenario.ts';

async function move(host: Host): Promise<void> {
  using _moved = host.trouble('host');
  host.machine.address = host.machine.address.replace(/\d+$/, '2');
  await sleep(10_000);
}

/** The leader's answer goes to the node's former address, so the attempt to join would last until its timeout. */
const newAddressWhileJoining = (isTold: boolean): Plan => ({
  hosts: 3,
  managers: 1,
  async story(world, user) {
    const [leader, , host] = world.hosts as [Host, Host, Host];
    await user.updateNode('promote', host, { desiredRole: NodeRole.MANAGER });
    // The leader starts its etcd before it answers.
    for (const end = world.now + 60_000; leader.machine.processes.size < 2 && world.now < end;) await sleep(1);
    const change = { advertiseAddress: 'eth0', dataPathAddress: '', managerAddress: '' };
    const moving = move(host);
    if (isTold) void user.attempt('node3 is told its address', () => host.call((node) => node.changeAddress(change)));
    const isBehind = () => host.node?.status().nodeAddress !== host.machine.address && 'node3 has its former address';
    world.check('a node follows its new address in time', await world.until(isBehind, isTold ? 2_000 : 12_000));
    await moving;
  },
});

export const storiesOfAddresses: Record<string, Plan> = {
  'new-address-while-a-manager-joins': newAddressWhileJoining(false),
  'readdress-while-a-manager-joins': newAddressWhileJoining(true),

  // Each of the next three needs an excuse, and the swarm has to recover after it.
  'new-address-while-another-daemon-is-away': {
    hosts: 3,
    managers: 3,
    async story(world) {
      // Only the database has no second task, and stays on its host.
      const host = world.hosts.find(({ kernel }) => kernel.running().some(({ service }) => service === 'db')) as Host;
      const away = world.hosts.findLast((each) => each !== host) as Host;
      await sleep(10_000);
      const moving = move(host);
      await sleep(3_000);
      away.stop({ isRestart: true, downMs: 43_000 });
      await moving;
    },
  },

  'two-new-addresses-without-a-manager': {
    hosts: 3,
    managers: 1,
    async story(world) {
      const [manager, ...others] = world.hosts as [Host, ...Host[]];
      await sleep(10_000);
      await Promise.all([hit(world, 'power cut', manager, 60_000), ...others.map(move)]);
    },
  },

  // node4 knows only node1 at its present address.
  'worker-misses-the-new-addresses-of-managers': {
    hosts: 4,
    managers: 3,
    async story(world, user) {
      const [first, second, third, worker] = world.hosts as [Host, Host, Host, Host];
      // The leader learns of this task's end before the worker has a session again.
      const spec = specOf('tied', 1, { labels: { 'skein.failover': 'never' } });
      await comeToRest(world, [user.createService(tieTo(spec, first))]);
      // An announced restart outlasts the moves, so the worker is not down yet when it returns.
      worker.stop({ isRestart: true, downMs: 70_000 });
      for (const host of [second, third]) await Promise.all([move(host), sleep(30_000)]);
      await hit(world, 'power cut', first, 150_000);
    },
  },
};
