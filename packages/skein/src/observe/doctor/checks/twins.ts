/** Containers with the same address, on networks whose addresses no manager assigns. */
import type { ContainerFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { clientOf } from '../failures.ts';
import { findingKind } from '../kind.ts';
import { shortName, type View } from '../view.ts';

type Holder = ContainerFacts['endpoints'][number] & { readonly container: ContainerFacts; readonly hostname: string };

export function checkTwins(view: View): Finding[] {
  const holders = view.hosts.flatMap((host) =>
    view
      .containersOf(host)
      .filter(({ started }) => started !== null)
      .flatMap((container) =>
        container.endpoints.map((endpoint): Holder => ({ ...endpoint, container, hostname: host.node.hostname })),
      ),
  );
  const twins = (some: readonly Holder[], keyOf: (holder: Holder) => string): Holder[][] =>
    [...Map.groupBy(some, keyOf).values()].filter(({ length }) => length > 1);
  const direct = holders.filter(({ driver }) => driver !== undefined);
  // All links of an ipvlan network have the MAC address of their parent.
  const withOwnMac = holders.filter(({ driver, mac }) => driver !== 'ipvlan' && mac !== '');
  return [
    ...twins(direct, ({ network, address }) => `${network} ${address}`).map((each) => sameAddress(each)),
    ...twins(withOwnMac, ({ hostname, networkId, mac }) => `${hostname} ${networkId} ${mac}`).map((each) =>
      sameMac(each),
    ),
  ];
}

const partsOf = (holders: readonly Holder[]) => ({
  affects: holders.map(({ container, hostname }) => `${shortName(container)} on ${hostname}`).join(', '),
  about: { services: [...new Set(holders.map(({ container }) => clientOf(container)))] },
});

const sameAddress = findingKind(
  {
    name: 'direct-address-twice',
    check: 'addresses',
    reports: 'containers on several hosts have one address on a macvlan or ipvlan network',
  },
  (holders: readonly Holder[]) => ({
    // The hosts may be on separate links.
    severity: 'warn',
    subject: `${holders[0]?.address} on network ${holders[0]?.network} is used on several hosts`,
    seen: 'each host assigns the addresses of such a network by itself',
    remedy: 'create the network, or its configuration, with another --ip-range on each host',
    ...partsOf(holders),
  }),
);

const sameMac = findingKind(
  {
    name: 'mac-twice',
    check: 'addresses',
    reports: 'two containers on one network of a host have the same MAC address',
    explains: ['traffic'],
    hitsEachService: true,
  },
  (holders: readonly Holder[]) => ({
    severity: 'fail',
    subject: `${holders[0]?.hostname}: the MAC address ${holders[0]?.mac} on network ${holders[0]?.network} is used twice`,
    remedy: 'create the containers again with different values of --mac-address, or without it',
    ...partsOf(holders),
  }),
);
