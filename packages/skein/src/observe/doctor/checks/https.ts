/** Whether the names of the label skein.https lead to the proxy, and have certificates. */
import type { HttpsRoute } from '../../../base/engine-api/index.ts';
import { certificateRemedy, notListening, proxyFailures, urlOf } from '../../../base/engine-client/https-progress.ts';
import { proxyName, skeinLabels } from '../../../base/labels/index.ts';
import type { PublicNameFacts } from '../facts.ts';
import type { Finding } from '../types.ts';
import { plural, type View } from '../view.ts';

type Details = Omit<Finding, 'check'>;
type Visit = PublicNameFacts['addresses'][number];

/** Before the end of a user's own certificate. */
const warningMs = 14 * 24 * 3_600_000;

export function checkHttps(view: View): Finding[] {
  const { https, cluster } = view.snapshot;
  if (cluster === undefined) {
    const subject = 'only a manager knows the names of HTTPS';
    return [
      { check: 'https', severity: 'note', unchecked: ['https'], subject, remedy: 'run skein doctor on a manager' },
    ];
  }
  if (https === undefined) return [];
  const { Routes, Nodes, Time } = https.status;
  const byName = new Map(Routes.filter(({ Problem }) => !Problem).map((route) => [route.Name, route]));
  const isWorking = (name: string): boolean => byName.get(name)?.Certificate.State === 'valid';
  const remedy = `skein service ps --no-trunc ${proxyName}; skein service logs ${proxyName}`;
  const details: Details[] = [
    ...proxyFailures(Nodes).map((subject): Details => ({ severity: 'warn', subject, remedy })),
    ...Routes.flatMap(routeFindings),
    ...[...byName.values()].flatMap((route) => certificateFindings(route, Date.parse(Time))),
    ...lookupFindings(https.names, isWorking),
    ...addressFindings(view, https.names),
  ];
  return details.map((each) => ({ check: 'https', ...each }));
}

function routeFindings(route: HttpsRoute): Details[] {
  const { Problem, Listening, Service } = route;
  const subject = `${urlOf(route)} does not reach ${Service}`;
  if (Problem) return [{ severity: 'fail', subject, cause: Problem, remedy: `skein service inspect ${Service}` }];
  if (!Listening) return [];
  const remedy = `let the program listen on 0.0.0.0, and put its port into ${skeinLabels.https.key}`;
  return [{ severity: 'fail', subject, cause: notListening(route), remedy }];
}

function certificateFindings({ Name, Service, Certificate: certificate }: HttpsRoute, now: number): Details[] {
  const { Source, State, Expires, Error: error, IsOrdering } = certificate;
  const affects = `clients of ${Service}`;
  if (Source === 'secret') {
    const remedy = `give ${Service} a secret with a new certificate`;
    if (State === 'expired')
      return [{ severity: 'fail', subject: `the certificate of ${Name} has expired at ${Expires}`, affects, remedy }];
    const isEnding = Date.parse(Expires) - now < warningMs;
    return isEnding ? [{ severity: 'warn', subject: `the certificate of ${Name} expires at ${Expires}`, remedy }] : [];
  }
  const failed = { cause: error, remedy: `remove the cause. ${certificateRemedy(Name, certificate)}` };
  if (State === 'valid')
    return error
      ? [
          {
            severity: 'warn',
            subject: `the certificate of ${Name} was not renewed, and expires at ${Expires}`,
            ...failed,
          },
        ]
      : [];
  const subject = `${Name} has ${State === 'expired' ? 'an expired' : 'no'} certificate`;
  if (error || !IsOrdering) return [{ severity: 'fail', subject, affects, ...failed }];
  const waiting = { cause: 'the order is under way, or waits for a proxy', remedy: 'skein https ls' };
  return [{ severity: State === 'expired' ? 'fail' : 'note', subject, ...waiting }];
}

function lookupFindings(names: readonly PublicNameFacts[], isWorking: (name: string) => boolean): Details[] {
  const unknown = names
    .filter(({ isUnknown }) => isUnknown)
    .map(
      ({ name }): Details => ({
        // Clients and the authority may ask other servers.
        severity: isWorking(name) ? 'warn' : 'fail',
        subject: `this manager's DNS server has no address for ${name}`,
        remedy: `give ${name} an A record for each node that should take its requests; dig ${name}`,
      }),
    );
  const failed = names.find(({ lookupError }) => lookupError !== undefined);
  if (failed === undefined) return unknown;
  const subject = 'the DNS records of HTTPS were not checked';
  const cause = `the lookup of ${failed.name} on this manager ended with ${failed.lookupError}`;
  return [...unknown, { severity: 'note', unchecked: ['https'], subject, cause, remedy: `dig ${failed.name}` }];
}

/** Many names have the same addresses, so each address gets one finding. */
function addressFindings(view: View, names: readonly PublicNameFacts[]): Details[] {
  const pairs = names.flatMap(({ name, addresses }) => addresses.map((visit) => ({ name, visit })));
  return [...Map.groupBy(pairs, ({ visit }) => visit.address).values()].flatMap(([first, ...others]) => {
    const details = first && visitFinding(view, first.visit, first.name);
    if (!details) return [];
    const more = others.length > 0 ? ` and ${plural(others.length, 'other name')}` : '';
    return { ...details, affects: `clients of ${first.name}${more} that choose this address, and the authority` };
  });
}

function visitFinding(
  view: View,
  { address, httpError, httpsError, otherServer }: Visit,
  name: string,
): Details | undefined {
  const node = view.snapshot.cluster?.nodes.find((each) => each.address === address);
  const place = `${address}${node ? ` (${node.hostname})` : ''}, an address of ${name},`;
  if (otherServer !== undefined)
    return {
      severity: 'warn',
      subject: `on port 80 of ${place} another server answers in place of the proxy`,
      evidence: [`a request for a challenge got ${otherServer}`],
      remedy: `correct the DNS record, stop that server, or let it pass /.well-known/acme-challenge/ on`,
    };
  const error = httpError ?? httpsError;
  if (error === undefined) return undefined;
  const ports = httpError && httpsError ? 'ports 80 and 443' : `port ${httpError ? 80 : 443}`;
  const subject = `this manager does not reach ${ports} of ${place.slice(0, -1)}`;
  const evidence = [`the connection ended with ${error}`];
  if (node && !node.ready && !node.hostAnswers)
    return {
      severity: 'warn',
      subject,
      evidence,
      cause: `${node.hostname} is down`,
      remedy: `start it, or remove its DNS record`,
    };
  // This host has no route for that family, which says nothing about the address.
  if (address.includes(':') && ['ENETUNREACH', 'EADDRNOTAVAIL', 'EAFNOSUPPORT'].includes(error))
    return {
      severity: 'note',
      subject,
      evidence,
      cause: 'it has no IPv6',
      remedy: `from another machine: curl -6I http://${name}`,
    };
  const causes = node
    ? 'a firewall'
    : 'a wrong DNS record, a firewall, or a router that does not lead its own network back in';
  const remedy = `possible causes are ${causes}. To see whether clients are affected, run on a machine outside: curl -I --connect-to ::${address.includes(':') ? `[${address}]` : address}: ${httpError ? 'http' : 'https'}://${name}`;
  return { severity: 'warn', subject, evidence, remedy };
}
