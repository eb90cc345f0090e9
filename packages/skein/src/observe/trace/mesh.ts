/** Traces from clients outside of the cluster, through the routing mesh: another node plays the client of each node. */
import { hasCode, Prefix, RouteSocket } from '@skein/netlink';
import { SkeinError } from '../../base/index.ts';
import { portKey, type Vacancy } from '../../net/balancer/index.ts';
import type { Cause, Side, TracedTask } from '../model/trace.ts';
import { askOtherEnd, repeat, type Suspicion, untilConclusive, watchMs } from './diagnose.ts';
import { type Destination, destinationsOn, peersOn, shortName } from './directory.ts';
import type { TracedHost, TracedNode } from './host.ts';
import { type ProbeOrigin, Prober, type Question } from './prober.ts';
import { hasNoTask, vacancyCause } from './vacancy.ts';
import { explain } from './verdict.ts';
import { here, waitsForPort } from './wording.ts';

/** Two connections for each task, so that the round robin of the mesh reaches all. */
const connectionsPerTask = 2;
const [fewestConnections, mostConnections] = [4, 64];
/** A connection crosses two lines, to the node and on to the task. Each may be long, and may lose a packet. */
const replyWaitsMs = [250, 250, 1_300];
/** A watch repeats them up to 15 times, and a prober has 512 marks. */
const mostWatchedConnections = 32;
const maximumDiagnoses = 4;

/** The tasks behind a published port, as this host knows them. */
interface Publication {
  readonly networkId: string;
  readonly port: number;
  /** Those that get connections, and the new ones that do not listen yet. */
  readonly tasks: readonly Destination[];
  readonly warming: readonly Destination[];
  /** Defined if the port belongs to a service, but leads to no task. */
  readonly vacancy: Vacancy | undefined;
}

export function publicationOf(host: TracedHost, port: number): Publication {
  const network = host.overlay.networks().find((each) => each.network.ingress)?.network;
  if (network === undefined) throw new SkeinError('FailedPrecondition', 'this node has no routing mesh');
  const isMeant = (task: Destination): boolean => task.publishedPorts.some(({ published }) => published === port);
  const all = destinationsOn(host.records, network.id).filter(isMeant);
  const [tasks, warming] = [all.filter(({ warmsUp }) => !warmsUp), all.filter(({ warmsUp }) => warmsUp)];
  const vacancy = host.waits?.().vacancies.find((each) => each.key === portKey('tcp', port) && hasNoTask(each));
  return { networkId: network.id, port, tasks, warming, vacancy };
}

/** The trace connects to each node's own address, and would call a closed port a fault. @throws SkeinError FailedPrecondition */
export function requirePublic(host: TracedHost, port: number): void {
  const tasks = destinationsOn(host.records, publicationOf(host, port).networkId);
  const service = tasks.find(({ scopedPorts }) => scopedPorts?.includes(port))?.service;
  if (service === undefined) return;
  throw new SkeinError(
    'FailedPrecondition',
    `port ${port} is open on some addresses or nodes only, so it cannot be traced from outside: see the labels skein.publish in "docker service inspect ${service}"`,
  );
}

export interface Entrance {
  readonly node: TracedNode;
  readonly port: number;
  /** Whether to find out why connections fail. */
  readonly explains: boolean;
}

/** Connects from this host to the published port of a node, as a client outside of the cluster would. */
export async function traceEntrance(
  host: TracedHost,
  { node, port, explains }: Entrance,
  signal: AbortSignal,
): Promise<TracedTask> {
  const publication = publicationOf(host, port);
  const origin = originFor(host, node.address);
  using prober = new Prober(origin);
  const wanted = connectionsPerTask * publication.tasks.length;
  const count = Math.min(Math.max(wanted, fewestConnections), mostConnections);
  const questions = Array.from({ length: count }, (): Question => ({ kind: 'syn', address: node.address, port }));
  const answers = await prober.retransmit(questions, replyWaitsMs);
  const accepted = answers.filter(({ kind }) => kind === 'accepted');
  const traced = {
    name: `${node.hostname}:${port}`,
    node: node.hostname,
    address: node.address,
    path: 'outside',
    replyUs: accepted[0]?.microseconds ?? null,
    fullSizeUs: null,
  } as const;
  if (accepted.length === count) return { ...traced, state: 'ok', problem: '' };
  const refused = answers.filter(({ kind }) => kind === 'reset').length;
  // All nodes begin and end a wait at about the same time, so this host's own tells.
  const { vacancy, warming } = [publicationOf(host, port), publication].find((each) => each.vacancy) ?? publication;
  const vacant = vacancy && vacancyCause(node.hostname, 'mesh', vacancy, warming, 'tcp');
  if (vacant?.waitsMs !== undefined && refused === 0)
    return { ...traced, state: 'failed', problem: 'waits for a task', cause: vacant };
  const problem =
    refused > 0
      ? `${refused} of ${count} connections refused`
      : `${count - accepted.length} of ${count} connections get no reply`;
  if (!explains) return { ...traced, state: 'failed', problem };
  if (vacancy?.refuses) return { ...traced, state: 'failed', problem, cause: vacant };
  const attempt = { origin, questions: questions.slice(0, mostWatchedConnections), isRefused: refused > 0 };
  const cause = await untilConclusive(host.hostname, () => causeOf(host, node, publication, attempt, signal));
  return { ...traced, state: 'failed', problem: cause.waitsMs === undefined ? problem : waitsForPort, cause };
}

interface Attempt {
  readonly origin: ProbeOrigin;
  readonly questions: readonly Question[];
  readonly isRefused: boolean;
}

