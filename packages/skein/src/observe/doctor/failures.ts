/** Finds out whose address the failed connections of a container use. Pure. */
import { isFailing } from '../causes/failing.ts';
import type { Ends, FailedConnections } from '../model/connection-facts.ts';
import { isLoopback } from '../model/connection-facts.ts';
import type { ContainerFacts, HostFacts, Snapshot } from '../model/facts.ts';
import type { Finding } from '../model/findings.ts';

export const clientOf = ({ service, name }: Pick<Ends, 'service' | 'name'>): string => service || name;

export type Owner = { readonly name: string; readonly networkId: string };

/** @returns the service or standalone container with this address on an overlay network, as a virtual IP or its own. */
export function ownerOf({ cluster, hosts }: Snapshot, address: string): Owner | undefined {
  const overlays = new Set(hosts.flatMap(({ networks }) => networks.map(({ id }) => id)));
  const holders = [
    ...(cluster?.services ?? []).map(({ name, virtualIps = [] }) => ({ name, endpoints: virtualIps })),
    ...hosts.flatMap(({ containers }) =>
      containers.map((each) => ({
        name: clientOf(each),
        endpoints: each.endpoints.filter(({ networkId }) => overlays.has(networkId)),
      })),
    ),
    ...(cluster?.tasks ?? []).map(({ name, endpoints }) => ({
      name: name.replace(/\.[^.]*$/, '') || address,
      endpoints,
    })),
  ];
  for (const { name, endpoints } of holders) {
    const endpoint = endpoints.find((each) => each.address === address);
    if (endpoint !== undefined) return { name, networkId: endpoint.networkId };
  }
  return undefined;
}

export type Located<T> = { readonly host: HostFacts; readonly ends: T };

/** @returns the failing connections of a client's containers on overlay networks that belong to its flow to this server, the latest first. */
export function failedBetween(snapshot: Snapshot, client: string, server: string): Located<FailedConnections>[] {
  const former = snapshot.traffic
    ?.filter((flow) => flow.client === client && flow.server === server)
    .flatMap(({ addresses = [] }) => addresses);
  const isMeant = ({ address }: Ends): boolean => {
    if (address === server || former?.includes(address)) return true;
    // The counters take an unknown address on the ingress network for the outside.
    return (ownerOf(snapshot, address)?.name ?? 'outside') === server;
  };
  return snapshot.hosts
    .flatMap((host) =>
      (host.connections?.onOverlay ?? [])
        .filter((ends) => clientOf(ends) === client && isFailing(ends) && isMeant(ends))
        .map((ends) => ({ host, ends })),
    )
    .sort((left, right) => left.ends.quietMs - right.ends.quietMs);
}

/** @returns who takes part in a finding about a container's connections. */
export function partsOf(
  { node }: HostFacts,
  { name, service, address, port }: Ends,
  server?: string,
): Required<Pick<Finding, 'about' | 'connection'>> {
  return {
    about: {
      services: [clientOf({ name, service }), ...(server === undefined ? [] : [server])],
      nodes: [node.hostname],
    },
    connection: { nodeId: node.id, name, service, address, port },
  };
}

export const containersOf = ({ hosts }: Snapshot, name: string): ContainerFacts[] =>
  hosts.flatMap(({ containers }) => containers.filter((each) => clientOf(each) === name));

/** @returns the IDs of the networks on which two services or containers find each other. */
export function commonNetworks(snapshot: Snapshot, one: string, other: string): string[] {
  const [own = [], others = []] = [one, other].map((name) =>
    containersOf(snapshot, name).flatMap(({ endpoints }) =>
      endpoints.filter((each) => !isIngress(each)).map(({ networkId }) => networkId),
    ),
  );
  return [...new Set(own)].filter((id) => others.includes(id));
}

export const isIngress = (endpoint: ContainerFacts['endpoints'][number]): boolean =>
  endpoint.isIngress ?? endpoint.network === 'ingress';

/** @returns a service or container on the client's networks that listens on this port. */
export function serverFor(snapshot: Snapshot, client: string, port: number): string | undefined {
  const servers = snapshot.hosts
    .flatMap(({ containers }) => containers)
    .filter(({ listening }) => listening?.some((each) => each.port === port && !isLoopback(each.address)))
    .map(clientOf);
  return [...new Set(servers)].find((name) => name !== client && commonNetworks(snapshot, client, name).length > 0);
}
