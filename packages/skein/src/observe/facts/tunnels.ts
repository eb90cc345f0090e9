/**
 * Finds out whether packets reach the containers of other hosts. Each host probes every other host over one network that
 * both are on: from its load balancer, whose packets take the kernel's path, and from a container, whose packets take the
 * fast path. Encrypted networks are probed separately, because other packets carry them. The target is the load balancer of
 * the other host, so containers and their firewalls do not matter. If two hosts only share the ingress network, the probes go
 * from one entrance of the routing mesh to the other.
 */
import { isIP } from 'node:net';
import { join } from 'node:path';
import { hasCode, NetworkNamespace, RouteSocket } from '@skein/netlink';
import type { ClusterView } from '../../net/cluster/index.ts';
import { decodeRecord, endpointTable } from '../../net/discovery/index.ts';
import { loadBalancerNamespaceName, plainAddress, routeTowards } from '../../net/links/index.ts';
import { decodePeer, peerTable, usesEsp } from '../../net/overlay/index.ts';
import type { LocalNetwork, OverlayDriver, OverlayNetwork } from '../../net/overlay/types.ts';
import { type ContainerReport, ingressSandboxId } from '../../net/sandbox/index.ts';
import { losesSome } from '../causes/loss.ts';
import type { NodeFacts, TunnelFacts } from '../model/facts.ts';
import { ping } from './ping.ts';
import { countLost, learnedSize, probe } from './probes.ts';

/** Targets on each host. Some may belong to containers that have just ended. */
const maximumTargets = 3;
/** Each ping has a socket, and a host that is cut off would ping all others. */
const maximumPings = 8;
/** Sizes of IP packets that are tried if a full-size one is lost. */
const smallerSizes = [1400, 1350, 1300, 1200, 1000, 576];
/** Probes that measure loss: for each host, and for all together unless that leaves too few for each. */
const burstSizes = { most: 100, least: 25, total: 1_000 } as const;
/** So few probes cannot tell a long line from a faulty one. The hosts that have lost most of them get further bursts. */
const closerLook = { hosts: 4, bursts: 2, size: 500 } as const;

interface Source {
  readonly path: TunnelFacts['path'];
  readonly namespace: string;
  readonly address: string;
}

interface Host {
  /** Address of its VTEP. */
  readonly address: string;
  readonly targets: readonly string[];
}

interface Probed {
  readonly facts: TunnelFacts;
  /** The address that has answered the burst. */
  readonly target?: string;
}

export interface TunnelSources {
  readonly overlay: OverlayDriver;
  readonly namespaceDirectory: string;
  readonly node: () => Pick<NodeFacts, 'dataPath'>;
}

export async function probeTunnels(
  { overlay, namespaceDirectory, node }: TunnelSources,
  cluster: Pick<ClusterView, 'records'>,
  containers: readonly ContainerReport[],
): Promise<TunnelFacts[]> {
  const reached = new Set<string>();
  const work: Promise<TunnelFacts[]>[] = [];
  const family = isIP(node().dataPath);
  const ingressLast = overlay
    .networks()
    .toSorted((left, right) => Number(left.network.ingress) - Number(right.network.ingress));
  for (const local of ingressLast) {
    const { network } = local;
    const balancer = network.ingress ? entranceOf(overlay) : balancerOf(local, namespaceDirectory);
    if (balancer === undefined) continue;
    const key = ({ address }: Host): string => `${address} ${network.encrypted}`;
    const hosts = hostsOn(local, cluster).filter(
      // There is no tunnel between IPv4 and IPv6. The doctor compares the addresses.
      (host) => !reached.has(key(host)) && isIP(host.address) === family,
    );
    for (const host of hosts) reached.add(key(host));
    if (hosts.length === 0) continue;
    const container = containers.find(
      ({ endpoints, filtersPackets }) => !filtersPackets && endpoints.some(({ networkId }) => networkId === network.id),
    );
    const endpoint = container?.endpoints.find(({ networkId }) => networkId === network.id);
    const sources: Source[] = [balancer];
    if (container !== undefined && endpoint !== undefined && !network.encrypted && !network.ingress) {
      const { networkNamespace: namespace } = container;
      sources.push({ path: 'fast path', namespace, address: plainAddress(endpoint.address) });
    }
    work.push(...sources.map((source) => probeFrom(source, hosts, network)));
  }
  return (await Promise.all(work))
    .flat()
    .map((each) => (each.arrives ? each : { ...each, ...linkTo(overlay, each.address) }));
}

function linkTo({ underlay }: OverlayDriver, vtep: string): Pick<TunnelFacts, 'link'> {
  using route = RouteSocket.open(underlay);
  const index = routeTowards(route, vtep)?.index;
  const link = index === undefined ? undefined : route.links.get(index)?.name;
  return link === undefined ? {} : { link };
}

function balancerOf({ network, loadBalancer }: LocalNetwork, namespaceDirectory: string): Source | undefined {
  if (loadBalancer === undefined) return undefined;
  const namespace = join(namespaceDirectory, loadBalancerNamespaceName(network.id));
  return { path: 'kernel', namespace, address: plainAddress(loadBalancer.address) };
}

/** On the ingress network, the entrance to the routing mesh has the address of the load balancer. */
function entranceOf(overlay: OverlayDriver): Source | undefined {
  const entrance = overlay.containers().find(({ containerId }) => containerId === ingressSandboxId);
  const [endpoint] = entrance?.endpoints ?? [];
  if (entrance === undefined || endpoint === undefined) return undefined;
  return { path: 'kernel', namespace: entrance.networkNamespace, address: plainAddress(endpoint.address) };
}

