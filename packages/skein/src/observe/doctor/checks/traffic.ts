/** Connections that fail and packets that are lost, as the counters of all nodes see them. */
import { isIP } from 'node:net';
import { failedShare, lastsMs, leastFailures } from '../../causes/failing.ts';
import { smallMtu } from '../../causes/unsteady.ts';
import type { TrafficFacts } from '../../model/facts.ts';
import type { Finding, Possibility } from '../../model/findings.ts';
import { clientOf, containersOf, failedBetween } from '../failures.ts';
import { findingKind } from '../kind.ts';
import { isProblem } from '../verdict.ts';
import type { View } from '../view.ts';
import { type Counts, explainFlow, tcpPortsOf, vacantAddressOf } from './flow-causes.ts';
import { isDenied } from './policy.ts';
import { refusesWithoutTask, waitNote, waitOf } from './waits.ts';

/** Shares, and numbers below which a share says little. */
const limits = { failed: failedShare, failures: leastFailures, retransmitted: 0.02, retransmits: 30 } as const;
const percent = 100;

export function checkTraffic(view: View): Finding[] {
  const { traffic, uncounted = [] } = view.snapshot;
  const gaps = traffic === undefined ? [{ node: 'any node', reason: 'the facts were saved without it' }] : uncounted;
  const findings = (traffic ?? [])
    .filter(({ client, server }) => !view.skipsTraffic(client) && !view.skipsTraffic(server))
    // These went from the mesh to a task that ended before its name was read.
    .filter(({ client, server }) => client !== 'outside' || server !== 'outside')
    .filter((flow) => !isDenied(view, flow) && !isPast(view, flow))
    .flatMap(
      (flow) =>
        failing(view, withoutLineLoss(view, unexplained(view, flow))) ?? lossy(view, flow) ?? waiting(view, flow) ?? [],
    );
  // One finding for each pair is enough. The service comes before its tasks.
  const distinct = [...Map.groupBy(findings, ({ flow }) => `${flow?.client} ${flow?.server}`).values()].flatMap(
    (same) => same.find(({ severity }) => severity === 'fail') ?? same.find(isProblem) ?? same.slice(0, 1),
  );
  return [...distinct, ...gaps.map(({ node, reason }) => notCounted(node, reason))];
}

const notCounted = findingKind(
  {
    name: 'connections-not-counted',
    check: 'traffic',
    reports: 'a node does not count connections, so the verdict is unknown',
  },
  (node: string, seen: string) => ({
    severity: 'note',
    unchecked: ['traffic'],
    subject: `connections were not checked on ${node}`,
    seen,
    remedy: 'to leave the check out: skein doctor --skip traffic',
    about: { nodes: [node] },
  }),
);

/** The counters keep a minute. The failures of a removed client are over, and those of a removed server once nobody asks for it. */
function isPast(view: View, { client, server }: TrafficFacts): boolean {
  const { snapshot } = view;
  // A silent node may have a standalone container with that name.
  if (snapshot.cluster === undefined || snapshot.silent.length > 0) return false;
  const isGone = (name: string): boolean =>
    name !== 'outside' && isIP(name) === 0 && !view.service(name) && containersOf(snapshot, name).length === 0;
  if (isGone(client)) return true;
  return (
    isGone(server) && !failedBetween(snapshot, client, server).some(({ ends }) => ends.quietMs < lastsMs.recovered)
  );
}

const failuresOf = ({ refusals, unanswered, otherErrors = 0 }: Counts): number => refusals + unanswered + otherErrors;
const isFailing = (counts: Counts): boolean =>
  failuresOf(counts) >= limits.failures && failuresOf(counts) > counts.attempts * limits.failed;

