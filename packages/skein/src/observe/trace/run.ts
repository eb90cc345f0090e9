/** Traces from a container of this host. */

import { isIP } from 'node:net';
import { SkeinError } from '../../base/index.ts';
import { proxyName, skeinLabels } from '../../base/labels/index.ts';
import type { WrongBalance } from '../../net/balancer/index.ts';
import type { OverlayContainer } from '../../net/overlay/types.ts';
import { isFailing } from '../causes/failing.ts';
import { portShortageOf } from '../causes/local-ports.ts';
import type { Cause, KnownName, TracedTask, TraceReport, TraceRequest } from '../model/trace.ts';
import { destinationsOn, shortName } from './directory.ts';
import type { TracedHost } from './host.ts';
import { lookUp } from './lookup.ts';
import { traceNetwork } from './network-trace.ts';
import { traceAddresses } from './outside/index.ts';
import { ruleOnLookup } from './policy.ts';
import { directTarget, type Resolution, resolve, virtualTarget } from './resolve.ts';
import { hasNoTask, vacancyCause } from './vacancy.ts';
import { here } from './wording.ts';

/** A service may have more tasks. Then the first ones are probed. */
const maximumTasks = 32;

export interface LocalTrace {
  readonly container: OverlayContainer;
  readonly request: TraceRequest;
  readonly known: KnownName | undefined;
  readonly names: readonly string[];
}

type Endpoint = OverlayContainer['endpoints'][number];

export async function traceFrom(host: TracedHost, trace: LocalTrace, signal: AbortSignal): Promise<TraceReport> {
  const begin = performance.now();
  const { container, request } = trace;
  const isProxy = container.containerName.startsWith(`${proxyName}.`);
  const endpoints = container.endpoints.filter(
    ({ network }) => !network.ingress && (isProxy || !(skeinLabels.httpsNetwork.key in network.labels)),
  );
  const resolution = await resolveTarget(host, trace, endpoints, signal);
  const balance = wrongBalance(host, container, resolution);
  const tasks = await traceTasks(host, trace, endpoints, resolution, signal);
  const outside = resolution.others.length > 0 ? await traceOutside(host, trace, resolution.others) : [];
  const cause =
    resolution.cause ?? balance ?? lackOfTasks(host, request, resolution) ?? lackOfPorts(host, trace, resolution);
  const all = [...tasks, ...outside];
  return {
    version: 1,
    source: { name: shortName(container.containerName), node: host.hostname },
    target: request.target,
    port: request.port,
    protocol: request.protocol,
    resolution: resolution.text,
    tasks: all,
    ...(cause && { cause }),
    state: cause !== undefined || all.some(({ state }) => state === 'failed') ? 'failed' : 'ok',
    milliseconds: Math.round(performance.now() - begin),
  };
}

async function resolveTarget(
  host: TracedHost,
  { container, request, known, names }: LocalTrace,
  endpoints: readonly Endpoint[],
  signal: AbortSignal,
): Promise<Resolution> {
  const { target, family } = request;
  const context = {
    node: host.hostname,
    source: shortName(container.containerName),
    networks: endpoints.map(({ network }) => network),
    family,
    destinations: endpoints.flatMap(({ network }) => destinationsOn(host.records, network.id)),
    vacancies: (host.waits?.().vacancies ?? []).filter(
      (each) => hasNoTask(each) && endpoints.some(({ network }) => network.id === each.networkId),
    ),
    known,
    names,
  };
  const direct = directTarget(target, context) ?? virtualTarget(target, context);
  if (direct !== undefined) return direct;
  if (isIP(target) !== 0) return { text: `${target} is no task on these networks.`, tasks: [], others: [target] };
  const answer = await lookUp(container.networkNamespace, target, family, signal);
  const isOutside =
    answer.outcome !== 'answered' && known === undefined && target.replace(/^tasks\./, '').includes('.');
  const cause = isOutside ? ruleOnLookup(host.rules?.(), host.hostname, container.member, request) : undefined;
  return cause === undefined ? resolve(target, answer, context) : { text: '', tasks: [], others: [], cause };
}

