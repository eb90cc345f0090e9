import { asTexts, type JsonObject } from '../../base/json.ts';
import { isPolicyLabel } from '../../base/policy/index.ts';

/**
 * Docker never updates a stack's networks. Skein updates their policy labels, and no others.
 * @returns the body for `POST /skein/networks/{id}/labels`; undefined if the network has the wanted policy.
 */
export function policyChange(network: JsonObject, wanted: JsonObject): JsonObject | undefined {
  const [before, after] = [asTexts(network.Labels), asTexts(wanted.Labels)];
  const added = Object.entries(after).filter(([key, value]) => isPolicyLabel(key) && before[key] !== value);
  const removed = Object.keys(before).filter((key) => isPolicyLabel(key) && after[key] === undefined);
  return added.length + removed.length === 0 ? undefined : { Add: Object.fromEntries(added), Remove: removed };
}