/** @returns the flow without the failures that connections.ts judges, which knows their addresses and causes. */
function unexplained(view: View, flow: TrafficFacts): TrafficFacts {
  const own = view.hosts
    .flatMap(({ connections }) => connections?.failed ?? [])
    .filter((each) => clientOf(each) === flow.client);
  // A worker cannot tell errors from the refusals of new tasks on other nodes.
  const isUnsure = view.snapshot.cluster === undefined && !refusesWithoutTask(view, flow.server);
  const known = {
    ...((isUnsure || own.some(({ portless }) => portless > 0)) && { otherErrors: 0 }),
    ...(flow.server === 'outside' &&
      own.some(({ portless }) => portless === 0) && { refusals: 0, unanswered: 0, otherErrors: 0 }),
  };
  return { ...flow, ...known, ...(flow.recent && { recent: { ...flow.recent, ...known } }) };
}

/** A connection whose first packet is lost counts as unanswered, although it opens a second later. */
function withoutLineLoss(view: View, flow: TrafficFacts): TrafficFacts {
  if (flow.unanswered === 0) return flow;
  const { nodes = [] } = partsOf(view, flow).about;
  const judged = <T extends Counts>(counts: T): T =>
    view.isLineLoss(nodes, counts.unanswered, counts.attempts) ? { ...counts, unanswered: 0 } : counts;
  return { ...judged(flow), ...(flow.recent && { recent: judged(flow.recent) }) };
}

/** @returns the counts that show that connections fail now. Failures that have ended do not count. */
function evidenceOf(flow: TrafficFacts): Counts | undefined {
  const { recent = flow, accepts, task, client, refusals } = flow;
  if (isFailing(recent)) return recent;
  // A client that tries rarely has few failures in the last seconds, or none.
  if (isFailing(flow) && failuresOf(recent) > 0) return flow;
  if (accepts !== 0) return undefined;
  if (task === undefined && isFailing(flow) && failuresOf(flow) >= flow.attempts) return flow;
  // No socket of this cluster notices that a client outside gets no answer.
  const isIgnored = client === 'outside' && refusals === 0 && recent.attempts >= limits.failures;
  return isIgnored ? { ...recent, unanswered: recent.attempts } : undefined;
}

function failing(view: View, flow: TrafficFacts): Finding | undefined {
  const counts = evidenceOf(flow);
  if (counts === undefined) return undefined;
  const { client, server } = flow;
  // No socket of this cluster counts the waits of clients outside.
  const isSilent = client === 'outside' && failuresOf(counts) === counts.unanswered;
  const wait = isSilent ? waitOf(view, server, tcpPortsOf(flow)) : undefined;
  if (wait !== undefined) return { ...waitNote(client, server, wait), flow: { client, server } };
  return isStarting(view, flow, counts) ? refusesAtStart(flow) : connectionsFail(view, flow, counts);
}

function partsOf(
  { hosts, snapshot: { cluster } }: View,
  { client, server }: TrafficFacts,
): Required<Pick<Finding, 'about' | 'flow'>> {
  const services = [client, server].filter((name) => name !== 'outside');
  const answering = hosts.filter(({ containers }) => containers.some((each) => services.includes(clientOf(each))));
  // Only the manager knows the tasks of a silent node.
  const tasks = cluster?.tasks.filter(({ name }) => services.includes(name.replace(/\.[^.]*$/, ''))) ?? [];
  const listed = cluster?.nodes.filter(({ id }) => tasks.some(({ nodeId }) => nodeId === id)) ?? [];
  const nodes = new Set([...answering.map(({ node }) => node.hostname), ...listed.map(({ hostname }) => hostname)]);
  return { flow: { client, server }, about: { services, nodes: [...nodes] } };
}

const connectionsFail = findingKind(
  {
    name: 'connections-fail',
    check: 'traffic',
    reports:
      'at least 3 and over 5 % of the connections to a service or to one of its tasks failed in the last 10 to 20 s, or in the last minute if the failures go on',
  },
  (view: View, flow: TrafficFacts, counts: Counts) => {
    const { client, task } = flow;
    // The counters forget the former owner of an address after some minutes, and the subject must stay.
    const server = vacantAddressOf(view, flow) ?? flow.server;
    return {
      // Servers outside may be closed on purpose.
      severity: server === 'outside' ? 'warn' : 'fail',
      subject: `connections from ${client} to ${server} fail`,
      affects: `${failuresOf(counts)} of the last ${counts.attempts} connections${task ? ` to ${task}` : ''}`,
      ...explainFlow(view, flow, counts),
      ...partsOf(view, flow),
    };
  },
);

