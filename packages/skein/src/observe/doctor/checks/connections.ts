/** Connections that fail before a packet leaves, and those to addresses beyond the overlay networks. */

import { failuresOf, isFailing, lastsMs } from '../../causes/failing.ts';
import { portShortageOf } from '../../causes/local-ports.ts';
import { renewCommand } from '../../causes/remedies.ts';
import { justEnded, unsteadyCauses } from '../../causes/unsteady.ts';
import type { ConnectionFacts, FailedConnections } from '../../model/connection-facts.ts';
import type { ContainerFacts, HostFacts } from '../../model/facts.ts';
import type { Explanation, Finding, Possibility } from '../../model/findings.ts';
import { experimentOn, explanationOf } from '../experiments.ts';
import { clientOf, commonNetworks, ownerOf, partsOf, serverFor } from '../failures.ts';
import { findingKind } from '../kind.ts';
import { shortName, type View } from '../view.ts';
import { althoughListening, closedPort } from './listening.ts';
import { checkLoopback } from './loopback.ts';
import { checkStalled } from './stalled.ts';

const mostFindings = 10;

export function checkConnections(view: View): Finding[] {
  const findings = view.hosts.flatMap((host) => {
    const { failed = [], unrouted = [] } = host.connections ?? {};
    const isJudged = (client: Parameters<typeof clientOf>[0]): boolean => !view.skipsTraffic(clientOf(client));
    return [
      ...failed
        .filter((each) => isJudged(each) && !each.isDenied && !isOver(view, each))
        .filter((each) => isFailing(withoutLineLoss(view, host, each)))
        .map((each) => failing(view, host, each)),
      ...unrouted.filter(isJudged).map((each) => withoutRoute(host, each)),
      ...checkLoopback(view, host),
      ...checkStalled(view, host),
    ];
  });
  // The tasks of a service usually have the same problem.
  const distinct = [...Map.groupBy(findings, ({ subject }) => subject).values()].flatMap(
    (same) => same.find(({ tested }) => tested?.length) ?? same.slice(0, 1),
  );
  return [...Map.groupBy(distinct, ({ severity }) => severity).values()].flatMap((same) => same.slice(0, mostFindings));
}

/** A connection whose first packet is lost counts as unanswered, although it opens a second later. */
function withoutLineLoss(view: View, { node }: HostFacts, failed: FailedConnections): FailedConnections {
  const isExplained = view.isLineLoss([node.hostname], failed.unanswered, failuresOf(failed) + failed.connected);
  return isExplained ? { ...failed, unanswered: 0 } : failed;
}

/** The client has not tried again, but the experiment has. */
const isOver = (view: View, failed: FailedConnections): boolean =>
  failed.quietMs >= lastsMs.recovered && experimentOn(view.snapshot, failed)?.problem === '';

function failing(view: View, host: HostFacts, failed: FailedConnections): Finding {
  const shortage = portShortageOf(failed);
  if (shortage !== undefined) return withoutLocalPort(host, failed, shortage);
  const neighbour = host.containers.find(({ endpoints }) =>
    endpoints.some(({ address }) => address === failed.address),
  );
  const owner = ownerOf(view.snapshot, failed.address);
  const network = owner && view.snapshot.cluster?.networks.find(({ id }) => id === owner.networkId)?.name;
  if (owner && network) return onOtherNetwork(view, host, failed, owner.name, network);
  if (neighbour === undefined) return toOutside(view, host, failed);
  const endpoint = neighbour.endpoints.find(({ address }) => address === failed.address);
  const own = host.containers.find(({ name }) => name === failed.name)?.endpoints ?? [];
  return endpoint && !own.some(({ networkId }) => networkId === endpoint.networkId)
    ? onOtherNetwork(view, host, failed, clientOf(neighbour), endpoint.network)
    : toNeighbour(view, host, failed, neighbour);
}

const shareOf = ({ node }: HostFacts, failed: FailedConnections): string =>
  `${failuresOf(failed)} of the last ${failuresOf(failed) + failed.connected} connections of ${shortName(failed)} on ${node.hostname}`;

function symptomOf({ refused, unreachable, unanswered }: FailedConnections): string {
  if (unanswered >= Math.max(refused, unreachable)) return 'they get no answer';
  return refused >= unreachable ? 'they are refused' : 'the address is reported as unreachable';
}

const withoutLocalPort = findingKind(
  { name: 'no-local-port', check: 'traffic', reports: 'a container has no free local port for its connections' },
  (host: HostFacts, failed: FailedConnections, shortage: Explanation) => ({
    severity: 'fail',
    subject: `connections from ${clientOf(failed)} fail: it has no local port left`,
    affects: shareOf(host, failed),
    ...shortage,
    ...partsOf(host, failed),
  }),
);

const onOtherNetwork = findingKind(
  {
    name: 'address-on-other-network',
    check: 'traffic',
    reports: "a container connects to another one's address on a network that it is not on",
  },
  (view: View, host: HostFacts, failed: FailedConnections, server: string, network: string) => {
    const { name, service, address } = failed;
    const connect =
      service === ''
        ? `on ${host.node.hostname}: docker network connect ${network} ${name}`
        : `docker service update --network-add ${network} ${service}`;
    const common = commonNetworks(view.snapshot, clientOf(failed), server).length > 0;
    const choose = `let ${clientOf(failed)} use the name of ${server}, or its address on a network that they share. For Traefik, the label traefik.swarm.network chooses it`;
    return {
      severity: 'fail',
      subject: `connections from ${clientOf(failed)} to ${server} fail`,
      affects: shareOf(host, failed),
      because: `${address} is the address of ${server} on the network ${network}, and the client is not on that network`,
      remedy: common ? choose : connect,
      ...partsOf(host, failed, server),
    };
  },
);

