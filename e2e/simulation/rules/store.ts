/** Rules for what the managers hand out. */
import { errorText } from '../../../packages/skein/src/base/index.ts';
import type { Cluster } from '../../../packages/skein/src/base/swarmkit/gen/objects_pb.js';
import { watchSafety } from '../../../packages/skein/src/swarm/manager/testing/invariants.ts';
import type { Container } from '../kernel/kernel.ts';
import type { Rule, World } from '../world.ts';

export function addresses(world: World): Rule {
  const failures: unknown[] = [];
  const removed = new Set<string>();
  const isRemoved = ({ labels }: Container): boolean => removed.has(labels['com.docker.swarm.node.id'] ?? '');
  return {
    managerStarted({ control: { store } }) {
      watchSafety({ store, failures });
      store.watchSettled((events) => {
        for (const { table, action, object } of events)
          if (table === 'node' && action === 'delete') removed.add(object.id);
      });
    },
    everySecond: () => failures.length > 0 && world.judge('addresses', errorText(failures[0])),
    started(container) {
      const address = container.namespace?.links[0]?.address;
      const rivals = world
        .running()
        .filter((each) => each !== container && each.namespace?.links[0]?.address === address);
      const [rival] = rivals;
      world.judge(
        'addresses',
        rival && `${container.name} and ${rival.name} both have ${address}`,
        rival &&
          (isRemoved(container) || rivals.every(isRemoved)) &&
          'a removed node cannot know that its addresses are free',
      );
    },
  };
}

export function keys(world: World): Rule {
  /** By node ID: the newest key when it was removed. */
  const removed = new Map<string, bigint>();
  return {
    committed(events) {
      for (const { table, action, object, previous } of events) {
        if (table !== 'cluster' || action !== 'update') continue;
        const [{ encryptionKeyLamportClock: newest, blacklistedCertificates }, before] = [
          object as Cluster,
          previous as Cluster,
        ];
        for (const id of Object.keys(blacklistedCertificates))
          if (!removed.has(id)) removed.set(id, before.encryptionKeyLamportClock);
        if (newest === before.encryptionKeyLamportClock) continue;
        // A case is a new key while the daemon of a removed node still asks for keys.
        for (const { node } of world.hosts) if (removed.has(node?.status().nodeId ?? '')) world.judge('removed', false);
      }
    },
    gotKeys(kernel, newest) {
      const { name, node } = world.hostOf(kernel);
      if (newest > (removed.get(node?.status().nodeId ?? '') ?? newest))
        world.judge('removed', `${name} has got key ${newest}`);
    },
  };
}
