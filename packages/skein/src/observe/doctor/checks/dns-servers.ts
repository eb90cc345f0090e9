/** The DNS servers that answer the containers' queries for outside names. */
import type { DnsServerFacts } from '../connection-facts.ts';
import type { HostFacts } from '../facts.ts';
import type { Finding } from '../types.ts';
import type { View } from '../view.ts';

/** Shares, the number below which a share says little, and the time without trouble that ends a finding. */
const limits = { failed: 0.1, slow: 0.25, queries: 5, quietMs: 15_000 } as const;
const common = { check: 'names', severity: 'warn' } as const;

export const checkDnsServers = (view: View): Finding[] => view.hosts.flatMap(findingsOf);

function findingsOf({ node: { hostname }, outsideNames, dnsServers, nameServerError }: HostFacts): Finding[] {
  if (nameServerError !== undefined) {
    const subject = `${hostname}: the name server does not answer`;
    const affects = `containers on ${hostname}: their lookups wait`;
    const remedy = `skeind replaces it within 20 s. If this stays, read that log on ${hostname}`;
    return [{ check: 'names', severity: 'fail', subject, affects, cause: nameServerError, remedy }];
  }
  const noServer = `${hostname}: no DNS server answers queries for outside names`;
  // An earlier release has only the sums.
  if (dnsServers === undefined) {
    if (outsideNames.answered > 0 || outsideNames.failed < limits.queries) return [];
    const affects = `${outsideNames.failed} queries of containers in the last 5 min`;
    const remedy = `on ${hostname}, test the servers in /etc/resolv.conf: dig @SERVER example.com`;
    return [{ ...common, subject: noServer, affects, remedy }];
  }
  const failing = dnsServers.filter(isFailing);
  if (failing.length > 0 && dnsServers.every(({ failuresInRow }) => failuresInRow > 0)) {
    const affects = `containers on ${hostname} that look up outside names`;
    const cause = dnsServers.map(failuresText).join('; ');
    return [{ ...common, subject: noServer, affects, cause, remedy: remedyOf(hostname, failing) }];
  }
  return dnsServers.flatMap((server): Finding | [] => {
    const { address, counts, slowestMs } = server;
    const subject = `${hostname}: DNS server ${address || '(none)'}`;
    const affects = `containers on ${hostname} that look up outside names: they wait, or get no address`;
    const remedy = remedyOf(hostname, [server]);
    if (failing.includes(server))
      return { ...common, subject: `${subject} fails`, affects, cause: failuresText(server), remedy };
    if (!isSlow(server)) return [];
    const share = `${counts.slow} of the last ${queriesOf(server)} queries`;
    const cause = `${address} took 0.5 to ${(slowestMs / 1000).toFixed(1)} s for ${share}`;
    return { ...common, subject: `${subject} is slow`, affects, cause, remedy };
  });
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

function remedyOf(hostname: string, servers: readonly DnsServerFacts[]): string {
  const addresses = servers.flatMap(({ address }) => address || []).join(', ');
  const file = `/etc/resolv.conf of ${hostname} (with "dns" in daemon.json: there, and restart skeind)`;
  if (addresses === '') return `name a server in ${file}`;
  const place = servers.every(({ fromContainer }) => fromContainer) ? "the containers' option --dns" : file;
  return `repair ${addresses}, or replace it in ${place}`;
}
