/** Checks hosts that are to form a swarm or to join one, and decides on their addresses and roles. */
import type { Swarm, SwarmNode } from '../../../base/engine-api/index.ts';
import { isPublic } from '../../../base/network/private.ts';
import type { Context } from '../../command/command.ts';
import { program } from '../../program.ts';
import { allAddresses, chosenAddresses, interfaceObstacles } from './addresses.ts';
import {
  clockObstacles,
  hasWireguard,
  nameObstacles,
  newcomerObstacles,
  notesOn,
  packageObstacles,
  wireguardObstacles,
} from './checks.ts';
import type { Daemon } from './daemon.ts';
import { compareVersions } from './deb.ts';
import {
  chooseNetwork,
  type DataPath,
  defaultDataPort,
  type Network,
  type Peer,
  portsOf,
  probesBetween,
  type Wish,
} from './network.ts';
import { type Packages, packageFor } from './packages.ts';
import { sendProbes } from './probes.ts';
import { type Plan, refuse } from './report.ts';
import {
  type Candidate,
  candidatesAmong,
  etcdObstacle,
  founderAmong,
  isManager,
  nameOf,
  problemOf,
  promotions,
  wantedManagers,
} from './roles.ts';
import type { Surveyed } from './survey.ts';

/** A swarm that exists already. */
export interface Existing {
  readonly manager: Daemon;
  readonly swarm: Swarm;
  readonly nodes: readonly SwarmNode[];
}

export interface JoinRequest {
  /** The hosts that the user has named. Some may be members already. */
  readonly hosts: readonly Surveyed[];
  /** Managers that only take part in the checks. */
  readonly witnesses: readonly Surveyed[];
  readonly existing: Existing | undefined;
  readonly packages: Packages;
  readonly dataPath: DataPath | undefined;
  /** The interface's name, or the subnet, that the user has chosen. */
  readonly link: string | undefined;
}

export interface JoinPlan extends Plan {
  readonly network: Network;
}

export const readSwarm = (manager: Daemon): Promise<Existing> =>
  manager.ask(async (client) => ({ manager, nodes: await client.list('/nodes'), swarm: await client.get('/swarm') }));

export const isMember = ({ facts }: Surveyed): boolean =>
  facts.swarm !== undefined && facts.swarm.LocalNodeState !== 'inactive';
export const nodeOf = ({ facts }: Surveyed, nodes: readonly SwarmNode[] = []): SwarmNode | undefined =>
  nodes.find(({ ID }) => ID === facts.swarm?.NodeID);

export async function planJoin(context: Context, request: JoinRequest): Promise<JoinPlan> {
  const { hosts, witnesses, existing, packages } = request;
  const newcomers = hosts.filter((host) => !isMember(host));
  refuse(newcomers.flatMap((host) => interfaceObstacles(host, request.link)));
  // A host that is named twice would find its ports taken by its own check.
  const byAddresses = Map.groupBy(hosts, ({ facts }) => facts.addresses.join());
  refuse([...byAddresses.values()].flatMap((same) => nameObstacles(same, [])));
  const { network, busy } = await checkNetwork(context, request, newcomers);
  const { managers, candidates } = chooseManagers(request);
  const lacksManagers = candidates.length >= wantedManagers && managers.length < wantedManagers;
  const others = existing?.nodes.filter((node) => !hosts.some((host) => nodeOf(host, [node]))) ?? [];
  const isExposed = [...network.addresses.values()].some(isPublic);
  const isFallback = !existing && !request.dataPath && network.dataPath === 'vxlan';
  const stepOf = (host: Surveyed): string => {
    const { server, facts } = host;
    const role = managers.includes(facts.hostname) ? 'manager' : 'worker';
    const address = network.addresses.get(server.name);
    const what = isMember(host) ? 'has joined already' : `joins${address ? ` at ${address}` : ''}`;
    return `${server.name} (${facts.system}, ${facts.architecture}) ${what}, as a ${role}`;
  };
  const promoted = others.filter((node) => !isManager(node) && managers.includes(nameOf(node)));
  return {
    network,
    steps: [
      ...[...packages.values()].map(({ version, source }) => `install Skein ${version} from ${source}, and etcd`),
      ...hosts.map(stepOf),
      ...promoted.map((node) => `${nameOf(node)} becomes a manager`),
      network.dataPath === 'wireguard'
        ? 'WireGuard encrypts the traffic between the hosts'
        : `the traffic between the hosts uses VXLAN on ${isExposed ? 'PUBLIC addresses' : 'their private network'}, and is not encrypted`,
    ],
    notes: [
      ...notesOn(hosts),
      ...(isFallback ? hosts.filter((host) => !hasWireguard(host)) : []).map(
        ({ server }) => `${server.name} has a kernel without WireGuard or IPv6`,
      ),
      ...(managers.length < wantedManagers ? ['the swarm needs three managers to survive the loss of one'] : []),
      ...(lacksManagers && hosts.length < wantedManagers ? [etcdObstacle(candidates)] : []),
    ],
    obstacles: [
      ...hosts.flatMap((host) => packageObstacles(host, packageFor(host, packages))),
      ...newcomers.flatMap(newcomerObstacles),
      ...(network.dataPath === 'wireguard'
        ? wireguardObstacles(newcomers, existing && `run "${program} swarm update --data-path vxlan"`)
        : []),
      ...memberObstacles(request),
      ...nameObstacles(hosts, others.map(nameOf)),
      ...clockObstacles([...hosts, ...witnesses]),
      ...(lacksManagers && hosts.length >= wantedManagers ? [etcdObstacle(candidates)] : []),
      // A port that is taken also looks closed.
      ...(busy.length > 0 ? busy : network.obstacles),
    ],
  };
}

