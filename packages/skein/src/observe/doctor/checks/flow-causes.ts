/** Explains why the connections of a flow fail: by the server's tasks and sockets if they show it, and else by an experiment. */
import { isIP } from 'node:net';
import { renewCommand } from '../../causes/remedies.ts';
import { justEnded } from '../../causes/unsteady.ts';
import type { FailedConnections } from '../../model/connection-facts.ts';
import type { TrafficFacts } from '../../model/facts.ts';
import type { Explanation, Possibility } from '../../model/findings.ts';
import { experimentOn, explanationOf } from '../experiments.ts';
import { commonNetworks, containersOf, failedBetween, isIngress, type Located, ownerOf, partsOf } from '../failures.ts';
import type { Texts } from '../kind.ts';
import { shortName, type View } from '../view.ts';
import { type Approach, althoughListening, closedPort } from './listening.ts';
import { refusesWithoutTask } from './waits.ts';

export type Counts = Pick<TrafficFacts, 'attempts' | 'refusals' | 'unanswered' | 'otherErrors'>;
type Failed = Located<FailedConnections>;

export const tcpPortsOf = ({ ports }: TrafficFacts): number[] =>
  ports.filter((port) => port.endsWith('/tcp')).map((port) => Number.parseInt(port, 10));

/** @returns the address that the flow's client uses, if nobody has it. Only a manager knows all addresses. */
export function vacantAddressOf(view: View, flow: TrafficFacts): string | undefined {
  const { client, server, addresses = [] } = flow;
  if (view.snapshot.cluster === undefined || view.service(server)?.replicas?.running === 0) return undefined;
  // A task that has ended within the minute says nothing about later failures.
  const [latest] = failedBetween(view.snapshot, client, server);
  const candidates = latest ? [latest.ends.address] : server === 'outside' ? [] : [server, ...addresses];
  return candidates.find((each) => isIP(each) !== 0 && ownerOf(view.snapshot, each) === undefined);
}

export function explainFlow(view: View, flow: TrafficFacts, counts: Counts): Explanation & Pick<Texts, 'connection'> {
  const { client, server, task } = flow;
  const failed = failedBetween(view.snapshot, client, server);
  const vacant = vacantAddressOf(view, flow);
  if (vacant !== undefined)
    return toVacant(
      view,
      flow,
      vacant,
      failed.find(({ ends }) => ends.address === vacant),
    );
  const { refusals, unanswered, otherErrors = 0 } = counts;
  const servers = containersOf(view.snapshot, server).filter(
    (each) => each.takesTraffic && (task === undefined || shortName(each) === task),
  );
  const isSilent = unanswered >= refusals + otherErrors;
  const hasNoTask = view.service(server)?.replicas?.running === 0 || refusesWithoutTask(view, server);
  if (isUnhealthy(view, server)) return notHealthy(view, flow);
  if (!isSilent && servers.length === 0 && hasNoTask)
    return { because: `no task of ${server} runs`, remedy: `docker service ps --no-trunc ${server}` };
  const [ports, approach] = [tcpPortsOf(flow), approachOf(view, flow, failed)];
  const closed = isSilent ? undefined : closedPort(servers, ports, approach);
  if (closed !== undefined) return { seen: 'they are refused', ...closed };
  const refused = `they are ${refusals >= otherErrors ? 'refused' : 'refused or rejected'}`;
  const symptom =
    (isSilent ? 'they get no answer within a second' : refused) + althoughListening(servers, ports, approach);
  const tried = failed.find(({ ends }) => experimentOn(view.snapshot, ends)) ?? failed[0];
  const result = tried && experimentOn(view.snapshot, tried.ends);
  // The trace takes a task that is starting or unhealthy for a stranger.
  const experiment = result?.isOutside && ownerOf(view.snapshot, result.address) ? undefined : result;
  return {
    ...explanationOf(symptom, experiment, [
      ...(experiment?.problem === '' ? [justEnded] : []),
      ...untestedCauses(flow, isSilent),
    ]),
    ...(tried && { connection: partsOf(tried.host, tried.ends).connection }),
  };
}

function isUnhealthy({ snapshot }: View, name: string): boolean {
  const running = containersOf(snapshot, name).filter(({ started }) => started !== null);
  return (
    snapshot.silent.length === 0 &&
    snapshot.cluster !== undefined &&
    running.length > 0 &&
    !running.some(({ takesTraffic }) => takesTraffic)
  );
}

