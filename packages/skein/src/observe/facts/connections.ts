/** Says whose connections fail or hang on this host. */
import { readFileSync } from 'node:fs';
import { listListeners, NetworkNamespace, RouteSocket, readSysctl, TcpConnections } from '@skein/netlink';
import { ignoring } from '../../base/errors.ts';
import { plainAddress, routeTowards } from '../../net/links/index.ts';
import type { ContainerReport } from '../../net/sandbox/index.ts';
import type { ContainerRuntime } from '../../runtime/container/index.ts';
import { skippedChecks } from '../../swarm/spec/index.ts';
import { failuresOf, isFailing, leastFailures } from '../causes/failing.ts';
import type { ConnectionFacts, FailedConnections, StalledConnections } from '../model/connection-facts.ts';
import { isLoopback } from '../model/connection-facts.ts';
import { inodeOf } from '../traffic/dropped.ts';
import type { FailedTarget, Verdicts } from '../traffic/index.ts';

const maximum = { listed: 64, searched: 8 } as const;
/** Only a default route leads to this address (RFC 5737). No packet is sent there. */
const anyOutsideAddress = '192.0.2.1';
/** The timeout doubles from 0.2 s on, so the data has waited for at least 3 s. */
const stalledAfter = 4;

export interface ConnectionSources {
  readonly host: NetworkNamespace;
  readonly containers: () => readonly ContainerReport[];
  /** Undefined if connections are not counted. */
  readonly targets: () => readonly FailedTarget[] | undefined;
  /** Inodes of the namespaces whose open connections have sent data again in the last minutes, the latest first. */
  readonly retransmitting: () => readonly number[];
  readonly verdicts: Pick<Verdicts, 'denied'>;
}

type Failed = { readonly place: 'overlay' | 'loopback' | 'other'; readonly facts: FailedConnections };

export async function connectionFacts(
  sources: ConnectionSources,
  runtime: Pick<ContainerRuntime, 'list'>,
): Promise<ConnectionFacts | undefined> {
  const targets = sources.targets();
  if (targets === undefined) return undefined;
  const containers = sources.containers();
  const unrouted = containers.flatMap((container) =>
    inside(container, (namespace) => unroutedIn(namespace, container)),
  );
  const isOpen = ({ facts }: Failed): boolean => isFailing(facts) && !facts.isDenied;
  const all = failedOf(sources, containers, targets).sort(
    (left, right) => Number(isOpen(right)) - Number(isOpen(left)) || failuresOf(right.facts) - failuresOf(left.facts),
  );
  const at = (wanted: Failed['place']): FailedConnections[] =>
    all.flatMap(({ place, facts }) => (place === wanted ? facts : [])).slice(0, maximum.listed);
  const portless = at('overlay').flatMap((each) =>
    each.portless >= leastFailures ? { ...each, refused: 0, unreachable: 0, unanswered: 0 } : [],
  );
  const ofHost = at('loopback').length > 0 ? listListeners(sources.host, 'tcp').map(({ port }) => port) : [];
  const skipped = (await runtime.list()).filter(({ Config }) => skippedChecks(Config.Labels).includes('traffic'));
  return {
    skipped: skipped.map(({ Name }) => Name.slice(1)),
    unrouted,
    failed: [...at('other'), ...portless],
    onOverlay: at('overlay'),
    toItself: at('loopback').map((each) => ({ ...each, isOnHost: ofHost.includes(each.port) })),
    stalled: stalledOf(sources, containers),
  };
}

/** @returns the failed connections of one container. */
export function failedConnectionsOf(sources: ConnectionSources, containerId: string): FailedConnections[] {
  const own = sources.containers().filter((each) => each.containerId === containerId);
  return failedOf(sources, own, sources.targets() ?? []).map(({ facts }) => facts);
}

export const stalledConnectionsOf = (sources: ConnectionSources, containerId: string): StalledConnections[] =>
  stalledOf(
    sources,
    sources.containers().filter((each) => each.containerId === containerId),
  );

function failedOf(
  { verdicts }: ConnectionSources,
  containers: readonly ContainerReport[],
  targets: readonly FailedTarget[],
): Failed[] {
  if (targets.length === 0) return [];
  const byNamespace = Map.groupBy(targets, ({ cookie }) => cookie);
  const denied = verdicts.denied().filter(({ network }) => network === '');
  return containers.flatMap((container) =>
    inside(container, (namespace) =>
      (byNamespace.get(namespace.cookie()) ?? []).flatMap((target): Failed[] => {
        const facts = factsOf(container, target);
        if (failuresOf(facts) < leastFailures) return [];
        const isDenied = denied.some(
          ({ client, server, port }) =>
            client === facts.service && [facts.address, 'host'].includes(server) && port === `${facts.port}/tcp`,
        );
        const ports = facts.portless > 0 && { localPorts: localPortsIn(namespace) };
        return [{ place: placeOf(container, target.source), facts: { ...facts, isDenied, ...ports } }];
      }),
    ),
  );
}

