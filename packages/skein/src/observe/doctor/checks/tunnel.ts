/** Packets between containers on different hosts. */
import { isIP } from 'node:net';
import { tunnelOverhead, wireguardOverhead } from '../../causes/overhead.ts';
import { causesOfLostTcp, causesOfSilence, type TunnelEnd } from '../../causes/tunnel.ts';
import type { HostFacts, TunnelFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import { between, type View } from '../view.ts';
import { bypassOf, checkBypassedRules } from './skipped-rules.ts';

export interface Pair {
  readonly host: HostFacts;
  readonly tunnel: TunnelFacts;
}

export function checkTunnel(view: View): Finding[] {
  return [
    ...mixedFamilies(view),
    ...pairs(view, (tunnel, host) => isBlocked(view, tunnel, host)).map((pair) =>
      isOnlyTcp(view, pair) ? losesTcp(view, pair) : blocked(view, pair),
    ),
    ...pairs(view, (tunnel, host) => isFastPathAlone(view, tunnel, host)).map((pair) => withoutFastPath(view, pair)),
    ...checkBypassedRules(view),
  ];
}

/** A tunnel connects two addresses of the same family. The family of most hosts is right. */
function mixedFamilies({ hosts }: View): Finding[] {
  const named = hosts.filter(({ node }) => isIP(node.dataPath) !== 0);
  const groups = [...Map.groupBy(named, ({ node }) => `IPv${isIP(node.dataPath)}`)];
  const [most, fewest] = groups.toSorted(([, left], [, right]) => right.length - left.length);
  if (most === undefined || fewest === undefined) return [];
  const [[usual], [unusual, odd]] = [most, fewest];
  return odd.map(({ node }) => otherFamily(node, usual, unusual));
}

const otherFamily = findingKind(
  {
    name: 'tunnel-families',
    check: 'tunnel',
    reports: 'hosts have data path addresses of different families',
    explains: ['traffic'],
  },
  ({ hostname, dataPath, manager }: HostFacts['node'], usual: string, unusual: string) => ({
    severity: 'fail',
    subject: `${hostname} has no tunnel to other hosts: its data path address is an ${unusual} address, and theirs are ${usual}`,
    affects: `connections between containers on ${hostname} and on other hosts`,
    because: `${hostname} joined the swarm with the data path address ${dataPath}`,
    // `swarm readdress` cannot change the family. The last manager cannot be demoted, so this advice never ends a swarm.
    remedy: `${manager ? `docker node demote ${hostname}; if that succeeds, ` : ''}let ${hostname} leave the swarm, and join again with an ${usual} address: --data-path-addr ADDRESS`,
    about: { nodes: [hostname] },
  }),
);

/** A wrong row on one of the hosts explains that the probe was lost. */
function isBlocked(view: View, tunnel: TunnelFacts, host: HostFacts): boolean {
  const { path, arrives, address, network, encrypted } = tunnel;
  if (path !== 'kernel' || arrives || encrypted || view.lacksWireguard(address)) return false;
  const hosts = [host, ...view.hosts.filter(({ node }) => node.dataPath === address)];
  return !hosts.some(({ networks }) => networks.some(({ name, rows }) => name === network && rows.length > 0));
}

/** @returns both ends of a pair's tunnel, and the probes of each to the other. */
function endsOf(view: View, { host, tunnel }: Pair): { here: TunnelEnd; there: TunnelEnd; probes: TunnelFacts[] } {
  const other = view.hosts.find(({ node }) => node.dataPath === tunnel.address);
  const back = other?.tunnels?.find(({ address, path }) => address === host.node.dataPath && path === 'kernel');
  return {
    here: { hostname: host.node.hostname, address: host.node.dataPath, link: tunnel.link },
    there: { hostname: view.host(tunnel.address), address: tunnel.address, link: back?.link },
    probes: [tunnel, ...(back ? [back] : [])],
  };
}

const isOnlyTcp = (view: View, pair: Pair): boolean => endsOf(view, pair).probes.some(({ answersPing }) => answersPing);

const portOf = ({ snapshot }: View): number => snapshot.node.dataPathPort ?? 4789;

const affectedBy = (here: TunnelEnd, there: TunnelEnd) => ({
  affects: `connections between containers on ${here.hostname} and ${there.hostname}, and published ports that lead from one to the other`,
  about: { nodes: [here.hostname, there.hostname] },
});

const losesTcp = findingKind(
  {
    name: 'tunnel-loses-tcp',
    check: 'tunnel',
    reports: 'ping crosses the tunnel between two hosts, and TCP does not',
    explains: ['traffic'],
  },
  (view: View, pair: Pair) => {
    const { here, there } = endsOf(view, pair);
    // A host whose TCP crosses another tunnel has a working card.
    const works = ({ address }: TunnelEnd): boolean =>
      view.hosts.some(
        ({ node, tunnels = [] }) =>
          node.dataPath === address && tunnels.some(({ arrives, path }) => arrives && path === 'kernel'),
      );
    const suspects = [here, there].filter((end) => !works(end));
    return {
      severity: 'fail',
      subject: `${between(here.hostname, there.hostname)}: TCP is lost in the tunnel`,
      ...affectedBy(here, there),
      tested: [
        `through the tunnel, ping is answered and TCP is not, so ${view.tunnelPort} is open`,
        ...[here, there].filter(works).map(({ hostname }) => `between ${hostname} and other hosts, TCP is answered`),
      ],
      possible: causesOfLostTcp(portOf(view), suspects.length > 0 ? suspects : [here, there], there),
    };
  },
);

const blocked = findingKind(
  {
    name: 'tunnel-silent',
    check: 'tunnel',
    reports: 'nothing crosses the tunnel between two hosts',
    explains: ['traffic'],
  },
  (view: View, pair: Pair) => {
    const { here, there, probes } = endsOf(view, pair);
    const [port, addresses] = [view.tunnelPort, [here.address, there.address]];
    const common = {
      severity: 'fail',
      subject: `${between(here.hostname, there.hostname)}: ${port} does not arrive`,
      ...affectedBy(here, there),
    } as const;
    const [drop, bypass] = [view.swarmDrop(port, addresses), bypassOf(view, addresses)];
    if (drop !== undefined)
      return {
        ...common,
        because: `${drop.hostname} drops it: ${drop.rule}${bypass?.text ?? ''}`,
        remedy: `on ${drop.hostname}, accept ${port} before this rule: nft -a list ruleset${bypass ? `; or, ${bypass.remedy}` : ''}`,
      };
    const hasTcp = pair.host.reached?.some(({ address, tcp }) => view.host(address) === there.hostname && tcp === '');
    const seen = hasTcp
      ? `TCP 7946 arrives, and no rule that drops ${port} was found on the two hosts`
      : 'TCP 7946 was not seen to arrive either';
    const wasPinged = probes.some(({ answersPing }) => answersPing === false);
    return {
      ...common,
      seen: seen + (bypass?.text ?? ''),
      tested: [`through the tunnel, ${wasPinged ? 'neither TCP nor ping is' : 'TCP is not'} answered`],
      possible: [...(bypass ? [bypass.asCause] : []), ...causesOfSilence(portOf(view), here, there)],
    };
  },
);

/**
 * Only the probes of a container are lost. If one of the hosts has a wrong row, a changed interface or a missing record,
 * that explains it.
 */
function isFastPathAlone(view: View, { path, arrives, address }: TunnelFacts, host: HostFacts): boolean {
  const kernel = host.tunnels?.find(
    (other) => other.address === address && other.path === 'kernel' && !other.encrypted,
  );
  if (path !== 'fast path' || arrives || !kernel?.arrives) return false;
  const hosts = [host, ...view.hosts.filter(({ node }) => node.dataPath === address)];
  return !hosts.some(
    ({ networks, containers }) =>
      networks.some(({ rows, announced }) => rows.length + (announced?.missing.length ?? 0) > 0) ||
      containers.some(
        ({ endpoints, firewall = [] }) => firewall.length > 0 || endpoints.some(({ faults }) => faults.length > 0),
      ),
  );
}

const withoutFastPath = findingKind(
  {
    name: 'fast-path-silent',
    check: 'tunnel',
    reports: "a container's probes to another host are lost, and those on the kernel's path are not",
    explains: ['traffic'],
  },
  (view: View, { host: { node }, tunnel }: Pair) => {
    const [here, there] = [node.hostname, view.host(tunnel.address)];
    return {
      severity: 'fail',
      subject: `${between(here, there)}: TCP between containers does not arrive`,
      affects: `connections between containers on ${here} and ${there}`,
      tested: ["probes on the kernel's path are answered, and those of a container on the fast path are not"],
      possible: [
        {
          cause: 'the fast path is at fault',
          test: `the failures end if skeind on ${here} starts with --fast-path=off`,
          remedy: 'keep that option, and report the problem',
        },
        {
          cause: 'only the container that sent the probes is at fault',
          test: `from another container on ${here}: skein trace SOURCE TARGET`,
        },
      ],
      about: { nodes: [here, there] },
    };
  },
);

export const checkMtu = (view: View): Finding[] =>
  pairs(view, ({ arrives, size, largest }) => arrives && largest < size).map((pair) => tooLarge(view, pair));

const tooLarge = findingKind(
  {
    name: 'mtu-too-small',
    check: 'mtu',
    reports: 'full-size packets do not cross the tunnel between two hosts, with the largest size that does',
    explains: ['traffic'],
  },
  (view: View, { host: { node, wireguard }, tunnel: { address, size, largest, network, encrypted } }: Pair) => {
    const [here, there] = [node.hostname, view.host(address)];
    const overhead = tunnelOverhead(address, encrypted);
    const endpoint = wireguard?.find((each) => each.address === address)?.endpoint;
    const wanted = size + overhead + wireguardOverhead(endpoint);
    return {
      severity: 'fail',
      subject: `${between(here, there)}: full-size packets do not arrive`,
      affects: 'large transfers between containers on these hosts: they connect, and then hang',
      seen: `packets of ${size} bytes from ${here} to ${there} are lost; the largest that arrived had ${largest} bytes`,
      remedy:
        `raise the MTU between the hosts to ${wanted}, or create network ${network} again ` +
        `with --opt com.docker.network.driver.mtu=${largest + overhead}`,
      about: { nodes: [here, there] },
    };
  },
);

/** @returns each pair of hosts with the problem once. Both hosts probe, and each probe needs both directions. */
export function pairs(view: View, hasProblem: (tunnel: TunnelFacts, host: HostFacts) => boolean): Pair[] {
  const found = new Map<string, Pair>();
  for (const host of view.hosts) {
    for (const tunnel of host.tunnels ?? []) {
      const key = between(host.node.dataPath, tunnel.address);
      if (hasProblem(tunnel, host) && !found.has(key)) found.set(key, { host, tunnel });
    }
  }
  return [...found.values()];
}
