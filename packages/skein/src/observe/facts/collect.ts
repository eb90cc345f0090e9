/** Collects the facts of this host. It changes nothing, and pauses for other work between containers. */
import { release } from 'node:os';
import { setImmediate as turn } from 'node:timers/promises';
import type { NetworkNamespace } from '@skein/netlink';
import { errorText } from '../../base/index.ts';
import type { BalancerReport, LoadBalancer } from '../../net/balancer/types.ts';
import { type ClusterView, defaultDataPathPort } from '../../net/cluster/index.ts';
import type { Discovery } from '../../net/discovery/types.ts';
import { type LinkWatch, plainAddress } from '../../net/links/index.ts';
import type { TableRepair } from '../../net/nftables/index.ts';
import { subnetsOf } from '../../net/overlay/index.ts';
import type { LocalNetwork, OverlayDriver } from '../../net/overlay/types.ts';
import type { ContainerNetwork, ContainerReport } from '../../net/sandbox/index.ts';
import type { NodeIdentity } from '../../swarm/identity/index.ts';
import type { QueriedNode } from '../../swarm/rpc/types.ts';
import { doorsOf } from '../clients/doors.ts';
import type { OutsideClients } from '../clients/outside-clients.ts';
import {
  type ContainerFacts,
  factsVersion,
  type HostFacts,
  type NetworkFacts,
  type NodeFacts,
  type RepairFacts,
} from '../model/facts.ts';
import { hasStoppedProcess, stalledPortsIn } from './applications.ts';
import { inspectContainer } from './containers.ts';
import { addressesOf, limitsOf, linksOf, rivalsOf } from './host.ts';
import { leftoversOf } from './leftovers.ts';
import { linkFacts } from './links.ts';
import { portsOf } from './ports.ts';
import { silentPortsOf } from './published.ts';
import { reach } from './reach.ts';
import { announcedOf, digestOf, recordsOf } from './records.ts';
import { mostRules, skippedRulesOf } from './skipped-rules.ts';
import { probeTunnels } from './tunnels.ts';

export interface RunningContainer {
  /** Milliseconds since the epoch. */
  readonly started: number;
  readonly pid: number;
  readonly isPaused: boolean;
}

/** The components that know this host. */
export interface FactSources {
  readonly host: NetworkNamespace;
  readonly namespaceDirectory: string;
  readonly product: string;
  readonly overlay: OverlayDriver;
  readonly balancer: LoadBalancer;
  readonly discovery: Discovery;
  readonly clients: Pick<OutsideClients, 'failing'>;
  readonly links: Pick<LinkWatch, 'report'>;
  readonly network: Pick<ContainerNetwork, 'inspect' | 'repairs' | 'closedForIpv6' | 'usedAddresses'>;
  /** By container ID. */
  readonly running: () => Promise<ReadonlyMap<string, RunningContainer>>;
  /** When the event loop was blocked, and for how long; both in milliseconds. */
  readonly blocks: () => NonNullable<HostFacts['blocks']>;
  readonly hang: () => HostFacts['hang'];
  readonly node: () => NodeFacts;
  readonly nodes: () => readonly QueriedNode[];
  /** Undefined while the host is in no swarm. */
  readonly cluster: () =>
    | { readonly network: ClusterView; readonly identity: Pick<NodeIdentity, 'credentials'> }
    | undefined;
}

/** @param others addresses of nodes that this host tries to reach. */
export async function collectFacts(sources: FactSources, others: readonly string[]): Promise<HostFacts> {
  const reports = sources.network.inspect();
  const cluster = sources.cluster();
  const balanced = sources.balancer.inspect();
  const { address, dataPath } = sources.node();
  const skeins = others.filter((other) => sources.nodes().some((each) => each.address === other && each.answers));
  const [facts, rivals, silentPorts, reached, tunnels, clients] = await Promise.all([
    inspectHost(sources, reports, balanced),
    rivalsOf(sources.host, [address, dataPath]),
    silentPortsOf(sources.host, address, skeins, balanced.published),
    cluster === undefined ? [] : reach(cluster.network, others),
    cluster === undefined ? [] : probeTunnels(sources, cluster.network, reports),
    sources.clients.failing(doorsOf(sources, reports, balanced.published)).then(
      (failingClients) => ({ failingClients }),
      (error: unknown) => ({ clientsError: errorText(error) }),
    ),
  ]);
  // The node that asked compares the time with its own when the answer arrives.
  return { ...facts, rivals, silentPorts, reached, tunnels, ...clients, time: Date.now() };
}