/** @returns a cause if the kernel distributes the source's connections to other tasks than it should. */
function wrongBalance(host: TracedHost, container: OverlayContainer, { tasks }: Resolution): Cause | undefined {
  const virtualIps = new Set(tasks.flatMap((task) => Object.values(task.virtualIps)));
  const isMeant = ({ virtualIp }: WrongBalance): boolean => virtualIps.has(virtualIp);
  const wrong = host.wrongBalances(container.containerId).find(isMeant);
  if (wrong === undefined) return undefined;
  const { virtualIp, expected, actual } = wrong;
  const surplus = actual.filter((address) => !expected.includes(address));
  const share = surplus.length > 0 ? `: ${surplus.length} of ${actual.length} connections fail` : '';
  return {
    hops: [
      here(host.hostname, 'balance', `${virtualIp} leads to ${actual.join(', ') || 'no task'}${share}`, [
        `should lead to ${expected.join(', ') || 'no task'}`,
      ]),
    ],
    because: surplus.length > 0 ? `${surplus.join(', ')} is no task of this service any more` : 'tasks are missing',
    fix: `restart skeind on ${host.hostname}; its containers keep running`,
  };
}

/** Without a port, the question is only whether the tasks answer, also those that do not listen yet. */
function lackOfTasks(
  host: TracedHost,
  { port, protocol }: TraceRequest,
  { vacancy, tasks }: Resolution,
): Cause | undefined {
  if (vacancy === undefined || (port === 0 && tasks.length > 0)) return undefined;
  return vacancyCause(host.hostname, 'balance', vacancy, tasks, protocol);
}

/** Probes need no local port, so they pass while the connections of the source's programs fail. */
function lackOfPorts(
  host: TracedHost,
  { container, request }: LocalTrace,
  { tasks, others }: Resolution,
): Cause | undefined {
  if (request.protocol !== 'tcp') return undefined;
  const failed = (host.failedConnections?.(container.containerId) ?? []).filter(
    (each) => isFailing(each) && [0, each.port].includes(request.port),
  );
  // If nftables balances the connections, their sockets have the virtual IP as their destination.
  const meant = new Set([
    ...others,
    ...tasks.flatMap(({ addresses, virtualIps }) => [addresses.ipv4, virtualIps.ipv4]),
  ]);
  const [shortage] = failed.filter(({ address }) => meant.has(address)).flatMap((each) => portShortageOf(each) ?? []);
  if (shortage === undefined) return undefined;
  const text = `connections of ${shortName(container.containerName)} fail before a packet leaves`;
  return { hops: [here(host.hostname, 'socket', text)], because: shortage.because, fix: shortage.remedy };
}

async function traceTasks(
  host: TracedHost,
  trace: LocalTrace,
  endpoints: readonly Endpoint[],
  { tasks }: Resolution,
  signal: AbortSignal,
): Promise<TracedTask[]> {
  const groups = endpoints.map((endpoint) => {
    const own = tasks.filter(({ networkId }) => networkId === endpoint.network.id).slice(0, maximumTasks);
    return own.length === 0 ? [] : traceNetwork(host, { ...trace, endpoint }, own, signal);
  });
  const byName = new Intl.Collator('en', { numeric: true });
  return (await Promise.all(groups)).flat().toSorted((left, right) => byName.compare(left.name, right.name));
}

async function traceOutside(
  host: TracedHost,
  { container, request }: LocalTrace,
  addresses: readonly string[],
): Promise<TracedTask[]> {
  const report = host.containers().find(({ containerId }) => containerId === container.containerId);
  if (report === undefined) throw new SkeinError('NotFound', `${shortName(container.containerName)} has ended`);
  return await traceAddresses(host, report, addresses, request);
}
