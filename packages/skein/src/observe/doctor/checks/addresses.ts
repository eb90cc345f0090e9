/** Addresses that are used twice, networks that are full, and subnets that hosts route elsewhere. */

import { overlapsText } from '../../../base/network/subnet.ts';
import type { ClusterFacts, HostFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';
import { waitOf } from './task-advice.ts';

const freeShare = 0.1;

export function checkAddresses(view: View): Finding[] {
  const networks = view.snapshot.cluster?.networks ?? [];
  const known = new Set(networks.map(({ id }) => id));
  const local = view.hosts.flatMap((host) => host.networks).filter(({ id }) => !known.has(id));
  return [
    ...networks.flatMap((network) => [...sharedAddresses(network), ...fullNetwork(view, network)]),
    ...foreignRoutes(view, [...networks, ...new Map(local.map((network) => [network.id, network])).values()]),
  ];
}

const sharedAddresses = ({ name, shared }: ClusterFacts['networks'][number]): Finding[] =>
  shared.map(({ address, holders }) => usedTwice(name, address, holders));

const usedTwice = findingKind(
  { name: 'address-used-twice', check: 'addresses', reports: 'an address of a network is used twice' },
  (network: string, address: string, holders: readonly string[]) => ({
    severity: 'fail',
    subject: `${address} on network ${network} is used twice`,
    affects: holders.join(', '),
    remedy: `create one of them again: docker service update --force ${/^task (\S+)\.\d+$/.exec(holders.at(-1) ?? '')?.[1] ?? 'SERVICE'}`,
  }),
);

function fullNetwork(view: View, network: ClusterFacts['networks'][number]): Finding[] {
  const { addresses, used } = network;
  if (addresses === 0 || addresses - used >= freeShare * addresses) return [];
  const waiting = view.snapshot.cluster?.services.filter(
    ({ networks, replicas }) => networks.includes(network.id) && replicas && waitOf(replicas)?.kind === 'no-address',
  );
  return [fewAddresses(network, waiting?.map(({ name }) => name) ?? [])];
}

const fewAddresses = findingKind(
  {
    name: 'network-full',
    check: 'addresses',
    reports: 'a network has less than 10 % free addresses',
    explains: ['replicas-missing'],
    hitsEachService: true,
  },
  ({ name, addresses, used }: ClusterFacts['networks'][number], services: readonly string[]) => ({
    about: { services },
    severity: used >= addresses ? 'fail' : 'warn',
    subject: `network ${name} has ${used >= addresses ? 'no' : 'few'} free addresses`,
    affects: 'new tasks on this network stay pending when there are none',
    seen: `${used} of ${addresses} addresses are in use`,
    remedy: `skein network update --subnet-add auto ${name}`,
  }),
);

function foreignRoutes(view: View, networks: readonly { name: string; subnets: readonly string[] }[]): Finding[] {
  return view.hosts.flatMap(({ node: { hostname }, routes }) =>
    routes.flatMap((route) => {
      const hit = networks.filter(({ subnets }) => subnets.some((subnet) => overlapsText(subnet, route.destination)));
      return hit.length === 0 ? [] : overlapping(hostname, route, hit.map(({ name }) => name).sort());
    }),
  );
}

const overlapping = findingKind(
  { name: 'route-overlaps', check: 'addresses', reports: "a host's route overlaps an overlay network" },
  (hostname: string, { destination, device }: HostFacts['routes'][number], names: readonly string[]) => {
    const isGateway = device === 'docker_gwbridge';
    return {
      severity: isGateway ? 'fail' : 'warn',
      subject: `${hostname}: its route to ${destination} overlaps overlay networks`,
      affects: isGateway
        ? `tasks on ${hostname} cannot join ${names.join(', ')}`
        : `containers on ${names.join(', ')} cannot reach machines with addresses of their own subnets`,
      seen: `the host routes ${destination} over ${device || 'another link'}`,
      remedy: 'remove the route, or create the networks again with another --subnet',
      about: { nodes: [hostname] },
    };
  },
);