const toNeighbour = findingKind(
  {
    name: 'bridge-connections-fail',
    check: 'traffic',
    reports: 'at least 3 and over 5 % of the connections from a container to one port of another on its bridge fail',
  },
  (view: View, host: HostFacts, failed: FailedConnections, server: ContainerFacts) => {
    const { port, refused } = failed;
    const on = `on ${host.node.hostname}`;
    const closed =
      refused > 0 ? closedPort([server], [port], { isInside: true, addresses: [failed.address] }) : undefined;
    const possible: Possibility[] = [
      {
        cause: `the program of ${server.name} restarts, or accepts no connections`,
        test: `${on}: docker logs --tail 20 ${server.name}`,
      },
      {
        cause: 'the network forbids connections between its containers',
        test: `${on}, enable_icc is false: docker network inspect ${server.endpoints.find(({ address }) => address === failed.address)?.network}`,
      },
      {
        cause: 'a firewall rule for forwarded packets drops those of the bridge, too',
        test: `${on}: sysctl net.bridge.bridge-nf-call-iptables; nft list ruleset`,
      },
    ];
    const symptom = `${symptomOf(failed)}${althoughListening([server], [port])}`;
    const experiment = experimentOn(view.snapshot, failed);
    // The guesses of a trace are about servers outside.
    const tried = explanationOf(symptom, experiment?.cause?.because ? experiment : undefined, possible);
    return {
      severity: 'fail',
      subject: `connections from ${clientOf(failed)} to ${clientOf(server)} fail`,
      affects: shareOf(host, failed),
      ...(closed ?? tried),
      ...partsOf(host, failed, clientOf(server)),
    };
  },
);

const toOutside = findingKind(
  {
    name: 'outside-connections-fail',
    check: 'traffic',
    reports: 'at least 3 and over 5 % of the connections from a container to one address and port outside fail',
  },
  (view: View, host: HostFacts, failed: FailedConnections) => {
    const { address, port } = failed;
    const client = clientOf(failed);
    const experiment = experimentOn(view.snapshot, failed);
    const untested: Possibility[] = [
      {
        cause: 'the server or the way to it is at fault',
        test: `on ${host.node.hostname}, this fails, too: nc -vz ${address} ${port}`,
      },
      {
        cause: `${host.node.hostname} stops the packets of containers`,
        test: `skein trace ${shortName(failed)} ${address}:${port}`,
      },
    ];
    const otherwise =
      experiment?.problem === '' ? [justEnded, ...unsteadyCauses(host.node.hostname, address, port)] : untested;
    const explanation = withMisledName(view, failed, explanationOf(symptomOf(failed), experiment, otherwise));
    return {
      // Servers outside may be closed on purpose.
      severity: explanation.because === undefined ? 'warn' : 'fail',
      subject: `connections from ${client} to ${address}:${port} fail`,
      affects: shareOf(host, failed),
      ...explanation,
      ...partsOf(host, failed),
      flow: { client, server: 'outside' },
    };
  },
);

/** Adds a possible cause if a neighbour of the client has the port that it looks for outside. */
function withMisledName({ snapshot }: View, failed: FailedConnections, explanation: Explanation): Explanation {
  const { address, port, name } = failed;
  const server = serverFor(snapshot, clientOf(failed), port);
  if (server === undefined || explanation.possible === undefined) return explanation;
  const misled = {
    cause: `${server} is meant, which listens on port ${port}, but a search domain with the option ndots, an extra host or a public name leads to ${address}`,
    test: `on its host, this shows ${address}: docker exec ${name} getent hosts ${server}`,
    remedy: `connect to ${server} by this name, and remove the option ndots or the entry`,
  };
  // Half of all services have a web port.
  const possible = [80, 443].includes(port) ? [...explanation.possible, misled] : [misled, ...explanation.possible];
  return { ...explanation, possible };
}

const withoutRoute = findingKind(
  {
    name: 'no-default-route',
    check: 'traffic',
    reports:
      'a container without a default route tries to reach the outside. With only internal networks, that is a note',
    isAdvice: true,
  },
  ({ node: { hostname } }: HostFacts, container: ConnectionFacts['unrouted'][number]) => {
    const { name, service, count, isInternal } = container;
    const common = {
      subject: `${clientOf(container)} has no route to the outside`,
      affects: `${count} connections and packets of ${shortName(container)} on ${hostname} since its start`,
      about: { services: [clientOf(container)], nodes: [hostname] },
    };
    if (!isInternal) {
      const remedy = `${service === '' ? `on ${hostname}: ` : ''}${renewCommand(container)}`;
      return { ...common, severity: 'warn', because: 'it has lost its default route', remedy };
    }
    const connect =
      service === ''
        ? `docker network connect NETWORK ${name}`
        : `docker service update --network-add NETWORK ${service}`;
    return {
      ...common,
      severity: 'note',
      because: 'all its networks are internal',
      remedy: `if it needs one: ${connect}`,
    };
  },
);