/** @returns the other hosts on the network. Addresses without a name come first: load balancers have none. */
function hostsOn({ network }: LocalNetwork, cluster: Pick<ClusterView, 'records'>): Host[] {
  const named = new Set(
    [...cluster.records(endpointTable, network.id)].map(({ value }) => decodeRecord(value)?.endpointIp),
  );
  const targets = new Map<string, string[]>();
  for (const { value } of cluster.records(peerTable, network.id)) {
    const peer = decodePeer(value);
    if (peer !== undefined) targets.set(peer.vtep, [...(targets.get(peer.vtep) ?? []), peer.address]);
  }
  return [...targets].map(([address, all]) => ({
    address,
    targets: all.sort((left, right) => Number(named.has(left)) - Number(named.has(right))).slice(0, maximumTargets),
  }));
}

/** @returns nothing if the source is gone or has lost its address, which the facts about containers report. */
async function probeFrom(source: Source, hosts: readonly Host[], network: OverlayNetwork): Promise<TunnelFacts[]> {
  try {
    using namespace = NetworkNamespace.open(source.namespace);
    // `await`, because the namespace closes at the end of this block.
    return await probeHosts(namespace, source, hosts, network);
  } catch (error) {
    if (!hasCode(error, 'ENOENT', 'EINVAL', 'EADDRNOTAVAIL')) throw error;
    return [];
  }
}

async function probeHosts(
  namespace: NetworkNamespace,
  { path, address }: Source,
  hosts: readonly Host[],
  { name, encrypted }: OverlayNetwork,
): Promise<TunnelFacts[]> {
  const mtu = mtuOf(namespace, address);
  const others = hosts.filter(({ targets }) => !targets.includes(address));
  const groups = others.flatMap(({ targets: destinations }) => [
    { destinations, size: 0 },
    { destinations, size: mtu },
  ]);
  const answered = await probe(namespace, address, groups);
  const pinged = others.filter((_, index) => !answered[2 * index]).slice(0, maximumPings);
  const sent = Math.max(burstSizes.least, Math.min(burstSizes.most, Math.floor(burstSizes.total / others.length)));
  const tunnels = await Promise.all(
    others.map(async ({ address: host, targets }, index): Promise<Probed> => {
      const [arrives = false, fitsMtu = false] = answered.slice(2 * index, 2 * index + 2);
      const size = fitsMtu ? mtu : learnedSize(namespace, targets, mtu);
      const [fits] =
        size === mtu
          ? [fitsMtu]
          : await probe(namespace, address, [{ destinations: targets, size, usesPathMtu: true }]);
      const largest = fits ? size : arrives ? await largestSize(namespace, address, targets, size) : 0;
      const facts = {
        address: host,
        network: name,
        path,
        arrives,
        size,
        largest,
        ...(usesEsp({ encrypted }, { vtep: host }) && { encrypted }),
      };
      const [target] = targets;
      if (target !== undefined && path === 'kernel' && pinged.some((each) => each.address === host))
        return { facts: { ...facts, answersPing: (await ping(namespace, target, [0])).answered[0] === true } };
      const loss = path === 'kernel' && fits ? await lossOf(namespace, address, targets, sent) : undefined;
      return loss === undefined ? { facts } : { facts: { ...facts, burst: loss.burst }, target: loss.target };
    }),
  );
  const lossiest = tunnels
    .filter(({ facts }) => losesSome(facts.burst))
    .sort((left, right) => (right.facts.burst?.lost ?? 0) - (left.facts.burst?.lost ?? 0))
    .slice(0, closerLook.hosts);
  return Promise.all(
    tunnels.map((each) => (lossiest.includes(each) ? lookCloser(namespace, address, each) : each.facts)),
  );
}

/** @returns how many probes get lost on the way to the first target that exists; undefined if none does. */
async function lossOf(namespace: NetworkNamespace, source: string, targets: readonly string[], sent: number) {
  for (const target of targets) {
    const lost = await countLost(namespace, source, target, sent);
    if (lost < sent) return { target, burst: { sent, lost } };
  }
  return undefined;
}

async function lookCloser(
  namespace: NetworkNamespace,
  source: string,
  { facts, target }: Probed,
): Promise<TunnelFacts> {
  if (target === undefined || facts.burst === undefined) return facts;
  const { bursts, size } = closerLook;
  const counts = await Promise.all(Array.from({ length: bursts }, () => countLost(namespace, source, target, size)));
  // Without any answer, the target has probably ended meanwhile.
  const burst = counts
    .filter((lost) => lost < size)
    .reduce((sum, lost) => ({ sent: sum.sent + size, lost: sum.lost + lost }), facts.burst);
  return { ...facts, burst };
}

async function largestSize(
  namespace: NetworkNamespace,
  source: string,
  destinations: readonly string[],
  limit: number,
): Promise<number> {
  const sizes = smallerSizes.filter((size) => size < limit);
  const answered = await probe(
    namespace,
    source,
    sizes.map((size) => ({ destinations, size })),
  );
  return sizes.find((_, index) => answered[index]) ?? 0;
}

/** On a host with a narrow link, a route limits what containers send. */
function mtuOf(namespace: NetworkNamespace, address: string): number {
  using route = RouteSocket.open(namespace);
  const holder = route.addresses.list({ family: 'ipv4' }).find((entry) => entry.address === address);
  if (holder === undefined) return 0;
  const limits = route.routes
    .list({ family: 'ipv4' })
    .flatMap(({ index, mtu }) => (index === holder.index && mtu) || []);
  return Math.min(route.links.get(holder.index)?.mtu ?? 0, ...limits);
}
