/** Published ports whose labels `skein.publish.*` match no node, so that they are closed everywhere. */
import { overlapsText } from '../../../base/network/subnet.ts';
import type { ScopedPortFacts } from '../facts.ts';
import type { Finding } from '../types.ts';
import type { View } from '../view.ts';

export function checkScopes(view: View): Finding[] {
  const addressesOf = new Map(view.hosts.map(({ node, addresses }) => [node.id, addresses]));
  const whyClosed = ({ addresses, constraints, nodeIds }: ScopedPortFacts): string | undefined => {
    if (nodeIds.length === 0) return `no node satisfies ${constraints.join(', ')}`;
    const isInScope = (address: string): boolean => addresses.some((subnet) => overlapsText(subnet, address));
    // A node that has not answered may have the address.
    if (addresses.length === 0 || nodeIds.some((id) => addressesOf.get(id)?.some(isInScope) ?? true)) return undefined;
    return `no node${constraints.length > 0 ? ` with ${constraints.join(', ')}` : ''} has an address in ${addresses.join(', ')}`;
  };
  return (view.snapshot.cluster?.services ?? []).flatMap(({ name, scopedPorts = [] }) =>
    // The ports of a range usually share their cause.
    [...Map.groupBy(scopedPorts, whyClosed)].flatMap(([cause, [first, ...others]]): Finding[] => {
      if (cause === undefined) return [];
      const ports =
        others.length === 0 ? `port ${first?.port} is` : `port ${first?.port} and ${others.length} more are`;
      const remedy = `change the nodes, or the labels skein.publish that this shows: docker service inspect --pretty ${name}`;
      const subject = `${name}: published ${ports} open on no node`;
      return [{ check: 'ports', severity: 'warn', subject, affects: `clients of ${name}`, cause, remedy }];
    }),
  );
}
