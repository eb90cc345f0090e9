/** Describes the names, their certificates and the proxies, from the store and from the answers of the nodes. */
import type { HttpsCertificate, HttpsNode, HttpsRoute, HttpsStatus } from '../../../../base/engine-api/index.ts';
import { errorText, hasFeature } from '../../../../base/index.ts';
import { addressOf, skeinLabels } from '../../../../base/labels/index.ts';
import { stackLabel } from '../../../../base/policy/index.ts';
import type { Node, Service } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State } from '../../../../base/swarmkit/gen/types_pb.js';
import { naturalOrder } from '../../../../base/text/natural-order.ts';
import { askProxy, type NodeQueries, type ProxyReport } from '../../../rpc/index.ts';
import type { ReadTransaction, Store } from '../../../store/index.ts';
import { labelsOf, nameOf } from '../../addresses/policy.ts';
import { createdMs, isAlive, isServing, isWanted } from '../../model/tasks.ts';
import type { Certificate } from './certificate.ts';
import { proxyConfigOf } from './feed.ts';
import { findProxy, imageUpgradeOf } from './proxy.ts';
import { recordOf } from './records.ts';
import { failureOf, issuedIn, nextOrderAt } from './schedule.ts';
import { settingsOf } from './settings.ts';
import { type Claim, claimsOf, isBackend, namesOf, routesOf } from './sites.ts';

/** A node's report, or why it has none. */
type Answer = ProxyReport | string;

const timeOf = (ms: number | undefined): string => (ms ? new Date(ms).toISOString() : '');

export async function httpsStatus(
  store: Pick<Store, 'view'>,
  queries: Pick<NodeQueries, 'ask'>,
  signal: AbortSignal,
): Promise<HttpsStatus> {
  const nodes = store.view((tx) => (findProxy(tx) ? tx.list('node').filter(isAsked) : []));
  const answers = await Promise.all(
    nodes.map(async (node) => [node, await askProxy(queries, node.id, signal).catch(errorText)] as const),
  );
  signal.throwIfAborted();
  return store.view((tx) => describeHttps(tx, new Map(answers), Date.now()));
}

const isAsked = (node: Node): boolean => node.status?.state !== NodeStatus_State.DOWN && hasFeature(node, 'https');

export function describeHttps(tx: ReadTransaction, answers: ReadonlyMap<Node, Answer>, now: number): HttpsStatus {
  const { authority, authorityRoot, contact, image } = settingsOf(tx);
  const claims = claimsOf(tx);
  const names = namesOf(claims);
  const { version } = proxyConfigOf(tx);
  const reports = [...answers.values()].filter((answer) => typeof answer !== 'string');
  const current = reports.filter((report) => report.version === version);
  const routes = [...claims, ...idleClaims(tx)].map((claim): HttpsRoute => {
    const { name, path, port, service } = claim;
    const listening = listeningInstead(claim, reports);
    return {
      ...{ Name: name, Path: path, Port: port, Service: nameOf(service), ServiceID: service.id },
      Stack: labelsOf(service)[stackLabel] ?? '',
      Certificate: certificateOf(tx, name, names.get(name), now),
      Problem: problemOf(tx, claim, current),
      ...(listening && { Listening: listening }),
    };
  });
  const proxy = findProxy(tx)?.spec?.task?.runtime;
  return {
    Time: timeOf(now),
    Routes: routes,
    Nodes: [...answers]
      .map(([node, answer]) => nodeOf(tx, node, answer, version))
      .sort((a, b) => naturalOrder(a.Node, b.Node)),
    Settings: {
      ...{ Authority: authority, AuthorityRoot: authorityRoot, Contact: contact },
      Image: (proxy?.case === 'container' ? proxy.value : image).image,
    },
    ...(imageUpgradeOf(tx) === 'rolled back' && { MissedImage: image.image }),
  };
}

/** @returns the routes in labels that an earlier release has stored without an effect. */
function idleClaims(tx: ReadTransaction): Claim[] {
  return tx.list('service').flatMap((service: Service) => {
    const routes = isBackend(service) || !(skeinLabels.https.key in labelsOf(service)) ? [] : routesOf(service.spec);
    const problem = `an earlier release has stored the label: apply it with "skein service update --force ${nameOf(service)}"`;
    return routes.map((route) => ({ ...route, service, site: { routes, problem } }));
  });
}

