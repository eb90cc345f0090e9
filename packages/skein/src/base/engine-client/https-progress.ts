/** Tells from the answer of /skein/https whether the names of some services work. Pure. */
import type { HttpsCertificate, HttpsNode, HttpsRoute, HttpsStatus } from '../engine-api/index.ts';
import { proxyName, proxyPorts } from '../labels/index.ts';

export interface HttpsProgress {
  /** Faults that no wait mends, with their remedies. */
  readonly errors: readonly string[];
  /** Things that are still missing. Each text is also the error if its wait ends first. */
  readonly waits: readonly { readonly text: string; readonly limitMs: number }[];
  /** Faults with which the names still work. */
  readonly warnings: readonly string[];
}

/** The nodes may have to pull the image first. */
const proxyMs = 300_000;
const certificateMs = 300_000;
/** A program without a health check counts as running before it listens. */
const listenMs = 90_000;

/** A node takes a port this soon after another program has closed it. */
const portMs = 8_000;

export const urlOf = ({ Name, Path }: HttpsRoute): string => `https://${Name}${Path}`;

const hostsOf = (nodes: readonly HttpsNode[]): string => nodes.map(({ Node }) => Node).join(', ');

/** @returns a line for each error, with the nodes that have it. */
export const proxyFailures = (nodes: readonly HttpsNode[]): string[] =>
  [
    ...Map.groupBy(
      nodes.filter(({ State }) => State === 'failed'),
      ({ Problem }) => Problem,
    ),
  ].map(([problem, own]) => `the proxy fails on ${hostsOf(own)}: ${problem}`);

export const takenPorts = (nodes: readonly HttpsNode[]): string[] =>
  nodes.flatMap(({ Node, TakenPorts }) => TakenPorts.map((text) => `${Node}: ${text}`));

function portsRemedy(nodes: readonly HttpsNode[]): string {
  const others = nodes.map(({ Node }) => `node.hostname!=${Node}`).join();
  const flags = proxyPorts.map((port) => `--label-add 'skein.publish.${port}.nodes=${others}'`).join(' ');
  return `${takenPorts(nodes).join('; ')}. Stop that program, or leave the ports to it: skein service update ${flags} ${proxyName}`;
}

export function notListening({ Service, Port, Listening = [] }: HttpsRoute): string {
  const instead = Listening.length > 0 ? `They listen on ${Listening.join(', ')}` : 'They listen on no port';
  return `no task of ${Service} listens on port ${Port} of all its addresses. ${instead}`;
}

export const certificateRemedy = (name: string, { NextOrder }: HttpsCertificate): string =>
  `Skein tries again at ${NextOrder.replace(/\.\d+Z$/, 'Z')}, or when you run "skein https renew ${name}"`;

export function httpsProgress({ Nodes }: HttpsStatus, routes: readonly HttpsRoute[]): HttpsProgress {
  const taken = Nodes.filter(({ TakenPorts }) => TakenPorts.length > 0);
  // This explains the failures of orders, too.
  if (taken.length > 0) return { errors: [], waits: [{ text: portsRemedy(taken), limitMs: portMs }], warnings: [] };
  const having = (...states: HttpsNode['State'][]) => Nodes.filter(({ State }) => states.includes(State));
  const isServed = having('current').length > 0;
  const late = isServed ? having('outdated') : having('outdated', 'starting', 'unknown');
  const failures = proxyFailures(Nodes);
  const errors: string[] = [];
  if (!isServed && late.length === 0)
    errors.push(...failures, `no proxy runs: see "skein service ps --no-trunc ${proxyName}"`);
  const waits = late.length > 0 ? [{ text: `the proxy is not ready on ${hostsOf(late)}`, limitMs: proxyMs }] : [];
  for (const route of routes) {
    const { Name, Problem, Certificate: certificate } = route;
    if (Problem) errors.push(`${urlOf(route)}: ${Problem}`);
    if (Problem) continue;
    if (route.Listening) waits.push({ text: notListening(route), limitMs: listenMs });
    if (certificate.State === 'valid') continue;
    if (certificate.IsOrdering) waits.push({ text: `${Name} has no certificate yet`, limitMs: certificateMs });
    else errors.push(missingCertificate(Name, certificate));
  }
  const silent = having('unknown').map(
    ({ Node, Problem }) => `${Node} did not say whether its proxy works: ${Problem}`,
  );
  return { errors: [...new Set(errors)], waits, warnings: isServed ? [...failures, ...silent] : [] };
}

function missingCertificate(name: string, certificate: HttpsCertificate): string {
  if (certificate.Source === 'secret')
    return `the certificate of ${name} has expired at ${certificate.Expires}: give the service a secret with a new one`;
  return `${name} has no valid certificate, because ${certificate.Error}. ${certificateRemedy(name, certificate)}`;
}
