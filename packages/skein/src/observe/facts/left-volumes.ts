/** The data that slots have left behind or missed, from the manager's store. Pure. */
import { claimsIn, isCurrent, newerThan, nodeName, slotName, VolumeState } from '../../swarm/manager/index.ts';
import type { ReadTransaction } from '../../swarm/store/index.ts';
import type { ClusterFacts } from '../model/facts.ts';

export function leftVolumes(tx: ReadTransaction): NonNullable<ClusterFacts['leftVolumes']> {
  const claims = claimsIn(tx);
  return claims.all.flatMap((left) => {
    const { service, slot, volume } = left;
    if (left.state !== VolumeState.LEFT || !tx.findByName('service', service)) return [];
    const current = claims.ofSlot(service, slot).find((claim) => claim.volume === volume && isCurrent(claim));
    if (!current) return [];
    return { service, slot: slotName(left), volume, old: nodeName(tx, left.nodeId), now: nodeName(tx, current.nodeId) };
  });
}

export function doubtfulVolumes(tx: ReadTransaction): NonNullable<ClusterFacts['doubtfulVolumes']> {
  const claims = claimsIn(tx);
  return claims.all.filter(isCurrent).flatMap((claim) => {
    const { service, volume } = claim;
    const newer = newerThan(claims, claim);
    const other = newer?.nodeId ?? claim.beside.find((id) => id !== claim.nodeId && tx.get('node', id));
    if (other === undefined || !tx.findByName('service', service)) return [];
    const nodes = { node: nodeName(tx, claim.nodeId), other: nodeName(tx, other) };
    return { service, slot: slotName(claim), volume, ...nodes, why: newer ? 'newer' : 'beside' };
  });
}
