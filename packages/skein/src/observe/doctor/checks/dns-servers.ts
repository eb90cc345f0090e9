/** The DNS servers that answer the containers' queries for outside names. */
import type { DnsServerFacts } from '../../model/connection-facts.ts';
import type { HostFacts } from '../../model/facts.ts';
import type { Explanation, Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';

/** Shares, the number below which a share says little, and the time without trouble that ends a finding. */
const limits = { failed: 0.1, slow: 0.25, queries: 5, quietMs: 15_000 } as const;

const ownSilent = findingKind(
  {
    name: 'name-server-silent',
    check: 'names',
    reports: "a host's name server that does not answer",
  },
  (hostname: string, seen: string) => ({
    severity: 'fail',
    subject: `${hostname}: the name server does not answer`,
    affects: `containers on ${hostname}: their lookups wait`,
    seen,
    remedy: `skeind replaces it within 20 s. If this stays, read that log on ${hostname}`,
    about: { nodes: [hostname] },
  }),
);

const allFail = findingKind(
  { name: 'dns-servers-fail', check: 'names', reports: 'a host whose DNS servers all fail queries for outside names' },
  (hostname: string, explanation: Explanation) => ({
    severity: 'warn',
    subject: `${hostname}: no DNS server answers queries for outside names`,
    affects: `containers on ${hostname} that look up outside names`,
    ...explanation,
    about: { nodes: [hostname] },
  }),
);

const troubleOf = (hostname: string, { address }: DnsServerFacts, state: string) =>
  ({
    severity: 'warn',
    subject: `${hostname}: DNS server ${address || '(none)'} ${state}`,
    affects: `containers on ${hostname} that look up outside names: they wait, or get no address`,
    about: { nodes: [hostname] },
  }) as const;

const oneFails = findingKind(
  {
    name: 'dns-server-fails',
    check: 'names',
    reports:
      'a DNS server that has failed 5 queries for outside names in a row, or at least 5 and over 10 % in the last 45 s',
  },
  (hostname: string, server: DnsServerFacts) => ({
    ...troubleOf(hostname, server, 'fails'),
    ...explainFailures(hostname, [server], [server]),
  }),
);

const slow = findingKind(
  {
    name: 'dns-server-slow',
    check: 'names',
    reports: 'a DNS server that took half a second for at least 5 and over 25 % of the queries',
  },
  (hostname: string, server: DnsServerFacts) => ({
    ...troubleOf(hostname, server, 'is slow'),
    seen: `${server.address} took 0.5 to ${(server.slowestMs / 1000).toFixed(1)} s for ${server.counts.slow} of the last ${queriesOf(server)} queries`,
    remedy: remedyOf(hostname, [server]),
  }),
);

export const checkDnsServers = (view: View): Finding[] => view.hosts.flatMap(findingsOf);

function findingsOf({ node: { hostname }, dnsServers = [], nameServerError }: HostFacts): Finding[] {
  if (nameServerError !== undefined) return [ownSilent(hostname, nameServerError)];
  const failing = dnsServers.filter(isFailing);
  if (failing.length > 0 && dnsServers.every(({ failuresInRow }) => failuresInRow > 0))
    return [allFail(hostname, explainFailures(hostname, dnsServers, failing))];
  return dnsServers.flatMap((server) => {
    if (failing.includes(server)) return oneFails(hostname, server);
    return isSlow(server) ? slow(hostname, server) : [];
  });
}

/** A server that answers with an error is at fault itself. Silence may also come from the way to it. */
function explainFailures(
  hostname: string,
  servers: readonly DnsServerFacts[],
  failing: readonly DnsServerFacts[],
): Explanation {
  const [seen, remedy] = [servers.map(failuresText).join('; '), remedyOf(hostname, failing)];
  const silent = failing.find(({ address, counts }) => address !== '' && counts.timeout + counts.unreachable > 0);
  if (silent === undefined) return { seen, remedy };
  const dig = `dig @${silent.address} example.com`;
  return {
    seen,
    // Another server helps whatever the cause is.
    remedy: `use a server that answers: ${replacement(hostname, failing)}`,
    possible: [
      {
        cause: `${silent.address} is down, or runs no DNS server`,
        test: `on another machine: ${dig} fails, too`,
        remedy: `repair ${silent.address}`,
      },
      {
        cause: `a firewall or a route keeps the queries of ${hostname} or its containers from it`,
        test: `on another machine: ${dig} gets an answer`,
        remedy: `let UDP and TCP 53 pass from ${hostname} and its containers to ${silent.address}`,
      },
    ],
  };
}

const failuresOf = ({ counts }: DnsServerFacts): number =>
  counts.timeout + counts.unreachable + counts.servfail + counts.refused;
const queriesOf = (server: DnsServerFacts): number => failuresOf(server) + server.counts.answered + server.counts.slow;

const goesOn = (server: DnsServerFacts, count: number, share: number): boolean =>
  count >= limits.queries &&
  count > queriesOf(server) * share &&
  (!server.isRecovered || server.quietMs < limits.quietMs);

const isFailing = (server: DnsServerFacts): boolean =>
  server.failuresInRow >= limits.queries || goesOn(server, failuresOf(server), limits.failed);

/** A single stall of the name server also delays answers, but all of them end in one period. */
const isSlow = (server: DnsServerFacts): boolean =>
  server.slowPeriods > 1 && goesOn(server, server.counts.slow, limits.slow);

function failuresText(server: DnsServerFacts): string {
  const { address, counts } = server;
  if (address === '') return 'no DNS server is configured';
  const kinds = [
    [counts.timeout, 'timed out'],
    [counts.unreachable, 'found its port closed or no route'],
    [counts.servfail, 'got SERVFAIL'],
    [counts.refused, 'got REFUSED'],
  ] as const;
  const texts = kinds.flatMap(([count, text]) => (count > 0 ? `${count} ${text}` : []));
  return `of the last ${queriesOf(server)} queries to ${address}, ${texts.join(', ')}`;
}

const resolvConf = (hostname: string): string =>
  `/etc/resolv.conf of ${hostname} (with "dns" in daemon.json: there, and restart skeind)`;

const replacement = (hostname: string, servers: readonly DnsServerFacts[]): string =>
  `replace it in ${servers.every(({ fromContainer }) => fromContainer) ? "the containers' option --dns" : resolvConf(hostname)}`;

function remedyOf(hostname: string, servers: readonly DnsServerFacts[]): string {
  const addresses = servers.flatMap(({ address }) => address || []).join(', ');
  if (addresses === '') return `name a server in ${resolvConf(hostname)}`;
  return `repair ${addresses}, or ${replacement(hostname, servers)}`;
}
