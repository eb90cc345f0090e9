/** Connections that fail and packets that are lost, as the counters of all nodes see them. */
import { isIP } from 'node:net';
import type { TrafficFacts } from '../facts.ts';
import type { Finding } from '../types.ts';
import { isProblem } from '../verdict.ts';
import { renewCommand, shortName, type View } from '../view.ts';
import { clientOf, failedShare, leastFailures } from './connections.ts';
import { althoughListening, closedPortOf } from './listening.ts';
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
    .filter((flow) => !isDenied(view, flow))
    .flatMap((flow) => failing(view, unexplained(view, flow)) ?? lossy(flow) ?? waiting(view, flow) ?? []);
  // One finding for each pair is enough. The service comes before its tasks.
  const distinct = [...Map.groupBy(findings, ({ flow }) => `${flow?.client} ${flow?.server}`).values()].flatMap(
    (same) => same.find(({ severity }) => severity === 'fail') ?? same.find(isProblem) ?? same.slice(0, 1),
  );
  return [
    ...distinct,
    ...gaps.map(({ node, reason }): Finding => {
      const remedy = 'to leave the check out: skein doctor --skip traffic';
      const subject = `connections were not checked on ${node}`;
      return { check: 'traffic', severity: 'note', unchecked: ['traffic'], subject, cause: reason, remedy };
    }),
  ];
}

type Counts = Pick<TrafficFacts, 'attempts' | 'refusals' | 'unanswered' | 'otherErrors'>;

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
  const { client, server, task } = flow;
  const common = { check: 'traffic', flow: { client, server }, remedy: remedyOf(flow) } as const;
  // No socket of this cluster counts the waits of clients outside.
  const isSilent = client === 'outside' && failuresOf(counts) === counts.unanswered;
  const wait = isSilent ? waitOf(view, server, tcpPortsOf(flow)) : undefined;
  if (wait !== undefined) return { ...waitNote(client, server, wait), flow: common.flow };
  if (isStarting(view, flow, counts))
    return { ...common, severity: 'note', subject: `${server} refuses connections while its new tasks start` };
  return {
    ...common,
    // Servers outside may be closed on purpose.
    severity: server === 'outside' ? 'warn' : 'fail',
    subject: `connections from ${client} to ${server} fail`,
    affects: `${failuresOf(counts)} of the last ${counts.attempts} connections${task ? ` to ${task}` : ''}`,
    ...explain(view, flow, counts),
  };
}

const tcpPortsOf = ({ ports }: TrafficFacts): number[] =>
  ports.filter((port) => port.endsWith('/tcp')).map((port) => Number.parseInt(port, 10));

/** A client may wait with a single connection, which counts only once. */
function waiting(view: View, flow: TrafficFacts): Finding | undefined {
  const { client, server, recent } = flow;
  const cause = recent?.waits === undefined ? undefined : waitOf(view, server, tcpPortsOf(flow));
  return cause === undefined ? undefined : { ...waitNote(client, server, cause), flow: { client, server } };
}

function explain(view: View, flow: TrafficFacts, counts: Counts): Pick<Finding, 'cause'> & { remedy?: string } {
  const { server, task } = flow;
  const { refusals, unanswered, otherErrors = 0 } = counts;
  const vacant = [server, ...(server === 'outside' ? [] : (flow.addresses ?? []))].find((each) => isVacant(view, each));
  if (vacant !== undefined && view.service(server)?.replicas?.running !== 0) {
    const { client } = flow;
    return {
      cause: `no service or container has the address ${vacant}: ${client} may have looked up a name only once, and still use its old address`,
      remedy: renewCommand({ service: view.service(client) ? client : '', name: client }),
    };
  }
  const servers = view.hosts
    .flatMap(({ containers }) => containers)
    .filter(
      (each) => each.takesTraffic && clientOf(each) === server && (task === undefined || shortName(each) === task),
    );
  const ports = tcpPortsOf(flow);
  const ruledOut = althoughListening(servers, ports);
  if (unanswered >= refusals + otherErrors) return { cause: `they get no answer within a second${ruledOut}` };
  if (servers.length === 0 && (view.service(server)?.replicas?.running === 0 || refusesWithoutTask(view, server)))
    return { cause: `no task of ${server} runs`, remedy: `docker service ps --no-trunc ${server}` };
  const closed = closedPortOf(servers, ports);
  return {
    cause:
      closed === undefined
        ? `they are ${refusals >= otherErrors ? 'refused' : 'refused or rejected'}${ruledOut}`
        : `they are refused: ${closed}`,
  };
}

/** Only a manager knows all addresses. A flow has one as its name if no node knows its owner. */
function isVacant({ snapshot: { cluster } }: View, server: string): boolean {
  if (cluster === undefined || isIP(server) === 0) return false;
  const used = [
    ...cluster.services.flatMap(({ virtualIps = [] }) => virtualIps),
    ...cluster.tasks.flatMap(({ endpoints }) => endpoints),
  ];
  return !used.some(({ address }) => address === server);
}

/** New tasks refuse connections until their programs listen. That is an outage only if most clients of the service notice. */
function isStarting(view: View, { server, task }: TrafficFacts, counts: Counts): boolean {
  if (!view.service(server)?.replicas?.hasNewTasks || isFailing({ ...counts, refusals: 0, otherErrors: 0 }))
    return false;
  return task !== undefined || failuresOf(counts) <= counts.attempts / 2;
}

function lossy(flow: TrafficFacts): Finding | undefined {
  const { client, server, retransmits, retransmitShare, recent = flow } = flow;
  if (retransmits < limits.retransmits || retransmitShare <= limits.retransmitted || recent.retransmits === 0)
    return undefined;
  return {
    check: 'traffic',
    severity: 'warn',
    subject: `packets between ${client} and ${server} are lost`,
    affects: `${Math.round(retransmitShare * percent)} % of the last packets were sent again`,
    remedy: remedyOf(flow),
    ...largePacketsOf(flow),
    flow: { client, server },
  };
}

/** Random loss would also hit the small packets that open connections. */
function largePacketsOf({ server, addresses = [], attempts, unanswered }: TrafficFacts): Partial<Finding> {
  const [address] = addresses;
  if (server !== 'outside' || address === undefined || attempts < limits.failures || unanswered > 0) return {};
  return {
    cause: `connections to ${addresses.join(', ')} open at once, and then lose data: the way probably drops large packets, because its MTU is smaller and no ICMP says so`,
    remedy: `allow ICMP "fragmentation needed" on the way, or lower the MTU of the host's link. To confirm it: ping -c 3 -M do -s 1472 ${address}`,
  };
}

/** The way from outside starts at a published port, which the counters do not know. */
const remedyOf = ({ client, server, ports: [port] }: TrafficFacts): string =>
  client === 'outside' || server === 'outside'
    ? `skein flows --tasks --failed --filter service=${client === 'outside' ? server : client}`
    : `skein trace ${client} ${server}${port?.endsWith('/tcp') ? `:${port.replace('/tcp', '')}` : ''}`;
