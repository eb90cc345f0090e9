/** Volumes of one node that can only change their node together, because slots use several of them. */
import type { Task, VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { isPresent } from '../orchestrator/index.ts';
import { isOnNode, isWanted, newTask, setDesiredState } from '../tasks.ts';
import { claimsIn, isCurrent, isPath, Kind, newClaim, State, slotName, writeClaims } from './claims.ts';
import { dataOf, mountedBy, type SlotSpec, slotSpecOf } from './data.ts';

export interface Group {
  readonly nodeId: string;
  readonly volumes: readonly string[];
  readonly claims: readonly VolumeClaim[];
}

/** @returns the claim's slot with the current spec, if that still mounts the volume. */
export function userOf(tx: ReadTransaction, claim: VolumeClaim): SlotSpec | undefined {
  const service = tx.findByName('service', claim.service);
  const slot = service && { service, slot: claim.slot, spec: service.spec?.task };
  return slot && dataOf(tx, slot).some(({ volume }) => volume === claim.volume) ? slot : undefined;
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

/** Stops the tasks, and gives each slot a new one, whatever its restart policy says. The scheduler decides when it starts. */
export function replaceTasks(tx: WriteTransaction, tasks: readonly Task[], now: number): void {
  for (const { id, serviceId, slot } of tasks.filter(isWanted)) {
    const [service, old] = [tx.get('service', serviceId), tx.get('task', id)];
    setDesiredState(tx, id, TaskState.SHUTDOWN);
    if (!service || !old || !isPresent(service, old)) continue;
    const hasSuccessor = tx
      .tasksByService(serviceId)
      .some((other) => other.slot === slot && isWanted(other) && isPresent(service, other));
    if (hasSuccessor) continue;
    tx.create('task', newTask({ cluster: tx.list('cluster')[0], service, slot, nodeId: '', start: 'now', now }));
  }
}

/** Makes the copies on `to` the valid ones. Those on the group's node become stale. */
export function rehome(
  tx: WriteTransaction,
  { nodeId, volumes, claims: moved }: Group,
  to: string,
  state: State.MOVED | State.GIVEN_UP,
): void {
  const slots = new Set(moved.map(slotName));
  const others = claimsIn(tx).all.flatMap((claim) => {
    if (moved.includes(claim)) return [];
    if (!volumes.includes(claim.volume) || isCurrent(claim)) return claim;
    if (claim.nodeId === to || claim.nodeId === nodeId) return [];
    // That is also a decision about the copies that these slots have left.
    return state === State.GIVEN_UP && slots.has(slotName(claim)) ? { ...claim, state } : claim;
  });
  const unused = volumes.filter((volume) => !moved.some((claim) => claim.volume === volume));
  const stale = volumes.filter((volume) => nodeId !== to && !isPath(volume) && tx.get('node', nodeId));
  writeClaims(tx, [
    ...others,
    ...stale.map((volume) => newClaim(tx, { volume, nodeId, state })),
    ...moved.map((claim) => newClaim(tx, { ...claim, nodeId: to })),
    ...unused.map((volume) => newClaim(tx, { volume, nodeId: to })),
  ]);
}

/** Like `rehome`, for the volumes of a move. They may have become several groups since it began. */
export function rehomeAll(
  tx: WriteTransaction,
  volumes: readonly string[],
  from: string,
  to: string,
  state: State.MOVED | State.GIVEN_UP,
): void {
  const claims = volumes
    .flatMap((volume) => claimsIn(tx).ofVolume(volume))
    .filter((claim) => claim.nodeId === from && isCurrent(claim));
  rehome(tx, { nodeId: from, volumes, claims }, to, state);
}