async function inspectHost(
  sources: FactSources,
  reports: readonly ContainerReport[],
  balanced: BalancerReport,
): Promise<Omit<HostFacts, 'reached' | 'tunnels' | 'time'>> {
  const { host, overlay, discovery, network, product } = sources;
  const cluster = sources.cluster();
  const names = await discovery.queries().catch(errorText);
  const unknown = typeof names === 'string' ? [] : names.unknown;
  const running = await sources.running();
  const waits = sources.balancer.inspectWaits();
  const gateways = new Map(overlay.networks().map((each) => [each.network.id, gatewaysOf(each)]));
  const containers: ContainerFacts[] = [];
  const stalled = await Promise.all(reports.map(({ networkNamespace }) => stalledPortsIn(networkNamespace)));
  for (const [index, report] of reports.entries()) {
    const process = running.get(report.containerId);
    containers.push({
      ...describe(report),
      started: process?.started ?? null,
      condition: process && conditionOf(process),
      waitsMs: waits.newTasks.get(report.containerId),
      stalledPorts: stalled[index] ?? [],
      ...inspectContainer(report, gateways, !balanced.withoutReturnPath.includes(report.containerId)),
      balances: balanced.wrong.filter(({ containerId }) => containerId === report.containerId).map(withoutContainer),
      unknownNames: unknown.filter(({ containerId }) => containerId === report.containerId).map(withoutContainer),
    });
    await turn();
  }
  const rows = new Map(overlay.inspect().map((each) => [each.networkId, each]));
  const networks = overlay.networks().map((each): NetworkFacts => {
    const { id, name } = each.network;
    return {
      id,
      name,
      subnets: subnetsOf(each.network),
      loadBalancer: plainAddress(each.loadBalancer?.address ?? ''),
      rows: rows.get(id)?.differences ?? [],
      repairs: [...(rows.get(id)?.repairs ?? [])],
      digest: cluster ? digestOf(recordsOf(cluster.network, id)) : '',
      ...(cluster && { announced: announcedOf(cluster.network, each, reports) }),
    };
  });
  await turn();
  const dataPathPort = sources.node().dataPathPort ?? defaultDataPathPort;
  const fastPathHosts = new Set(rows.values().flatMap((each) => each.fastPathHosts ?? []));
  const certificate = cluster?.identity.credentials;
  return {
    version: factsVersion,
    product,
    node: sources.node(),
    kernel: release(),
    limits: limitsOf(host),
    certificate: certificate ? { from: certificate.notBefore, until: certificate.notAfter } : null,
    ...linksOf(host),
    addresses: addressesOf(host, overlay.underlay),
    peers: sources.nodes().map(({ networks: _, ...peer }) => peer),
    blocks: sources.blocks(),
    hang: sources.hang(),
    networks,
    containers,
    vacancies: waits.vacancies.flatMap(({ key, service, leftMs, refuses }) =>
      leftMs > 0 || refuses ? { key, service, leftMs } : [],
    ),
    ...portsOf(host, balanced, reports, dataPathPort, sources.node().address),
    repairs: [
      ...repairsOf('balancing', balanced.repairs),
      ...repairsOf('names', discovery.repairs()),
      ...repairsOf('ports', network.repairs()),
    ],
    ...(typeof names === 'string'
      ? { outsideNames: { answered: 0, failed: 0 }, nameServerError: names }
      : { outsideNames: names.outside, dnsServers: names.upstreams }),
    links: linkFacts(sources.links.report()),
    ...encryptionOf(overlay),
    leftovers: leftoversOf({ ...sources, containers: reports }),
    skippedRules: skippedRulesOf(sources.balancer.userRules.current(), dataPathPort, [...fastPathHosts]),
    needyRules: sources.balancer.flowCache.needyRules.slice(0, mostRules),
    closedForIpv6: [...balanced.closed, ...network.closedForIpv6()].slice(0, mostRules),
  };
}

function encryptionOf(overlay: OverlayDriver): Pick<HostFacts, 'plaintextFrom' | 'wireguard'> {
  const { plaintextFrom, tunnels } = overlay.encryption();
  const wireguard = tunnels?.map(({ address, endpoint, keySince }) => ({ address, endpoint, works: !!keySince }));
  return { plaintextFrom, ...(wireguard && { wireguard }) };
}

function conditionOf({ isPaused, pid }: RunningContainer): ContainerFacts['condition'] {
  if (isPaused) return 'paused';
  return hasStoppedProcess(pid) ? 'stopped' : undefined;
}

const gatewaysOf = ({ network }: LocalNetwork): string[] => network.subnets.map(({ gateway }) => gateway);

function describe({ containerId: id, name, service, takesTraffic, filtersPackets }: ContainerReport) {
  return { id, name, service: service?.name ?? '', serviceId: service?.id ?? '', takesTraffic, filtersPackets };
}

function withoutContainer<T extends { readonly containerId: string }>({ containerId: _, ...rest }: T) {
  return rest;
}

function repairsOf(area: RepairFacts['area'], repairs: readonly TableRepair[]): RepairFacts[] {
  const groups = Map.groupBy(repairs, ({ what }) => what);
  return [...groups].map(([what, all]) => ({ area, what, times: all.map(({ time }) => time) }));
}