function problemOf(tx: ReadTransaction, claim: Claim, reports: readonly ProxyReport[]): string {
  const { holder, site, service } = claim;
  if (holder) return `${addressOf(claim)} belongs to service ${nameOf(holder)}: remove it from one of the labels`;
  const refusal = reports.flatMap(({ refusedSnippets }) => refusedSnippets[service.id] ?? [])[0];
  if (refusal) return `Caddy refuses the snippet: ${refusal}. Correct the config, and deploy again`;
  const unknown = upstreamsIn(site.snippet ?? '').find((name) => !isBackendName(tx, name));
  if (unknown === undefined) return site.problem ?? '';
  return `the snippet sends requests to ${unknown}, which the proxy does not reach: use the full name of a service with the label, such as ${nameOf(service)}, or leave that directive out`;
}

/** @returns the servers of a snippet that cannot be outside of the swarm. Caddy accepts any name, and fails each request. */
const upstreamsIn = (snippet: string): string[] =>
  [
    ...snippet.matchAll(
      /^\s*(?:reverse_proxy|forward_auth)[ \t]+(?:[@/*]\S*[ \t]+)?(?:\w+:\/\/)?([\w-]+|127\.0\.0\.1)(?::\d+)?(?=\s|$)/gm,
    ),
  ].map(([, name = '']) => name);

function isBackendName(tx: ReadTransaction, name: string): boolean {
  const service = tx.findByName('service', name);
  return service !== undefined && isBackend(service);
}

/** @returns the addresses on which the service's tasks listen, if none of them takes connections to the port. */
function listeningInstead({ service, port }: Claim, reports: readonly ProxyReport[]): string[] | undefined {
  const tasks = reports.flatMap(({ backends }) => backends.filter(({ serviceId }) => serviceId === service.id));
  const sockets = tasks.flatMap(({ listeners }) => listeners);
  if (tasks.length === 0 || sockets.some((each) => each.port === port && each.isReachable)) return undefined;
  return [
    ...new Set(
      sockets.map((each) => `${each.address.includes(':') ? `[${each.address}]` : each.address}:${each.port}`),
    ),
  ].sort();
}

function certificateOf(tx: ReadTransaction, name: string, own: Certificate | undefined, now: number): HttpsCertificate {
  const [record, settings] = [recordOf(tx, name), settingsOf(tx)];
  const certificate = own ?? issuedIn(record);
  const next = own ? undefined : Math.max(now, nextOrderAt(record, settings));
  const failure = own ? undefined : failureOf(record, settings);
  const state = certificate && (certificate.until > now ? 'valid' : 'expired');
  return {
    Source: own ? 'secret' : 'authority',
    State: state ?? 'missing',
    Issuer: certificate?.issuer ?? '',
    Expires: timeOf(certificate?.until),
    IsOrdering: next === now,
    NextOrder: timeOf(next),
    Error: failure?.text ?? '',
    Failed: timeOf(failure?.atMs),
  };
}

function nodeOf(tx: ReadTransaction, node: Node, answer: Answer, version: string): HttpsNode {
  const [State, Problem] = proxyStateOf(tx, node, answer, version);
  const TakenPorts = typeof answer === 'string' ? [] : answer.takenPorts;
  return { Node: node.description?.hostname || node.id, State, Problem, TakenPorts };
}

function proxyStateOf(tx: ReadTransaction, node: Node, answer: Answer, version: string): [HttpsNode['State'], string] {
  if (typeof answer === 'string') return ['unknown', answer];
  const proxyId = findProxy(tx)?.id;
  const tasks = tx.tasksByNode(node.id).filter(({ serviceId }) => serviceId === proxyId);
  if (tasks.some(isServing)) {
    if (answer.error) return ['failed', answer.error];
    return [answer.version === version ? 'current' : 'outdated', ''];
  }
  if (!tasks.some(isWanted)) return ['none', ''];
  const [newest, before] = tasks.sort((a, b) => createdMs(b) - createdMs(a));
  // A task that fails has a successor at once, and that one has no error yet.
  const error = newest?.status?.err || (before && !isAlive(before) && before.status?.err);
  return error ? ['failed', error] : ['starting', newest?.status?.message ?? ''];
}
