/** Restores after which a node still runs tasks that the backup does not know. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Host } from './host.ts';
import { restoreBackup } from './restore.ts';
import type { Plan } from './scenario.ts';

export const storiesOfRestores: Record<string, Plan> = {
  'restore-with-a-slow-node': {
    hosts: 3,
    managers: 1,
    async story(world, user) {
      const [manager, , slow] = world.hosts as [Host, Host, Host];
      let isRestored = false;
      world.observers.push({
        restored() {
          isRestored = true;
        },
      });
      // The newer tasks have the addresses that the restored manager gives out first.
      const restoring = restoreBackup(world, user, async () => {
        await user.updateService('scale 9', 'web', ({ mode }) => Object.assign(mode.value ?? {}, { replicas: 9n }));
        await sleep(20_000);
      });
      while (!isRestored || !manager.manager) await sleep(5);
      world.check('the story goes as planned', slow.kernel.running().length < 4 && 'node3 has no newer tasks');
      slow.kill(20_000);
      await restoring;
      await sleep(40_000);
    },
  },
};
