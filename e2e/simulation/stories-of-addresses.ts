/** Hosts get new addresses while others cannot hear of them. Each story needs an excuse, and the swarm has to recover after it. */
import { setTimeout as sleep } from 'node:timers/promises';
import { hit } from './faults.ts';
import type { Host } from './host.ts';
import type { Plan } from './scenario.ts';

async function move(host: Host): Promise<void> {
  using _moved = host.trouble('host');
  host.machine.address = host.machine.address.replace(/\d+$/, '2');
  await sleep(10_000);
}

export const storiesOfAddresses: Record<string, Plan> = {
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
    async story(world) {
      const [first, second, third, worker] = world.hosts as [Host, Host, Host, Host];
      // An announced restart outlasts the moves, so the worker is not down yet when it returns.
      worker.stop({ isRestart: true, downMs: 70_000 });
      for (const host of [second, third]) await Promise.all([move(host), sleep(30_000)]);
      await hit(world, 'power cut', first, 150_000);
    },
  },
};
