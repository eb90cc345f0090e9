/** Addresses that are used twice, networks that are full, and subnets that hosts route elsewhere. */

import { overlapsText } from '../../../base/network/subnet.ts';
import type { ClusterFacts } from '../facts.ts';
import type { Finding } from '../types.ts';
import type { View } from '../view.ts';

const freeShare = 0.1;

export function checkAddresses(view: View): Finding[] {
  const networks = view.snapshot.cluster?.networks ?? [];
  const known = new Set(networks.map(({ id }) => id));
  const local = view.hosts.flatMap((host) => host.networks).filter(({ id }) => !known.has(id));
  return [
    ...networks.flatMap((network) => [...sharedAddresses(network), ...fullNetwork(network)]),
    ...foreignRoutes(view, [...networks, ...new Map(local.map((network) => [network.id, network])).values()]),
  ];
}

function sharedAddresses({ name, shared }: ClusterFacts['networks'][number]): Finding[] {
  return shared.map(({ address, holders }) => ({
    check: 'addresses',
    severity: 'fail',
    subject: `${address} on network ${name} is used twice`,
    affects: holders.join(', '),
    remedy: `create one of them again: docker service update --force ${/^task (\S+)\.\d+$/.exec(holders.at(-1) ?? '')?.[1] ?? 'SERVICE'}`,
  }));
}

function fullNetwork({ name, addresses, used }: ClusterFacts['networks'][number]): Finding[] {
  if (addresses === 0 || addresses - used >= freeShare * addresses) return [];
  return [
    {
      check: 'addresses',
      severity: used >= addresses ? 'fail' : 'warn',
      subject: `network ${name} has few free addresses`,
      affects: 'new tasks on this network stay pending when there are none',
      cause: `${used} of ${addresses} addresses are in use`,
      remedy: `skein network update --subnet-add auto ${name}`,
    },
  ];
}

function foreignRoutes(view: View, networks: readonly { name: string; subnets: readonly string[] }[]): Finding[] {
  return view.hosts.flatMap(({ node: { hostname }, routes }) =>
    routes.flatMap(({ destination, device }): Finding[] => {
      const hit = networks.filter(({ subnets }) => subnets.some((subnet) => overlapsText(subnet, destination)));
      if (hit.length === 0) return [];
      const isGateway = device === 'docker_gwbridge';
      const names = hit.map(({ name }) => name).sort();
      return [
        {
          check: 'addresses',
          severity: isGateway ? 'fail' : 'warn',
          subject: `${hostname}: its route to ${destination} overlaps overlay networks`,
          affects: isGateway
            ? `tasks on ${hostname} cannot join ${names.join(', ')}`
            : `containers on ${names.join(', ')} cannot reach machines with addresses of their own subnets`,
          cause: `the host routes ${destination} over ${device || 'another link'}`,
          remedy: 'remove the route, or create the networks again with another --subnet',
        },
      ];
    }),
  );
}
