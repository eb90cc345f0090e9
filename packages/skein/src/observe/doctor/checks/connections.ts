/** Connections that fail before a packet leaves, and those to addresses beyond the overlay networks. */
import type { ConnectionFacts, FailedConnections, WayOutFacts } from '../connection-facts.ts';
import type { HostFacts } from '../facts.ts';
import type { Finding } from '../types.ts';
import { renewCommand, shortName, type View } from '../view.ts';
import { althoughListening, closedPortOf } from './listening.ts';

/** Below this number, a share says little. */
export const leastFailures = 3;
export const failedShare = 0.05;
/** How long a finding lasts after the last failure: if a connection has succeeded since, and if none was tried. */
const lastsMs = { recovered: 10_000, untried: 45_000 } as const;
/** The default of net.ipv4.ip_local_port_range. */
const usualPorts = { first: 32_768, last: 60_999 } as const;
const mostFindings = 10;

type Explanation = { readonly cause: string; readonly remedy: string };

export const failuresOf = ({ refused, unreachable, unanswered, portless }: FailedConnections): number =>
  refused + unreachable + unanswered + portless;

export function isFailing(failed: FailedConnections): boolean {
  const { connected, quietMs, isRecovered, way } = failed;
  const failures = failuresOf(failed);
  const lasts = isRecovered || way?.probe === 'accepted' ? lastsMs.recovered : lastsMs.untried;
  return failures >= leastFailures && failures > (failures + connected) * failedShare && quietMs < lasts;
}

export const clientOf = ({ service, name }: Pick<FailedConnections, 'service' | 'name'>): string => service || name;

export function checkConnections(view: View): Finding[] {
  const findings = view.hosts.flatMap((host) => {
    const { failed = [], unrouted = [] } = host.connections ?? {};
    const isJudged = (client: Parameters<typeof clientOf>[0]): boolean => !view.skipsTraffic(clientOf(client));
    return [
      ...failed
        .filter((each) => isJudged(each) && !each.isDenied && isFailing(each))
        .map((each) => failing(host, each)),
      ...unrouted.filter(isJudged).map((each) => withoutRoute(host, each)),
    ];
  });
  // The tasks of a service usually have the same problem.
  const distinct = [...Map.groupBy(findings, ({ subject }) => subject).values()].flatMap((same) => same.slice(0, 1));
  return [...Map.groupBy(distinct, ({ severity }) => severity).values()].flatMap((same) => same.slice(0, mostFindings));
}

function failing(host: HostFacts, failed: FailedConnections): Finding {
  const { address, port, connected } = failed;
  const [client, target, failures] = [clientOf(failed), `${address}:${port}`, failuresOf(failed)];
  const affects = `${failures} of the last ${failures + connected} connections of ${shortName(failed)} on ${host.node.hostname}`;
  const common = { check: 'traffic', severity: 'fail', affects } as const;
  const shortage = portShortageOf(failed);
  if (shortage !== undefined)
    return { ...common, ...shortage, subject: `connections from ${client} fail: it has no local port left` };
  const neighbour = toNeighbour(host, failed);
  if (neighbour !== undefined) return { ...common, ...neighbour };
  const obstacle = failed.way && obstacleOf(host.node.hostname, failed.way, target);
  return {
    ...common,
    // Servers outside may be closed on purpose.
    severity: obstacle ? 'fail' : 'warn',
    subject: `connections from ${client} to ${target} fail`,
    ...(obstacle ?? beyondHost(host.node.hostname, failed)),
    flow: { client, server: 'outside' },
  };
}

/** @returns undefined unless most of the connections failed for lack of a local port. */
export function portShortageOf(failed: FailedConnections): Explanation | undefined {
  const { localPorts, portless, service, name, address, port } = failed;
  if (localPorts === undefined || portless * 2 < failuresOf(failed)) return undefined;
  const { first, last, open, waiting } = localPorts;
  const size = last - first + 1;
  const cause =
    `none of its ${size} local ports (${first} to ${last}) is free for ${address}:${port}; ` +
    `it has ${open} open sockets, and ${waiting} in TIME_WAIT`;
  const set = (setting: string): string =>
    service === ''
      ? `create ${name} again with --sysctl '${setting}'`
      : `docker service update --sysctl-add '${setting}' ${service}`;
  if (size <= usualPorts.last - usualPorts.first)
    return { cause, remedy: set(`net.ipv4.ip_local_port_range=${usualPorts.first} ${usualPorts.last}`) };
  if (waiting > open) return { cause, remedy: set('net.ipv4.tcp_tw_reuse=1') };
  return { cause, remedy: `make the program close its connections; until then: ${renewCommand(failed)}` };
}

