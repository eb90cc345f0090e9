/** Tells which copies only a deliberate command may remove. */
import { originalName } from '../../../base/containers/volume-identity.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { claimsIn, moveOf, unknownUser, unseenUser } from './claims.ts';
import { mountsOf, serviceName, userOf } from './data.ts';
import { rollCallObstacle, unheardNodes } from './roll-call.ts';

/**
 * It goes by the name, and not by the node: a restored store may not know where the valid copy is.
 * @param slot the volume's label `skein.slot`. @returns the service that needs the volume, if any.
 */
export function serviceNeeding(tx: ReadTransaction, name: string, slot = ''): string | undefined {
  const volume = originalName(name);
  const claimed = claimsIn(tx)
    .ofVolume(volume)
    .flatMap((claim) => userOf(tx, claim)?.service ?? []);
  const mounting = tx
    .list('service')
    .filter(
      ({ id, spec, previousSpec }) =>
        slot.startsWith(`${id}.`) ||
        [spec, previousSpec].some((each) => mountsOf(each?.task).some(({ source }) => [name, volume].includes(source))),
    );
  const [service] = [...claimed, ...mounting];
  return service && serviceName(service);
}

/** A prune names no volume. So it also keeps stale copies, and those of services that a restored store has forgotten. */
export function isPrunable(tx: ReadTransaction, nodeId: string, name: string, slot = ''): boolean {
  const volume = originalName(name);
  const isForgotten = claimsIn(tx)
    .ofVolume(volume)
    .some(({ service, userId }) => service !== '' && ['', unknownUser, unseenUser].includes(userId));
  if (isForgotten || moveOf(tx, volume, nodeId) || rollCallObstacle(tx, volume)) return false;
  return !unheardNodes(tx, volume).includes(nodeId) && serviceNeeding(tx, name, slot) === undefined;
}
