/** Containers that keep looking up a name in vain. They send no packet that could fail. */
import { proxyName } from '../../../base/labels/index.ts';
import { shellWord } from '../../../base/text/shell-word.ts';
import { similarNames } from '../../../base/text/similar-names.ts';
import type { ClusterFacts, ContainerFacts, Snapshot } from '../../model/facts.ts';
import type { Explanation, Finding, Possibility } from '../../model/findings.ts';
import { clientOf } from '../failures.ts';
import { findingKind } from '../kind.ts';
import { shortName, type View } from '../view.ts';
import { update } from './task-advice.ts';

const mostMeant = 3;

export function checkLookups(view: View): Finding[] {
  const services = view.snapshot.cluster?.services ?? [];
  const findings = view.hosts
    .flatMap(({ containers }) => containers)
    .filter(({ service, name }) => !view.skipsTraffic(service || name))
    .flatMap((container) =>
      container.unknownNames
        .filter(({ isOngoing }) => isOngoing)
        .flatMap(({ name, count }): Finding | [] => {
          const own = view.service(container.service);
          const plain = name.replace(/^tasks\./, '');
          const meant = services.find(
            (each) => each.name.toLowerCase() === plain || (each.stack === own?.stack && each.aliases.includes(plain)),
          );
          // The queries may be from before its first task.
          if (meant?.replicas?.hasNewTasks && meant.replicas.running > 0) return [];
          return inVain(view, container, name, count, meant);
        }),
    );
  return [...new Map(findings.map((finding) => [finding.subject, finding])).values()];
}

const inVain = findingKind(
  {
    name: 'name-not-found',
    check: 'traffic',
    reports:
      "a container keeps looking up a name in vain that has no dot, begins with `tasks.`, ends in `.local` or `.docker.internal`, or is in the host's /etc/hosts",
  },
  (
    view: View,
    container: ContainerFacts,
    name: string,
    count: number,
    meant: ClusterFacts['services'][number] | undefined,
  ) => {
    const client = clientOf(container);
    const common = {
      // Programs also look for optional services.
      severity: meant === undefined ? 'warn' : 'fail',
      subject: `${client} keeps looking up "${name}" in vain`,
      affects: `${count} DNS queries of ${shortName(container)} in the last 5 min`,
      about: { services: [client, ...(meant ? [meant.name] : [])] },
    } as const;
    const known = unknownByDesign(view, container, name);
    if (known !== undefined) return { ...common, ...known };
    const seen = 'neither its networks nor the DNS servers have this name';
    if (meant === undefined) return { ...common, seen, possible: meanings(view, container, name) };
    const remedy = `docker service ps --no-trunc ${meant.name}`;
    return {
      ...common,
      remedy,
      ...(meant.replicas?.running === 0 ? { because: `no task of ${meant.name} runs` } : { seen }),
    };
  },
);

function unknownByDesign({ hosts }: View, container: ContainerFacts, name: string): Explanation | undefined {
  const client = clientOf(container);
  const addHost = (address: string): string =>
    container.service === ''
      ? `create ${client} again with --add-host ${shellWord(`${name}:${address}`)}`
      : update(client, `--host-add ${shellWord(`${name}:${address}`)}`);
  if (name.endsWith('.docker.internal'))
    return { because: 'only Docker Desktop defines this name by itself', remedy: addHost('host-gateway') };
  if (container.unknownNames.some((each) => each.name === name && each.isInHostsFile))
    return {
      because: "only the host's /etc/hosts has this name, and containers do not read that file",
      remedy: addHost('ADDRESS'),
    };
  const neighbours = hosts.find(({ containers }) => containers.includes(container))?.containers ?? [];
  const other = neighbours.find((each) => each.name === name && each.started !== null);
  const common = other?.endpoints.filter(({ networkId }) =>
    container.endpoints.some((own) => own.networkId === networkId),
  );
  if (common === undefined || common.some(({ network }) => network !== 'bridge')) return undefined;
  return {
    because:
      common.length > 0
        ? 'the two containers share only the default bridge, which has no names'
        : 'the two containers share no network',
    remedy: `connect both to a network that you have created: docker network connect NETWORK ${name}; docker network connect NETWORK ${container.name}`,
  };
}

function meanings({ hosts, snapshot }: View, container: ContainerFacts, name: string): Possibility[] {
  const client = clientOf(container);
  const all = hosts.flatMap(({ containers }) => containers);
  const similar = similarNames(name, [
    ...(snapshot.cluster?.services ?? []).map((each) => each.name),
    ...all.map(clientOf),
  ]);
  const apart = {
    cause: `the container ${name} on another host is meant, and the two share no overlay network`,
    test: `on each host: docker inspect -f '{{json .NetworkSettings.Networks}}' CONTAINER`,
    remedy: 'connect both to an attachable overlay network: docker network connect NETWORK CONTAINER',
  };
  const misspelt = {
    cause:
      similar.length > 0 ? `it means ${similar.join(' or ')}` : 'the name is misspelt, or its service is not deployed',
    test: 'docker service ls',
    remedy: `correct the name in the settings of ${client}, or give it to the service as an alias`,
  };
  const outside = {
    cause: 'a machine outside is meant, which its host finds by /etc/hosts, mDNS or a search domain',
    test: `on its host, this finds it: getent hosts ${shellWord(name)}`,
    remedy: `use its name in DNS, or give ${client} the entry with extra_hosts or dns_search`,
  };
  if (all.some((each) => each.name === name)) return [apart, misspelt];
  const elsewhere = (snapshot.cluster?.services ?? [])
    .filter(({ aliases }) => aliases.includes(name))
    .slice(0, mostMeant);
  if (elsewhere.length > 0) return [...elsewhere.map((each) => inOtherStack(snapshot, container, each)), outside];
  const isMachine = name.endsWith('.local') || hosts.some(({ node }) => node.hostname === name);
  return isMachine ? [outside, misspelt] : [misspelt, outside];
}

function inOtherStack(
  { cluster }: Snapshot,
  container: ContainerFacts,
  meant: ClusterFacts['services'][number],
): Possibility {
  const client = clientOf(container);
  const networks = (cluster?.networks ?? []).filter(
    ({ id, name }) => meant.networks.includes(id) && name !== 'ingress' && name !== proxyName,
  );
  if (networks.some(({ id }) => container.endpoints.some(({ networkId }) => networkId === id)))
    return {
      cause: `it means ${meant.name}, but the stack of ${client} has had this name itself, and it leads to no other stack while the container runs`,
      test: `skein trace ${client} ${meant.name}`,
      remedy: `use the name ${meant.name}; or ${container.service === '' ? `docker restart ${client}` : update(client, '--force')}`,
    };
  const network = networks[0]?.name ?? 'NETWORK';
  const connect =
    container.service === ''
      ? `docker network connect ${network} ${client}`
      : update(client, `--network-add ${network}`);
  return {
    cause: `it means ${meant.name}, which has this name only on its own networks, and the two share none of these`,
    test: `skein trace ${client} ${meant.name}`,
    remedy: `${connect}; in a stack file, declare ${network} as external`,
  };
}