async function causeOf(
  host: TracedHost,
  node: TracedNode,
  { networkId, port, tasks }: Publication,
  { origin, questions, isRefused }: Attempt,
  signal: AbortSignal,
): Promise<Suspicion> {
  if (tasks.length === 0) {
    const hops = [here(node.hostname, 'mesh', `no running task publishes port ${port} in the routing mesh`)];
    return {
      cause: {
        hops,
        fix: 'docker service ls shows the ports of the mesh. A port of mode host is open only on the nodes that run a task',
      },
      isDoubtful: false,
    };
  }
  const entrance = entranceOf(host, networkId, node);
  // A prober has too few marks for more than one watch.
  using prober = new Prober(origin);
  const watch = async (task: Destination) => {
    const address = task.addresses.ipv4;
    const target = task.publishedPorts.find(({ published }) => published === port)?.target ?? port;
    const seesClient = task.masqueradedSubnets?.every((subnet) => !Prefix.parse(subnet).contains(origin.address));
    const client = seesClient ? origin.address : entrance;
    const common = {
      networkId,
      target: address,
      client,
      port: target,
      protocol: 'tcp',
      marks: prober.marks.base,
      milliseconds: watchMs,
    };
    const owner = host.nodeOf(task.owner);
    const [near, far] = await Promise.all([
      askOtherEnd(host, node.nodeId, { ...common, own: entrance, other: address }, signal),
      askOtherEnd(host, owner.nodeId, { ...common, own: address, other: entrance }, signal),
    ]);
    return { task, owner, client, port: target, near, far };
  };
  const watchAll = () => Promise.all(tasks.slice(0, maximumDiagnoses).map(watch));
  const { answer: sides, hasPaused } = await repeat(prober, questions, watchAll, signal);
  const causes = sides.flatMap(({ task, owner, client, port: target, near, far }): Cause[] => {
    if (near.far === null) return [notAsked(node, near.farProblem)];
    const evidence = {
      protocol: 'tcp',
      port: target,
      source: { name: 'the entrance', address: entrance },
      target: { name: shortName(task.name), address: task.addresses.ipv4, node: owner.hostname },
      client,
      problem: isRefused ? 'refused' : 'no reply',
      largest: 0,
      near: near.far,
      ...far,
    } as const;
    return near.far.seen.length > 0 ? [explain(evidence)] : [];
  });
  const failing = causes.find(({ hops }) => hops.some(({ state }) => state === 'here'));
  const cause =
    failing ??
    causes.find(({ hops }) => hops.every(({ state }) => state === 'not asked')) ??
    beforeEntrance(node, sides[0]?.near.far ?? null, origin.address, port);
  const isUnseen = sides.some(({ near, far }) => near.isSilent || far.isSilent);
  return { cause, isDoubtful: isUnseen && hasPaused };
}

/** The packets reached no task. */
function beforeEntrance(node: TracedNode, side: Side | null, client: string, port: number): Cause {
  const drop = side?.drops.find(({ where, rule }) => where === 'host' && rule !== '');
  if (drop !== undefined) {
    return {
      hops: [here(node.hostname, 'firewall', 'dropped before the routing mesh by', [drop.rule, drop.text])],
      fix: 'accept the published port and its replies (ct state established,related) before this rule; Skein did not create it',
    };
  }
  return {
    hops: [here(node.hostname, 'mesh', `packets from ${client} do not arrive at the entrance of the mesh`)],
    possible: [
      {
        cause: 'a firewall between the hosts drops them',
        test: `on ${node.hostname}, during a trace: "tcpdump -ni any src ${client} and tcp port ${port}" shows nothing`,
        remedy: `open TCP ${port} in that firewall`,
      },
      {
        cause: `${node.hostname} drops them: another program has the port, or has changed Skein's rules or links`,
        test: 'skein doctor --only ports,rows',
      },
    ],
    fix: 'skein doctor --only ports,rows',
  };
}

const notAsked = ({ hostname }: TracedNode, reason: string): Cause => ({
  hops: [{ node: hostname, place: 'mesh', text: reason, state: 'not asked' }],
});

/** @returns the address of a node's entrance on the ingress network. It has a peer record, but no name. */
function entranceOf(host: TracedHost, networkId: string, node: TracedNode): string {
  const tasks = new Set(destinationsOn(host.records, networkId).map(({ addresses }) => addresses.ipv4));
  const isEntrance = ({
    owner,
    addresses: [address = ''],
  }: {
    owner: string;
    addresses: readonly string[];
  }): boolean => {
    const { nodeId, address: outer } = host.nodeOf(owner);
    return !tasks.has(address) && (node.nodeId === undefined ? outer === node.address : nodeId === node.nodeId);
  };
  return peersOn(host.records, networkId).find(isEntrance)?.addresses[0] ?? '';
}

/** @returns this host's own end of the way to an address. */
function originFor(
  host: TracedHost,
  address: string,
): { networkNamespace: string; interfaceName: string; address: string } {
  using routes = RouteSocket.open(host.host);
  try {
    const { index, preferredSource = '' } = routes.routes.get(address);
    const interfaceName = routes.links.list().find((link) => link.index === index)?.name ?? '';
    return { networkNamespace: `/proc/self/fd/${host.host.fd}`, interfaceName, address: preferredSource };
  } catch (error) {
    if (!hasCode(error, 'ENETUNREACH', 'EHOSTUNREACH')) throw error;
    throw new SkeinError('Unavailable', `${host.hostname} has no route to ${address}`, { cause: error });
  }
}
