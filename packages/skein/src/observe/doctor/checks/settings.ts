/** Settings of containers that break their connections, although no packet is lost. */
import type { SettingsFacts } from '../../model/connection-facts.ts';
import { isLoopback } from '../../model/connection-facts.ts';
import type { Finding } from '../../model/findings.ts';
import { clientOf, commonNetworks } from '../failures.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';

type Proxied = SettingsFacts['proxied'][number];
const mostNames = 5;

export function checkSettings(view: View): Finding[] {
  const isJudged = (name: string): boolean => !view.skipsTraffic(name);
  const proxied = new Map(
    view.hosts.flatMap(({ settings }) => settings?.proxied ?? []).map((each) => [clientOf(each), each]),
  );
  return [
    ...view.hosts.flatMap(({ node, settings }) =>
      (settings?.stranded ?? []).filter(({ name }) => isJudged(name)).map((each) => stranded(node.hostname, each)),
    ),
    ...[...proxied].flatMap(([client, each]) => {
      const servers = isJudged(client) ? throughProxy(view, each) : [];
      return servers.length > 0 ? proxyForNeighbours(client, servers.slice(0, mostNames)) : [];
    }),
  ];
}

/** @returns the servers on the container's networks that `no_proxy` has under none of their names. */
function throughProxy(view: View, proxied: Proxied): string[] {
  const client = clientOf(proxied);
  const servers = view.hosts
    .flatMap(({ containers }) => containers)
    .filter(({ listening }) => listening?.some(({ address }) => !isLoopback(address)))
    .map(clientOf);
  const isExcepted = (server: string): boolean =>
    ['*', server, ...(view.service(server)?.aliases ?? [])].some((name) =>
      proxied.exceptions.includes(name.toLowerCase()),
    );
  return [...new Set(servers)].filter(
    (server) => server !== client && !isExcepted(server) && commonNetworks(view.snapshot, client, server).length > 0,
  );
}

const proxyForNeighbours = findingKind(
  {
    name: 'proxy-for-neighbours',
    check: 'traffic',
    reports: 'a container has `http_proxy`, and its `no_proxy` lacks a server on its networks. That is a note',
    isAdvice: true,
  },
  (client: string, servers: readonly string[]) => ({
    severity: 'note',
    subject: `${client} has http_proxy, and no_proxy lacks servers on its networks`,
    affects: `HTTP requests to ${servers.join(', ')}, if it makes any: they go to the proxy, which may not know these names`,
    remedy: `add the names to no_proxy and NO_PROXY of ${client}`,
    about: { services: [client] },
  }),
);

const stranded = findingKind(
  {
    name: 'shared-network-lost',
    check: 'traffic',
    reports: 'a container has the network of another one, which has stopped or restarted since',
  },
  (hostname: string, { name, owner, state }: SettingsFacts['stranded'][number]) => ({
    severity: 'fail',
    subject: `${name} on ${hostname} has lost its network`,
    affects: `all connections of ${name}`,
    because: `it uses the network of ${owner} (--network container:), which was ${state} since`,
    remedy:
      state === 'removed'
        ? `on ${hostname}, create ${name} again with the network of a running container`
        : `on ${hostname}: ${state === 'stopped' ? `docker start ${owner}; ` : ''}docker restart ${name}`,
    about: { services: [name], nodes: [hostname] },
  }),
);
