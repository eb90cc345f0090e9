/** The leader's side of a host's announced shutdown. */
import type { Shutdown } from '../../../../base/swarmkit/gen/dispatcher_pb.js';
import type { Store } from '../../../store/index.ts';
import { callOffVacating, hasLapsed, vacate } from './vacate.ts';

/** Call it for each heartbeat. @returns the names of the tasks for which the host should wait. */
export function followShutdown(store: Store, nodeId: string, shutdown: Shutdown | undefined, now: number): string[] {
  if (shutdown) {
    const { Moving } = store.update((tx) => vacate(tx, nodeId, shutdown.isUrgent ? 'now' : 'soon', now));
    return Moving.map(({ Name }) => Name);
  }
  const node = store.view((tx) => tx.get('node', nodeId));
  if (node && hasLapsed(node, now)) store.update((tx) => callOffVacating(tx, nodeId));
  return [];
}
