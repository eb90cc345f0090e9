/** Published ports whose labels `skein.publish.*` match no node, so that they are closed everywhere. */
import { overlapsText } from '../../../base/network/subnet.ts';
import type { ScopedPortFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';

const openNowhere = findingKind(
  { name: 'port-open-nowhere', check: 'ports', reports: 'a published port that is open on no node' },
  (name: string, [first, ...others]: readonly ScopedPortFacts[], because: string) => ({
    severity: 'warn',
    subject: `${name}: published port ${first?.port} ${others.length === 0 ? 'is' : `and ${others.length} more are`} open on no node`,
    affects: `clients of ${name}`,
    because,
    remedy: `change the nodes, or the labels skein.publish that this shows: docker service inspect --pretty ${name}`,
    about: { services: [name] },
  }),
);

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
    [...Map.groupBy(scopedPorts, whyClosed)].flatMap(([cause, ports]) =>
      cause === undefined ? [] : openNowhere(name, ports, cause),
    ),
  );
}