function symptomOf({ refused, unreachable, unanswered }: FailedConnections): string {
  if (unanswered >= Math.max(refused, unreachable)) return 'they get no answer';
  return refused >= unreachable ? 'they are refused' : 'a router or firewall reports the address as unreachable';
}

/** @returns undefined unless the server is a container of the same host. */
function toNeighbour(host: HostFacts, failed: FailedConnections): (Explanation & { subject: string }) | undefined {
  const { name, address, port, refused } = failed;
  const server = host.containers.find(({ endpoints }) => endpoints.some((each) => each.address === address));
  const endpoint = server?.endpoints.find((each) => each.address === address);
  if (server === undefined || endpoint === undefined) return undefined;
  const subject = `connections from ${clientOf(failed)} to ${clientOf(server)} fail`;
  const on = `on ${host.node.hostname}`;
  const own = host.containers.find((each) => each.name === name)?.endpoints ?? [];
  if (!own.some(({ networkId }) => networkId === endpoint.networkId)) {
    const remedy =
      failed.service === ''
        ? `${on}: docker network connect ${endpoint.network} ${name}`
        : `docker service update --network-add ${endpoint.network} ${failed.service}`;
    return { subject, cause: `${address} is on the network ${endpoint.network}, and the client is not`, remedy };
  }
  const closed = refused > 0 ? closedPortOf([server], [port]) : undefined;
  const cause = closed ?? `${symptomOf(failed)}${althoughListening([server], [port])}`;
  return { subject, cause, remedy: `${on}: docker logs --tail 20 ${server.name}` };
}

/** @returns what stops the packets on the host. */
function obstacleOf(hostname: string, way: WayOutFacts, target: string): Explanation | undefined {
  const { bridge, isHost, hasRoute, forwards, rule } = way;
  if (!hasRoute)
    return {
      cause: `${hostname} has no route to ${target}`,
      remedy: `restore the route on ${hostname}, such as: ip route add default via GATEWAY`,
    };
  if (!forwards && !isHost)
    return {
      cause: `IP forwarding is off on ${hostname}`,
      remedy: `on ${hostname}: sysctl -w net.ipv4.ip_forward=1`,
    };
  if (rule === undefined) return undefined;
  return {
    cause: `a firewall rule of ${hostname} stops them: ${rule}; Skein did not create it`,
    remedy: `on ${hostname}, accept packets from ${bridge} to ${target} and their replies before this rule: nft -a list ruleset`,
  };
}

/** Compares the container's connections with the host's own probe. */
function beyondHost(hostname: string, failed: FailedConnections): Explanation {
  const { address, port, way, connected, refused } = failed;
  const symptom = symptomOf(failed);
  const remedy = `check the server at ${address}:${port}, and the firewalls on the way to it`;
  if (way?.probe === undefined) return { cause: symptom, remedy };
  if (way.probe !== 'accepted') {
    const own = way.probe === 'reset' ? `${hostname} itself is refused` : `${hostname} itself gets no answer`;
    return { cause: `${symptom}; ${own} there, so the containers' networks are not the cause`, remedy };
  }
  const reaches = `${symptom}, but ${hostname} itself reaches the server now`;
  if (connected > 0) return { cause: `some fail: ${reaches}`, remedy };
  if (!way.masquerades && !way.isHost && refused === 0)
    return {
      cause: `${reaches}; masquerading is off for the bridge ${way.bridge}`,
      remedy: `give ${address} a route back to the containers, or create their network again with --opt com.docker.network.bridge.enable_ip_masquerade=true`,
    };
  const ruledOut = way.isHost ? '' : '; its route, forwarding and masquerading are in order';
  return {
    cause: reaches + ruledOut,
    remedy: `on ${hostname}, look for rules about ${way.bridge}: nft -a list ruleset`,
  };
}

function withoutRoute({ node: { hostname } }: HostFacts, container: ConnectionFacts['unrouted'][number]): Finding {
  const { name, service, count, isInternal } = container;
  const common = {
    check: 'traffic',
    subject: `${clientOf(container)} has no route to the outside`,
    affects: `${count} connections and packets of ${shortName(container)} on ${hostname} since its start`,
  } as const;
  if (!isInternal) {
    const remedy = `${service === '' ? `on ${hostname}: ` : ''}${renewCommand(container)}`;
    return { ...common, severity: 'warn', cause: 'it has lost its default route', remedy };
  }
  const connect =
    service === ''
      ? `docker network connect NETWORK ${name}`
      : `docker service update --network-add NETWORK ${service}`;
  return {
    ...common,
    severity: 'note',
    cause: 'none of its networks leads there',
    remedy: `if it needs one: ${connect}`,
  };
}