function placeOf({ endpoints }: ContainerReport, source: string): Failed['place'] {
  if (isLoopback(source)) return 'loopback';
  return endpoints.some((each) => !each.isLocal && plainAddress(each.address) === source) ? 'overlay' : 'other';
}

function factsOf({ name, service }: ContainerReport, target: FailedTarget): FailedConnections {
  const { destination: address, port, quietMs, isRecovered } = target;
  const { connected, refused, unreachable, unanswered, abandoned, portless } = target.outcomes;
  return {
    ...{ name, service: service?.name ?? '', address, port, connected, portless, refused, unreachable },
    // Programs also give up attempts that they no longer need, but then others succeed.
    unanswered: unanswered + (connected === 0 ? abandoned : 0),
    ...{ quietMs, isRecovered, isDenied: false },
  };
}

/** To list sockets, the kernel searches the table of all namespaces. So only those with a reason are listed. */
function stalledOf(sources: ConnectionSources, containers: readonly ContainerReport[]): StalledConnections[] {
  const inodes = sources.retransmitting();
  if (inodes.length === 0) return [];
  const byInode = new Map(containers.map((each) => [inodeOf(each.networkNamespace), each]));
  const searched = inodes.flatMap((inode) => byInode.get(inode) ?? []).slice(0, maximum.searched);
  return searched.flatMap((each) => inside(each, (namespace) => stalledIn(namespace, each))).slice(0, maximum.listed);
}

function stalledIn(namespace: NetworkNamespace, { name, service }: ContainerReport): StalledConnections[] {
  using connections = TcpConnections.open(namespace);
  const stalled = connections.list().filter((each) => each.isEstablished && each.retransmissions >= stalledAfter);
  // Clients of a server vanish all the time, such as phones.
  const served = new Set(stalled.length > 0 ? listListeners(namespace, 'tcp').map(({ port }) => port) : []);
  const own = stalled.filter(({ sourcePort }) => !served.has(sourcePort));
  const groups = Map.groupBy(own, ({ destination, destinationPort }) => `${destination} ${destinationPort}`).values();
  return [...groups].flatMap((same) =>
    same.slice(0, 1).map(({ destination, destinationPort: port }) => ({
      ...{ name, service: service?.name ?? '', address: destination.replace(/^::ffff:(?=.*\.)/, ''), port },
      count: same.length,
      leastBytes: same.reduce((least, { unacknowledged }) => Math.min(least, unacknowledged), Infinity),
    })),
  );
}

/** @returns nothing if the container is being removed. */
function inside<T>({ networkNamespace }: ContainerReport, read: (namespace: NetworkNamespace) => T[]): T[] {
  const found = ignoring(['ENOENT', 'EINVAL'], () => {
    using namespace = NetworkNamespace.open(networkNamespace);
    return read(namespace);
  });
  return found ?? [];
}

const statisticsIn = (namespace: NetworkNamespace, file: string): string =>
  namespace.run(() => readFileSync(`/proc/thread-self/net/${file}`, 'utf8'));

function localPortsIn(namespace: NetworkNamespace): NonNullable<FailedConnections['localPorts']> {
  const [first = 0, last = 0] = readSysctl(namespace, 'net.ipv4.ip_local_port_range').split(/\s+/).map(Number);
  const [, open, waiting] = /^TCP: inuse (\d+) .* tw (\d+)/m.exec(statisticsIn(namespace, 'sockstat')) ?? [];
  // Java and others use IPv6 sockets for IPv4, too. ENOENT: the kernel has no IPv6.
  const ipv6 = /^TCP6: inuse (\d+)/m.exec(ignoring(['ENOENT'], () => statisticsIn(namespace, 'sockstat6')) ?? '');
  return { first, last, open: Number(open ?? 0) + Number(ipv6?.[1] ?? 0), waiting: Number(waiting ?? 0) };
}

/** Without a route, connect() fails before the socket changes its state. Only the namespace's statistics count that. */
function unroutedIn(namespace: NetworkNamespace, container: ContainerReport): ConnectionFacts['unrouted'][number][] {
  using route = RouteSocket.open(namespace);
  if (routeTowards(route, anyOutsideAddress) !== undefined) return [];
  const [names = [], values = []] = statisticsIn(namespace, 'snmp')
    .split('\n', 2)
    .map((line) => line.split(' '));
  const count = Number(values[names.indexOf('OutNoRoutes')]);
  const { name, service, isInternal } = container;
  return count >= leastFailures ? [{ name, service: service?.name ?? '', count, isInternal }] : [];
}