function memberObstacles({ hosts, witnesses, existing, packages, dataPath }: JoinRequest): string[] {
  const members = [...hosts.filter(isMember), ...witnesses].flatMap((host) => {
    const { server, facts } = host;
    const { version } = [...packages.values()][0] ?? {};
    if (facts.swarm?.LocalNodeState === 'locked') return [lockedObstacle(host)];
    if (!nodeOf(host, existing?.nodes))
      return [`${server.name} is in another swarm: run "${program} --host ${server.url} swarm leave" first`];
    if (facts.installed === version) return [];
    const isBehind = compareVersions(facts.installed, version ?? '') < 0;
    return [
      `${server.name} has Skein ${facts.installed}, but the package is ${version}: give --package with the cluster's version${isBehind ? `, or run "${program} cluster upgrade" first` : ''}`,
    ];
  });
  const actual = existing && wishOf(existing).dataPath;
  const differs = actual && dataPath && actual !== dataPath;
  return [
    ...members,
    ...(differs
      ? [
          `the swarm exists already, and uses ${actual}: leave out --data-path, and change it afterwards with "${program} swarm update --data-path ${dataPath}"`,
        ]
      : []),
  ];
}

export const lockedObstacle = ({ server }: Surveyed): string =>
  `${server.name} is locked: run "${program} --host ${server.url} swarm unlock"`;

/** @returns the host names of the later managers, as far as the versions of etcd are known now. */
function chooseManagers({ hosts, existing }: JoinRequest): { managers: string[]; candidates: Candidate[] } {
  const named = hosts.map((host) => candidateOf(host, existing?.nodes));
  const others = candidatesAmong(existing?.nodes ?? []).filter(
    ({ node }) => !hosts.some((host) => nodeOf(host, [node])),
  );
  const founder = existing ? undefined : founderAmong(named);
  const candidates = [...named, ...others].map((each) => (each === founder ? { ...each, isManager: true } : each));
  const managers = [...candidates.filter((each) => each.isManager), ...promotions(candidates)];
  return { managers: managers.map(({ name }) => name), candidates };
}

export function candidateOf(host: Surveyed, nodes?: readonly SwarmNode[]): Candidate {
  const node = nodeOf(host, nodes);
  return { name: host.facts.hostname, isManager: node !== undefined && isManager(node), etcd: host.facts.etcd };
}

const wishOf = ({ swarm }: Existing): Wish => ({
  dataPath: swarm.DataPath === 'wireguard' ? 'wireguard' : 'vxlan',
  dataPort: swarm.DataPathPort || defaultDataPort,
});

/** Probes between the newcomers, and between them and the managers. The doctor checks the other pairs later. */
async function checkNetwork(
  { out }: Context,
  { hosts, witnesses, existing, dataPath, link }: JoinRequest,
  newcomers: readonly Surveyed[],
): Promise<{ network: Network; busy: string[] }> {
  const wanted = dataPath ?? (hosts.every(hasWireguard) ? 'wireguard' : undefined);
  const wish = existing ? wishOf(existing) : { dataPath: wanted, dataPort: defaultDataPort };
  const managers = (existing?.nodes ?? [])
    .filter((node) => isManager(node) && !problemOf(node))
    .map((node) => ({ node, server: [...hosts, ...witnesses].find((host) => nodeOf(host, [node]))?.server }));
  const peers: Peer[] = managers.map(({ node, server }) => {
    const [, address = '', port] = /^\[?(.*?)\]?:(\d+)$/.exec(node.ManagerStatus?.Addr ?? '') ?? [];
    return { name: server?.name ?? nameOf(node), addresses: [address], managerPort: Number(port), canSend: !!server };
  });
  for (const host of newcomers) {
    const addresses = link === undefined ? await allAddresses(host, !existing) : chosenAddresses(host.facts, link);
    peers.push({ name: host.server.name, addresses, canSend: true });
  }
  const probers = [
    ...managers.flatMap(({ server }) => (server ? [{ name: server.name, server, listensOn: [] }] : [])),
    ...newcomers.map(({ server }) => ({ name: server.name, server, listensOn: portsOf(wish) })),
  ];
  out.write('Checking the ports between the hosts\n');
  const probes = probesBetween(peers, wish);
  const { arrived, busy } = await sendProbes(probers, probes);
  return {
    network: chooseNetwork(peers, wish, probes, arrived),
    busy: busy.map(({ host, port }) => `another program on ${host} uses port ${port}: "ss -tulpn" there shows it`),
  };
}