const refusesAtStart = findingKind(
  {
    name: 'refuses-at-start',
    check: 'traffic',
    reports: 'a service with a task younger than 30 s refuses up to half of its connections. That is a note',
  },
  ({ client, server }: TrafficFacts) => ({
    severity: 'note',
    subject: `${server} refuses connections while its new tasks start`,
    remedy: `if it goes on: docker service logs --tail 20 ${server}`,
    flow: { client, server },
    about: { services: [server] },
  }),
);

/** A client may wait with a single connection, which counts only once. */
function waiting(view: View, flow: TrafficFacts): Finding | undefined {
  const { client, server, recent } = flow;
  const cause = recent?.waits === undefined ? undefined : waitOf(view, server, tcpPortsOf(flow));
  return cause === undefined ? undefined : { ...waitNote(client, server, cause), flow: { client, server } };
}

/** New tasks refuse connections until their programs listen. That is an outage only if most clients of the service notice. */
function isStarting(view: View, { server, task }: TrafficFacts, counts: Counts): boolean {
  if (!view.service(server)?.replicas?.hasNewTasks || isFailing({ ...counts, refusals: 0, otherErrors: 0 }))
    return false;
  return task !== undefined || failuresOf(counts) <= counts.attempts / 2;
}

function lossy(view: View, flow: TrafficFacts): Finding | undefined {
  const { client, addresses = [], retransmits, retransmitShare, recent = flow } = flow;
  if (retransmits < limits.retransmits || retransmitShare <= limits.retransmitted || recent.retransmits === 0)
    return undefined;
  if (view.isLineLoss(partsOf(view, flow).about.nodes ?? [], retransmits, retransmits / retransmitShare))
    return undefined;
  // Connections that hang have a finding of their own, with an experiment.
  const stalled = view.hosts.flatMap(({ connections }) => connections?.stalled ?? []);
  return stalled.some((each) => clientOf(each) === client && addresses.includes(each.address))
    ? undefined
    : packetsLost(view, flow);
}

const packetsLost = findingKind(
  {
    name: 'packets-lost',
    check: 'traffic',
    reports: 'at least 30 and over 2 % of the packets between two services were sent again',
  },
  (view: View, flow: TrafficFacts) => {
    const { client, server, retransmitShare, addresses = [], attempts, unanswered } = flow;
    const parts = partsOf(view, flow);
    const [[address], [host = 'its host'] = []] = [addresses, parts.about.nodes];
    const own = client === 'outside' ? server : client;
    const link: Possibility = {
      cause: 'a link on the way is faulty or overloaded, or limits the rate',
      test:
        server === 'outside' && address
          ? `on ${host}: ping -c 100 -i 0.2 ${address}`
          : `one host has most of the losses: skein flows --tasks --failed --filter service=${own}`,
    };
    const busy: Possibility = {
      cause: 'a host is too busy to take the packets',
      test: `on ${host}, the drops grow: ip -s link; nstat -az TcpExtTCPRcvQDrop`,
    };
    // Random loss would also hit the small packets that open connections.
    const opensAtOnce =
      server === 'outside' && address !== undefined && attempts >= limits.failures && unanswered === 0;
    return {
      severity: 'warn',
      subject: `packets between ${client} and ${server} are lost`,
      affects: `${Math.round(retransmitShare * percent)} % of the last packets were sent again`,
      ...(opensAtOnce && { seen: `connections to ${addresses.join(', ')} open at once, and then lose data` }),
      possible: opensAtOnce ? [smallMtu(host, address, "the container's networks"), link] : [link, busy],
      ...parts,
    };
  },
);