function notHealthy(view: View, { client, server }: TrafficFacts): Explanation {
  const isMutual =
    isUnhealthy(view, client) &&
    view.snapshot.traffic?.some((each) => each.client === server && each.server === client);
  if (isMutual)
    return {
      because: `${[client, server].sort().join(' and ')} connect to each other, but neither is healthy, and only healthy tasks get connections`,
      remedy: 'let each start and pass its health check without the other',
    };
  return {
    because: `no task of ${server} is ready for connections: its containers are starting, unhealthy or stopping`,
    remedy: `docker service ps --no-trunc ${server}`,
  };
}

function approachOf({ snapshot }: View, { client, server }: TrafficFacts, failed: readonly Failed[]): Approach {
  const endpoints = containersOf(snapshot, server).flatMap((each) => each.endpoints);
  if (client === 'outside')
    return { isInside: false, addresses: endpoints.filter(isIngress).map(({ address }) => address) };
  const used = failed.flatMap(({ ends }) => ownerOf(snapshot, ends.address)?.networkId ?? []);
  const networks = used.length > 0 ? used : commonNetworks(snapshot, client, server);
  return {
    isInside: true,
    addresses: endpoints.filter(({ networkId }) => networks.includes(networkId)).map(({ address }) => address),
  };
}

function toVacant(
  view: View,
  { client, server }: TrafficFacts,
  address: string,
  failed: Failed | undefined,
): Explanation & Pick<Texts, 'connection'> {
  const seen = `no service or container has the address ${address}`;
  const restart = renewCommand({ service: view.service(client) ? client : '', name: client });
  const formerName = server === 'outside' || isIP(server) !== 0 ? undefined : server;
  const experiment = failed && experimentOn(view.snapshot, failed.ends);
  const connection = failed && {
    connection: { ...partsOf(failed.host, failed.ends).connection, ...(formerName && { formerName }) },
  };
  const { name, addresses = [] } = experiment?.lookup ?? {};
  if (addresses.length > 0 && !addresses.includes(address))
    return {
      seen,
      tested: [`by name: "${name}" resolves to ${addresses.join(', ')} in ${client}`],
      because: `${client} still uses the old address of ${name}, and has not looked the name up again`,
      remedy: restart,
      ...connection,
    };
  if (formerName !== undefined && containersOf(view.snapshot, formerName).length === 0 && !view.service(formerName))
    return {
      seen,
      because: `${formerName} had it, and was removed`,
      remedy: `create ${formerName} again, or change the settings of ${client}`,
    };
  const otherwise: Possibility[] = [
    {
      cause: `${client} has looked up a name only once, and still uses its old address`,
      test: `the failures end with a restart: ${restart}`,
    },
    {
      cause: "the network's subnet hides a machine outside that has this address",
      test: `on the host of ${client}: ping ${address}`,
      remedy: 'create the network again with another --subnet',
    },
  ];
  return { ...explanationOf(seen, experiment, otherwise), ...connection };
}

/** For connections that work in an experiment, or that had none. */
function untestedCauses({ client, server, ports: [port] }: TrafficFacts, isSilent: boolean): Possibility[] {
  if (server === 'outside')
    return [
      {
        cause: 'a server outside, or the way to it, fails',
        test: `skein flows --tasks --failed --filter service=${client}`,
      },
    ];
  const restarts = {
    cause: `the program of ${server} restarts, or closes its port for moments`,
    test: `docker service logs --tail 20 ${server}`,
  };
  const overloaded = {
    cause: `the program of ${server} accepts connections too slowly, so that its queue (backlog) overflows`,
    test: `in a container of ${server}, ListenOverflows grows: nstat -az, or cat /proc/net/netstat`,
    remedy: 'add replicas, or raise the backlog of the program',
  };
  const way = {
    cause:
      client === 'outside'
        ? 'the way from a published port to a task, or back, loses packets'
        : 'one task, or the way to it, fails',
    test:
      client === 'outside'
        ? 'skein trace outside :PUBLISHED_PORT'
        : `skein trace ${client} ${server}${port?.endsWith('/tcp') ? `:${port.replace('/tcp', '')}` : ''}`,
  };
  return isSilent ? [way, overloaded] : [restarts, way];
}
