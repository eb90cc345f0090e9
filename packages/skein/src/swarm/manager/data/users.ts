/** The slots that use the copies of a volume, and the copies that a slot has to leave to them. */
import type { Wait } from '../../../base/containers/task-waits.ts';
import type { ExpectedVolume, VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { isOnNode, isWanted } from '../model/tasks.ts';
import { claimsIn, isCurrent, Kind, nodeName, Role } from './claims.ts';
import { copiesOf, type Inventories } from './copies.ts';
import { dataOf, type SlotSpec, serviceName, slotSpecOf, userOf } from './data.ts';
import { conflictOn, explainConflict, isGuarded, writerOf } from './writers/rivals.ts';

export type User = Pick<VolumeClaim, 'service' | 'slot' | 'nodeId' | 'kind' | 'role'> & {
  readonly userId?: string;
  /** Of a task that is placed. */
  readonly expected?: ExpectedVolume | undefined;
};
/** @returns the slots whose tasks have a node, but may not have run there yet. */
export type PlacedWith = (volume: string) => readonly User[];

export const isSlot = (user: Pick<User, 'service' | 'slot'>, { service, slot }: SlotSpec): boolean =>
  user.service === serviceName(service) && user.slot === slot;

/** @returns the slots whose tasks should use a node's copy, also if they have not run yet. */
export function placedOn(tx: ReadTransaction, nodeId: string, volume: string): User[] {
  return tx.tasksByNode(nodeId).flatMap((task) => {
    const slot = isOnNode(task) && isWanted(task) ? slotSpecOf(tx, task) : undefined;
    const datum = slot && dataOf(tx, slot).find((each) => each.volume === volume);
    return datum ? { ...datum, service: serviceName(slot.service), slot: slot.slot, nodeId } : [];
  });
}

export function usersOf(tx: ReadTransaction, volume: string, placed: PlacedWith): User[] {
  return [...claimsIn(tx).ofVolume(volume).filter(isCurrent), ...placed(volume)];
}

/** A slot keeps a copy that it has used, whoever else writes there. @returns why the slot cannot write on some nodes, by node. */
export function otherWriters(
  tx: ReadTransaction,
  slot: SlotSpec,
  inventories: Inventories,
  placed: PlacedWith,
): Map<string, Wait> {
  const written = dataOf(tx, slot).filter(({ kind, role }) => role === Role.WRITER && kind === Kind.LOCAL);
  return new Map(
    written.flatMap(({ volume }) => {
      // A service that was created again has not used the copy yet, and another one may have taken it over.
      const users = usersOf(tx, volume, placed).filter(
        ({ role, service, userId }) =>
          role === Role.WRITER && (!userId || userId === tx.findByName('service', service)?.id),
      );
      const own = users.filter((user) => isSlot(user, slot)).map(({ nodeId }) => nodeId);
      const isFree = new Set(
        copiesOf(inventories, volume).flatMap(({ kind, nodeId }) => (kind === 'local' ? [] : nodeId)),
      );
      return users.flatMap((user) => {
        if (isSlot(user, slot) || own.includes(user.nodeId) || isFree.has(user.nodeId)) return [];
        const other = user.service === serviceName(slot.service) ? slot : userOf(tx, { ...user, volume });
        const conflict = other && conflictOn(tx, slot, { service: other.service, slot: user.slot });
        if (!conflict) return [];
        const why = explainConflict(`volume ${volume} on ${nodeName(tx, user.nodeId)}`, conflict);
        // On another node, a renamed service would start without its data.
        const isEverywhere = conflict.objection === 'successor' && own.length === 0;
        return (isEverywhere ? tx.list('node').map(({ id }) => id) : [user.nodeId]).map((id) => [id, why] as const);
      });
    }),
  );
}

/** @returns the nodes on which a removed service of the slot's stack has written, as before a renaming. */
export function nodesOfFormerName(tx: ReadTransaction, slot: SlotSpec, users: readonly User[]): string[] {
  const { stack, declaration } = writerOf(slot);
  const isFormer = ({ service, slot: number, role }: User): boolean =>
    role === Role.WRITER &&
    number === slot.slot &&
    service.startsWith(`${stack}_`) &&
    !tx.findByName('service', service);
  const isTracked = declaration || (stack !== '' && isGuarded(tx, slot.service, { reach: 'node' }));
  return isTracked ? [...new Set(users.filter(isFormer).map(({ nodeId }) => nodeId))] : [];
}
