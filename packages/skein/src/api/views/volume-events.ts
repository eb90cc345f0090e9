/** Events about the slots' data, from the changes of their claims. */
import type { EngineEvent } from '../../base/index.ts';
import type { VolumeClaim } from '../../base/swarmkit/gen/objects_pb.js';
import { isCurrent, slotName, VolumeState } from '../../swarm/manager/index.ts';
import type { ReadTransaction, StoreEvent } from '../../swarm/store/types.ts';

/** `failover`: a slot has left its data behind. `move`: the user has given it another copy. */
export function volumeEvents(tx: ReadTransaction, events: readonly StoreEvent[]): Omit<EngineEvent, 'timeNano'>[] {
  const changes = events.filter(({ table }) => table === 'claim') as StoreEvent<'claim'>[];
  const removed = changes.flatMap(({ previous }) => previous?.value ?? []);
  const added = changes.flatMap(({ action, object }) => (action === 'delete' ? [] : object.value));
  const keyOf = (claim: VolumeClaim): string => `${slotName(claim)} ${claim.volume}`;
  const before = new Map(removed.filter(isCurrent).map((claim) => [keyOf(claim), claim]));
  return added.filter(isCurrent).flatMap((claim) => {
    const old = before.get(keyOf(claim));
    if (!old || old.nodeId === claim.nodeId) return [];
    const state = [...added, ...tx.rows('claim')].find(
      (each) => each.volume === old.volume && each.nodeId === old.nodeId && !isCurrent(each),
    )?.state;
    if (state === undefined) return [];
    const attributes = {
      ...(claim.service && { slot: slotName(claim) }),
      'node.old': old.hostname,
      'node.new': claim.hostname,
    };
    const action = state === VolumeState.LEFT ? 'failover' : 'move';
    return { type: 'volume', action, actor: { id: claim.volume, attributes }, scope: 'swarm' } as const;
  });
}
