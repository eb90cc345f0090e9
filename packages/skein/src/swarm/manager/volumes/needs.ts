/** Tells which copies only a deliberate command may remove. */
import type { ReadTransaction } from '../../store/index.ts';
import { claimsIn, hasSuccessor, isCurrent, moveOf } from './claims.ts';
import { mountsOf, serviceName, userOf } from './data.ts';

/**
 * It goes by the name, and not by the node: a restored store may not know where the valid copy is.
 * @param slot the volume's label `skein.slot`. @returns the service that needs a copy that nothing has replaced, if any.
 */
export function serviceNeeding(tx: ReadTransaction, volume: string, slot = ''): string | undefined {
  const claimed = claimsIn(tx)
    .ofVolume(volume)
    .flatMap((claim) => userOf(tx, claim)?.service ?? []);
  const mounting = tx
    .list('service')
    .filter(
      ({ id, spec, previousSpec }) =>
        slot.startsWith(`${id}.`) ||
        [spec, previousSpec].some((each) => mountsOf(each?.task).some(({ source }) => source === volume)),
    );
  const [service] = [...claimed, ...mounting];
  return service && serviceName(service);
}

/** @param replacedIn the generation of its successor, if a move or a user has replaced the copy. */
export function isPrunable(
  tx: ReadTransaction,
  nodeId: string,
  { volume, slot, replacedIn }: { volume: string; slot: string; replacedIn?: number | undefined },
): boolean {
  if (moveOf(tx, volume, nodeId)) return false;
  const isClaimed = claimsIn(tx)
    .ofVolume(volume)
    .some((claim) => claim.nodeId === nodeId && isCurrent(claim));
  const isReplaced = replacedIn !== undefined && !isClaimed && hasSuccessor(claimsIn(tx), volume, replacedIn);
  return isReplaced || serviceNeeding(tx, volume, slot) === undefined;
}
