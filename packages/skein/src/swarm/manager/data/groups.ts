/** Volumes of one node that can only change their node together, because slots use several of them. */
import type { Task, VolumeClaim, VolumeMove } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { isOnNode } from '../model/tasks.ts';
import {
  asStale,
  claimsIn,
  claimsOn,
  isCurrent,
  isPath,
  Kind,
  Need,
  newClaim,
  State,
  slotName,
  writeClaims,
} from './claims.ts';
import { mountedBy, slotSpecOf, userOf } from './data.ts';

export interface Group {
  readonly nodeId: string;
  readonly volumes: readonly string[];
  readonly claims: readonly VolumeClaim[];
}

export function groupOf(tx: ReadTransaction, volume: string, nodeId: string): Group {
  const onNode = claimsIn(tx).all.filter((claim) => claim.nodeId === nodeId && isCurrent(claim));
  const linking = onNode.filter((claim) =>
    tx.findByName('service', claim.service)
      ? userOf(tx, claim) !== undefined
      : claim.service !== '' && claim.serviceId === '' && claim.kind === Kind.LOCAL,
  );
  const [bySlot, byVolume] = [Map.groupBy(linking, slotName), Map.groupBy(linking, (claim) => claim.volume)];
  const volumes = new Set([volume]);
  for (const each of volumes)
    for (const user of byVolume.get(each) ?? [])
      for (const claim of bySlot.get(slotName(user)) ?? []) volumes.add(claim.volume);
  return { nodeId, volumes: [...volumes], claims: onNode.filter((claim) => volumes.has(claim.volume)) };
}

/** @returns the tasks on the node that mount one of the volumes and have not ended. */
export function tasksUsing(tx: ReadTransaction, nodeId: string, volumes: readonly string[]): Task[] {
  return tx.tasksByNode(nodeId).filter((task) => {
    const slot = isOnNode(task) ? slotSpecOf(tx, task) : undefined;
    return slot !== undefined && mountedBy(tx, slot).some(({ volume }) => volumes.includes(volume));
  });
}

/** @returns the tasks that the slots of these claims have on other nodes. */
export const tasksElsewhere = (tx: ReadTransaction, claims: readonly VolumeClaim[]): Task[] =>
  claims.flatMap((claim) =>
    tx
      .tasksByService(userOf(tx, claim)?.service.id ?? '')
      .filter((task) => task.slot === claim.slot && isOnNode(task) && task.nodeId !== claim.nodeId),
  );

/** Returns the fields of the claim for the copy that becomes the valid one. */
export type NextCopy = (volume: string, former: VolumeClaim | undefined) => Partial<VolumeClaim>;

/** The copy has the same data, in a later generation. */
export const ofGeneration =
  (generation: number, need = Need.CREATED): NextCopy =>
  (_, former) => ({
    generation: Math.max(generation, former?.generation ?? 0),
    need: former?.data ? need : Need.EXISTING,
  });

/** Makes the copies on `to` the valid ones. Those on the group's node become stale. */
export function rehome(
  tx: WriteTransaction,
  { nodeId, volumes, claims: moved }: Group,
  to: string,
  state: State.MOVED | State.GIVEN_UP,
  next: NextCopy,
): void {
  const slots = new Set(moved.map(slotName));
  const formerOf = (volume: string) => moved.find((claim) => claim.volume === volume);
  const others = claimsIn(tx).all.flatMap((claim) => {
    if (moved.includes(claim)) return [];
    if (!volumes.includes(claim.volume) || isCurrent(claim)) return claim;
    if (claim.nodeId === to || claim.nodeId === nodeId) return [];
    // That is also a decision about the copies that these slots have left or missed.
    return state === State.GIVEN_UP && slots.has(slotName(claim)) ? { ...claim, state, need: Need.CHOSEN } : claim;
  });
  const stale = volumes
    .filter((volume) => nodeId !== to && !isPath(volume) && tx.get('node', nodeId))
    .map((volume) => {
      const { data = '', generation = 0, need = Need.EXISTING, kind = Kind.LOCAL } = formerOf(volume) ?? {};
      return asStale(newClaim(tx, { volume, nodeId, kind, data, generation, need }), state);
    });
  writeClaims(tx, [
    ...others,
    ...stale,
    ...moved.map((claim) =>
      newClaim(tx, {
        ...claim,
        beside: state === State.MOVED ? claim.beside : [],
        ...(isPath(claim.volume) ? { need: Need.CHOSEN } : next(claim.volume, claim)),
        nodeId: to,
      }),
    ),
    ...volumes
      .filter((volume) => !formerOf(volume))
      .map((volume) => newClaim(tx, { volume, ...next(volume, undefined), nodeId: to })),
  ]);
}

/** Like `rehome`, for the volumes of a move. They may have become several groups since it began. */
export function rehomeAll(
  tx: WriteTransaction,
  { volumes, from, to, generation }: Pick<VolumeMove, 'volumes' | 'from' | 'to' | 'generation'>,
  state: State.MOVED | State.GIVEN_UP,
): void {
  const claims = volumes.flatMap((volume) => claimsOn(tx, volume, from)).filter(isCurrent);
  const need = state === State.MOVED ? Need.CREATED : Need.CHOSEN;
  rehome(tx, { nodeId: from, volumes, claims }, to, state, ofGeneration(generation, need));
}
