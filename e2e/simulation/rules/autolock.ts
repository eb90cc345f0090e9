/** Unlocks each restarted manager, as its user would, and watches who has the unlock keys. */
import { join } from 'node:path';
import { hasCode } from '../../../packages/skein/src/base/index.ts';
import { NodeRole } from '../../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import { isLocked, ManagerKeys, parseUnlockKey } from '../../../packages/skein/src/swarm/keys/index.ts';
import type { Host } from '../host.ts';
import type { Rule, World } from '../world.ts';

const pollMs = 10;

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
  /** The pairs of a node and a later key that were counted as a case. */
  const counted = new Set<string>();
  const laterKeys = ({ nodeId }: Host): string[] =>
    [...keys].flatMap(([key, workers]) => (workers.has(nodeId) ? key : []));

  function judgeDemoted(host: Host): void {
    // A host that joins again has the key before its new ID.
    for (const key of host.troubledMs(0, 'left') > 0 ? [] : laterKeys(host)) {
      const has = opens(host, key);
      if (has || !counted.has(host.nodeId + key)) world.judge('demoted', has && `${host.name} has a later unlock key`);
      counted.add(host.nodeId + key);
    }
  }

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
          if (store.view((tx) => tx.get('node', object.id))?.role === NodeRole.MANAGER)
            for (const workers of keys.values()) workers.delete(object.id);
      });
    },
    everySecond() {
      for (const host of keys.size > 0 ? world.hosts : []) {
        if (host.node?.status().localNodeState === 'locked') {
          const locked = host.trouble('away');
          world.scheduler.after(1_000, () => locked[Symbol.dispose]());
          if (!unlocking.has(host)) void unlock(host);
        }
        // A demoted manager that returns deletes its files within moments.
        if (host.hasManagerFiles && laterKeys(host).length > 0)
          for (let ms = 0; ms < 1_000; ms += pollMs) setTimeout(() => judgeDemoted(host), ms);
      }
    },
  };
}
