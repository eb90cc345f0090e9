/** The names by which containers find a service. */
import { sharedNetworksOf, stackLabel } from '../../../base/policy/index.ts';
import type { ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import type { Annotations } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';

const stackOf = (spec: ServiceSpec | undefined): string | undefined => spec?.annotations?.labels[stackLabel];

/** @returns the aliases that count. On a network that it shares, a service with a grant has none. */
export const aliasesOn = (networkId: string, aliases: string[], service: Annotations | undefined): string[] =>
  sharedNetworksOf(service?.labels).includes(networkId) ? [] : aliases;

/** @returns its names on each of its networks, in lower case. */
export function namesOfService(spec: ServiceSpec | undefined): { networkId: string; names: string[] }[] {
  return (spec?.task?.networks ?? []).map(({ target, aliases }) => ({
    networkId: target,
    names: [
      ...new Set(
        [spec?.annotations?.name ?? '', ...aliasesOn(target, aliases, spec?.annotations)].map((name) =>
          name.toLowerCase(),
        ),
      ),
    ].filter(Boolean),
  }));
}

/** Services of one stack share a name on purpose. @returns a warning for each name that the change gives to a second service. */
export function sharedNameWarnings(tx: ReadTransaction, spec: ServiceSpec, before: ServiceSpec | undefined): string[] {
  const placesOf = (each: ServiceSpec | undefined): string[] =>
    namesOfService(each).flatMap(({ networkId, names }) => names.map((name) => `${networkId} ${name}`));
  const had = new Set(placesOf(before));
  const added = new Set(placesOf(spec).filter((place) => !had.has(place)));
  const [own, stack] = [spec.annotations?.name, stackOf(spec)];
  return (added.size > 0 ? tx.list('service') : []).flatMap(({ spec: other }) => {
    const rival = other?.annotations?.name;
    if (rival === own || (stack !== undefined && stackOf(other) === stack)) return [];
    return placesOf(other)
      .filter((place) => added.has(place))
      .map((place) => {
        const [networkId = '', name] = place.split(' ');
        const network = tx.get('network', networkId)?.spec?.annotations?.name ?? networkId;
        return `"${name}" means both ${own} and ${rival} on the network ${network}: clients of other stacks reach either one, unless they use these full names`;
      });
  });
}
