/** Unlocks each restarted manager, as its user would, and watches who has the unlock keys. */
import { join } from 'node:path';
import { hasCode } from '../../../packages/skein/src/base/index.ts';
import { NodeRole } from '../../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import { isLocked, ManagerKeys, parseUnlockKey } from '../../../packages/skein/src/swarm/keys/index.ts';
import type { Host } from '../host.ts';
import type { Rule, World } from '../world.ts';

function opens({ disk }: Host, key: string): boolean {
  const directory = join(disk.directory, 'swarm');
  try {
    return isLocked(directory) && ManagerKeys.open(directory, parseUnlockKey(key)) !== undefined;
  } catch (error) {
    if (hasCode(error, 'Unauthenticated')) return false;
    throw error;
  }
}

export function autolock(world: World): Rule {
  const keys = world.unlockKeys;
  const unlocking = new Set<Host>();
  /** The nodes that have been managers, and the pairs of such a node and a later key that were counted as a case. */
  const [promoted, counted] = [new Set<string>(), new Set<string>()];

  async function unlock(host: Host): Promise<void> {
    const key = keys.keys().find((each) => opens(host, each));
    world.judge('unlock', key === undefined && `no key opens ${host.name}`);
    unlocking.add(host);
    await host.call((node) => node.unlock(key ?? '')).catch((error: unknown) => world.history.note(`  ${error}`));
    unlocking.delete(host);
  }

  return {
    managerStarted({ control: { store } }) {
      store.watch((events) => {
        for (const { object } of events.filter(({ table }) => table === 'node'))
          if (store.view((tx) => tx.get('node', object.id))?.role === NodeRole.MANAGER) {
            promoted.add(object.id);
            for (const workers of keys.values()) workers.delete(object.id);
          }
      });
    },
    everySecond() {
      for (const host of keys.size > 0 ? world.hosts : []) {
        if (host.node?.status().localNodeState === 'locked') {
          const locked = host.trouble('away');
          world.scheduler.after(1_000, () => locked[Symbol.dispose]());
          if (!unlocking.has(host)) void unlock(host);
        }
        if (host.node?.status().nodeId !== host.nodeId) continue;
        for (const [key] of keys.entries().filter(([, workers]) => workers.has(host.nodeId))) {
          const has = opens(host, key);
          if (has || (promoted.has(host.nodeId) && !counted.has(host.nodeId + key)))
            world.judge('demoted', has && `${host.name} has a later unlock key`);
          counted.add(host.nodeId + key);
        }
      }
    },
  };
}
