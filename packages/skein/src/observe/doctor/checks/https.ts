/** Whether the names of the label skein.https lead to the proxy, and have certificates. */
import type { HttpsNode, HttpsRoute } from '../../../base/engine-api/index.ts';
import { certificateRemedy, notListening, proxyFailures, urlOf } from '../../../base/engine-client/https-progress.ts';
import { proxyName, skeinLabels } from '../../../base/labels/index.ts';
import type { PublicNameFacts } from '../../model/facts.ts';
import type { Explanation, Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import { plural, type View } from '../view.ts';

type Visit = PublicNameFacts['addresses'][number];
/** An address, the first name that has it, and the number of other such names. */
type Target = Visit & { readonly name: string; readonly others: number };

/** Before the end of a user's own certificate. */
const warningMs = 14 * 24 * 3_600_000;

const notChecked = findingKind(
  { name: 'https-unchecked', check: 'https', reports: 'a worker, or a DNS server that does not answer (a note)' },
  (subject: string, explanation: Explanation) => ({ severity: 'note', unchecked: ['https'], subject, ...explanation }),
);

const proxyFails = findingKind(
  { name: 'https-proxy-fails', check: 'https', reports: 'a proxy that fails' },
  (nodes: readonly HttpsNode[]) => ({
    severity: 'warn',
    subject: proxyFailures(nodes).join('; '),
    remedy: `skein service ps --no-trunc ${proxyName}; skein service logs ${proxyName}`,
    about: { services: [proxyName], nodes: nodes.map(({ Node }) => Node) },
  }),
);

const imageMissed = findingKind(
  { name: 'https-proxy-outdated', check: 'https', reports: "a proxy that could not get this release's image" },
  (image: string) => ({
    severity: 'warn',
    subject: 'the HTTPS proxy still has the Caddy of an earlier release',
    seen: `the update to ${image} was rolled back`,
    remedy: 'let all nodes pull or load that image; then: skein swarm update --https-image ""',
    about: { services: [proxyName] },
  }),
);

const routeBroken = findingKind(
  {
    name: 'https-route-broken',
    check: 'https',
    reports: 'a port of the label `skein.https` on which no task listens, or a snippet that Caddy refuses',
  },
  (route: HttpsRoute) => ({
    severity: 'fail',
    subject: `${urlOf(route)} does not reach ${route.Service}`,
    because: route.Problem || notListening(route),
    remedy: route.Problem
      ? `skein service inspect ${route.Service}`
      : `let the program listen on 0.0.0.0, and put its port into ${skeinLabels.https.key}`,
    about: { services: [route.Service] },
  }),
);

const ownEnding = findingKind(
  {
    name: 'https-own-certificate-ends',
    check: 'https',
    reports: 'a certificate of your own that has expired, or expires within 14 days',
  },
  ({ Name, Service, Certificate: { State, Expires } }: HttpsRoute) => ({
    severity: State === 'expired' ? 'fail' : 'warn',
    subject: `the certificate of ${Name} ${State === 'expired' ? 'has expired' : 'expires'} at ${Expires}`,
    affects: `clients of ${Service}`,
    remedy: `give ${Service} a secret with a new certificate`,
    about: { services: [Service] },
  }),
);

const failedOrder = ({ Name, Certificate }: HttpsRoute) => ({
  seen: Certificate.Error,
  remedy: `remove the cause. ${certificateRemedy(Name, Certificate)}`,
});

const notRenewed = findingKind(
  { name: 'https-not-renewed', check: 'https', reports: 'a certificate that was not renewed' },
  (route: HttpsRoute) => ({
    severity: 'warn',
    subject: `the certificate of ${route.Name} was not renewed, and expires at ${route.Certificate.Expires}`,
    ...failedOrder(route),
    about: { services: [route.Service] },
  }),
);

const withoutCertificate = findingKind(
  { name: 'https-without-certificate', check: 'https', reports: 'a certificate that is missing or has expired' },
  (route: HttpsRoute) => {
    const { State, Error: error, IsOrdering } = route.Certificate;
    const isWaiting = IsOrdering && !error;
    return {
      severity: isWaiting && State !== 'expired' ? 'note' : 'fail',
      subject: `${route.Name} has ${State === 'expired' ? 'an expired' : 'no'} certificate`,
      affects: `clients of ${route.Service}`,
      ...(isWaiting
        ? { seen: 'the order is under way, or waits for a proxy', remedy: 'skein https ls' }
        : failedOrder(route)),
      about: { services: [route.Service] },
    };
  },
);

const withoutRecord = findingKind(
  { name: 'https-name-unknown', check: 'https', reports: 'a name without a DNS record' },
  (name: string, route: HttpsRoute | undefined) => ({
    // Clients and the authority may ask other servers.
    severity: route?.Certificate.State === 'valid' ? 'warn' : 'fail',
    subject: `this manager's DNS server has no address for ${name}`,
    remedy: `give ${name} an A record for each node that should take its requests; dig ${name}`,
    about: { services: route ? [route.Service] : [] },
  }),
);

const nodeAt = (view: View, address: string) => view.snapshot.cluster?.nodes.find((each) => each.address === address);

function placeOf(view: View, { address, name, others }: Target) {
  const node = nodeAt(view, address);
  const more = others > 0 ? ` and ${plural(others, 'other name')}` : '';
  return {
    place: `${address}${node ? ` (${node.hostname})` : ''}, an address of ${name}`,
    affects: `clients of ${name}${more} that choose this address, and the authority`,
    about: { nodes: node ? [node.hostname] : [] },
  };
}

const otherServer = findingKind(
  { name: 'https-other-server', check: 'https', reports: 'an address of a name at which another server answers' },
  (view: View, target: Target) => {
    const { place, ...texts } = placeOf(view, target);
    return {
      severity: 'warn',
      subject: `on port 80 of ${place}, another server answers in place of the proxy`,
      ...texts,
      seen: `a request for a challenge got ${target.otherServer}`,
      remedy: 'correct the DNS record, stop that server, or let it pass /.well-known/acme-challenge/ on',
    };
  },
);

const addressSilent = findingKind(
  {
    name: 'https-address-silent',
    check: 'https',
    reports: 'an address of a name at which this manager does not reach the proxy',
  },
  (view: View, target: Target, error: string) => {
    const { address, httpError, httpsError, name } = target;
    const { place, ...texts } = placeOf(view, target);
    const ports = httpError && httpsError ? 'ports 80 and 443' : `port ${httpError ? 80 : 443}`;
    // This host has no route for that family, which says nothing about the address.
    const lacksIpv6 = address.includes(':') && ['ENETUNREACH', 'EADDRNOTAVAIL', 'EAFNOSUPPORT'].includes(error);
    return {
      severity: lacksIpv6 ? 'note' : 'warn',
      subject: `this manager does not reach ${ports} of ${place}`,
      ...texts,
      seen: `the connection ended with ${error}`,
      ...(lacksIpv6
        ? { because: 'it has no IPv6', remedy: `from another machine: curl -6I http://${name}` }
        : explainAddress(view, target)),
    };
  },
);

function explainAddress(view: View, { address, name, httpError }: Target): Explanation {
  const node = nodeAt(view, address);
  if (node && !node.ready && !node.hostAnswers)
    return { because: `${node.hostname} is down`, remedy: 'start it, or remove its DNS record' };
  const host = address.includes(':') ? `[${address}]` : address;
  const curl = `on a machine outside: curl -I --connect-to ::${host}: ${httpError ? 'http' : 'https'}://${name}`;
  const wrongRecord = {
    cause: 'the DNS record is wrong',
    test: `neither a node nor its router has the public address ${address}`,
    remedy: `correct the record of ${name}`,
  };
  return {
    possible: [
      { cause: 'a firewall drops the port', test: `${curl} fails, too`, remedy: `open TCP 80 and 443 of ${address}` },
      ...(node ? [] : [wrongRecord]),
      {
        cause: 'only the way from this manager is closed, as by a router that does not lead its own network back in',
        test: `${curl} gets an answer`,
        remedy: 'none is needed for clients outside',
      },
    ],
  };
}

export function checkHttps(view: View): Finding[] {
  const { https, cluster } = view.snapshot;
  if (cluster === undefined)
    return [notChecked('only a manager knows the names of HTTPS', { remedy: 'run skein doctor on a manager' })];
  if (https === undefined) return [];
  const { Routes, Nodes, Time, MissedImage } = https.status;
  const byName = new Map(Routes.filter(({ Problem }) => !Problem).map((route) => [route.Name, route]));
  const failed = Map.groupBy(
    Nodes.filter(({ State }) => State === 'failed'),
    ({ Problem }) => Problem,
  );
  return [
    ...[...failed.values()].map((nodes) => proxyFails(nodes)),
    ...(MissedImage ? [imageMissed(MissedImage)] : []),
    ...Routes.filter(({ Problem, Listening }) => Problem || Listening).map((route) => routeBroken(route)),
    ...[...byName.values()].flatMap((route) => certificateFinding(route, Date.parse(Time)) ?? []),
    ...lookupFindings(https.names, byName),
    ...addressFindings(view, https.names),
  ];
}

function certificateFinding(route: HttpsRoute, now: number): Finding | undefined {
  const { Source, State, Expires, Error: error } = route.Certificate;
  if (Source === 'secret')
    return State === 'expired' || Date.parse(Expires) - now < warningMs ? ownEnding(route) : undefined;
  if (State !== 'valid') return withoutCertificate(route);
  return error ? notRenewed(route) : undefined;
}

function lookupFindings(names: readonly PublicNameFacts[], routes: ReadonlyMap<string, HttpsRoute>): Finding[] {
  const unknown = names.filter(({ isUnknown }) => isUnknown).map(({ name }) => withoutRecord(name, routes.get(name)));
  const failed = names.find(({ lookupError }) => lookupError !== undefined);
  if (failed === undefined) return unknown;
  const seen = `the lookup of ${failed.name} on this manager ended with ${failed.lookupError}`;
  return [...unknown, notChecked('the DNS records of HTTPS were not checked', { seen, remedy: `dig ${failed.name}` })];
}

/** Many names have the same addresses, so each address gets one finding. */
function addressFindings(view: View, names: readonly PublicNameFacts[]): Finding[] {
  const visits = names.flatMap(({ name, addresses }) => addresses.map((visit) => ({ ...visit, name })));
  return [...Map.groupBy(visits, ({ address }) => address).values()].flatMap(([first, ...others]) => {
    if (first === undefined) return [];
    const [target, error] = [{ ...first, others: others.length }, first.httpError ?? first.httpsError];
    if (first.otherServer !== undefined) return otherServer(view, target);
    return error === undefined ? [] : addressSilent(view, target, error);
  });
}
