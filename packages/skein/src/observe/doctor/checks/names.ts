/** Names that containers look up. */
import { proxyName } from '../../../base/labels/index.ts';
import type { ClusterFacts, ContainerFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import { shortName, type View } from '../view.ts';
import { checkDnsServers } from './dns-servers.ts';
import { repairCheck } from './repairs.ts';
import { checkSharedNames } from './shared-names.ts';

type Service = ClusterFacts['services'][number];
type Lookup = ContainerFacts['unknownNames'][number];

/** Queries for the name of another stack's service that make a finding. Fewer may be a coincidence. */
const enoughQueries = 5;

const noSharedNetwork = findingKind(
  { name: 'no-shared-network', check: 'names', reports: 'lookups of a service on another network' },
  (container: ContainerFacts, { name, count }: Lookup, target: string, network: string | undefined) => ({
    severity: 'fail',
    subject: `${container.service || container.name} looks up "${name}", but they share no network`,
    affects: `${count} DNS queries of ${shortName(container)} in the last 5 min`,
    remedy: remedyOf(container, target, network),
    about: { services: [container.service || container.name, target] },
  }),
);

const checkRepairs = repairCheck('names', 'DNS queries of containers');

export function checkNames(view: View): Finding[] {
  const { cluster } = view.snapshot;
  const services = servicesByName(cluster?.services ?? []);
  return [
    ...(cluster ? view.hosts.flatMap((host) => separated(view, view.containersOf(host), cluster, services)) : []),
    ...checkSharedNames(view),
    ...checkDnsServers(view),
    ...checkRepairs(view),
  ];
}

/** Containers that look up a service with which they share no network. */
function separated(
  view: View,
  containers: readonly ContainerFacts[],
  cluster: ClusterFacts,
  services: ReadonlyMap<string, readonly Service[]>,
): Finding[] {
  const findings = new Map<string, Finding>();
  for (const container of containers.filter(({ service }) => !view.skips(service, 'names'))) {
    const endpoints = container.endpoints.filter(({ network }) => hasNames(network));
    const own = new Set(endpoints.map(({ networkId }) => networkId));
    const stack = cluster.services.find(({ id }) => id === container.serviceId)?.stack;
    for (const { name, count } of container.unknownNames.filter(({ isOver }) => !isOver)) {
      // Many stacks have a service with the alias `redis`.
      const isMeant = (service: Service): boolean =>
        service.stack === stack || (service.name.toLowerCase() === name && count >= enoughQueries);
      const named = (services.get(name) ?? []).filter(isMeant);
      if (named.length === 0 || named.some(({ networks }) => networks.some((id) => own.has(id)))) continue;
      const network = named
        .flatMap(({ networks }) => networks)
        .map((id) => cluster.networks.find((each) => each.id === id)?.name)
        .find((each) => each !== undefined && hasNames(each));
      const finding = noSharedNetwork(container, { name, count }, named[0]?.name ?? name, network);
      findings.set(finding.subject, finding);
    }
  }
  return [...findings.values()];
}

/** @returns services by each of their names, in lower case. */
function servicesByName(services: readonly Service[]): Map<string, Service[]> {
  const found = new Map<string, Service[]>();
  for (const service of services) {
    for (const name of new Set([service.name, ...service.aliases].map((each) => each.toLowerCase())))
      found.set(name, [...(found.get(name) ?? []), service]);
  }
  return found;
}

function remedyOf({ service, name }: ContainerFacts, target: string, network: string | undefined): string {
  if (network === undefined)
    return `connect both to one network: docker service update --network-add NETWORK ${target}`;
  return service === ''
    ? `docker network connect ${network} ${name}`
    : `docker service update --network-add ${network} ${service}`;
}

/** Applications resolve no names on these networks, and cannot join them. */
const hasNames = (network: string): boolean => network !== 'ingress' && network !== proxyName;
