import type { Labels, NetworkCreate } from '../../base/engine-api/index.ts';
import { isPolicyLabel } from '../../base/policy/index.ts';

/**
 * Docker never updates a stack's networks. Skein updates their policy labels, and no others.
 * @returns the body for `POST /skein/networks/{id}/labels`; undefined if the network has the wanted policy.
 */
export function policyChange(
  network: NetworkCreate,
  wanted: NetworkCreate,
): { Add: Labels; Remove: string[] } | undefined {
  const [before, after] = [network.Labels ?? {}, wanted.Labels ?? {}];
  const added = Object.entries(after).filter(([key, value]) => isPolicyLabel(key) && before[key] !== value);
  const removed = Object.keys(before).filter((key) => isPolicyLabel(key) && after[key] === undefined);
  return added.length + removed.length === 0 ? undefined : { Add: Object.fromEntries(added), Remove: removed };
}
