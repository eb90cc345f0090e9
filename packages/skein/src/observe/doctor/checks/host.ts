/** The host itself: limited tables, clock, certificate. */
import type { HostFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';

const fullShare = 0.8;
const clockToleranceMs = 5_000;
/** Certificates are renewed at 50 to 80 % of their validity. */
const lateRenewal = 0.85;

const tableFull = findingKind(
  { name: 'kernel-table-full', check: 'host', reports: 'a table of the kernel that is over 80 % full' },
  (hostname: string, { name, used, limit, setting }: HostFacts['limits'][number]) => ({
    severity: used >= limit ? 'fail' : 'warn',
    subject: `${hostname}: ${name} is almost full`,
    affects: 'new connections of this host fail when it is full',
    seen: `${used} of ${limit} entries are in use`,
    remedy: setting.includes('.')
      ? `on ${hostname}: sysctl -w ${setting}=${2 * limit}`
      : `raise ${setting} in the unit skein.service on ${hostname}`,
    about: { nodes: [hostname] },
  }),
);

const clockOff = findingKind(
  { name: 'clock-off', check: 'host', reports: 'a clock that is 5 s off' },
  (hostname: string, offsetMs: number, asker: string) => ({
    severity: 'warn',
    subject: `${hostname}: its clock is ${offsetMs > 0 ? 'ahead' : 'behind'}`,
    affects: 'certificates may be refused, and logs have the wrong order',
    seen: `it differs by ${Math.round(Math.abs(offsetMs) / 1000)} s from the clock of ${asker}`,
    possible: [hostname, asker].map((host) => ({
      cause: `the clock of ${host} is wrong`,
      test: `on ${host}: timedatectl shows "System clock synchronized: no"`,
      remedy: `on ${host}: timedatectl set-ntp true`,
    })),
    about: { nodes: [hostname, asker] },
  }),
);

const notRenewed = findingKind(
  {
    name: 'node-certificate-old',
    check: 'host',
    reports: 'a node certificate that was not renewed after 85 % of its validity',
    explains: ['node-unheard', 'node-without-session'],
  },
  (hostname: string, until: number, now: number) => ({
    severity: now >= until ? 'fail' : 'warn',
    subject: `${hostname}: its node certificate was not renewed`,
    affects: 'the node loses its connection to the managers when the certificate ends',
    seen: `it ends on ${new Date(until).toISOString().slice(0, 16).replace('T', ' ')} UTC`,
    remedy: `read why on ${hostname}: journalctl -u skein | grep -i certificate`,
    about: { nodes: [hostname] },
  }),
);

export function checkHost({ hosts, snapshot }: View): Finding[] {
  return hosts.flatMap((host) => [
    ...fullTables(host),
    ...wrongClock(host, snapshot.node.hostname),
    ...oldCertificate(host),
  ]);
}

function fullTables({ node: { hostname }, limits, condition }: HostFacts): Finding[] {
  return (
    limits
      // A node's condition already covers the daemon's open files.
      .filter(({ setting }) => !condition || setting !== 'LimitNOFILE')
      .filter(({ used, limit }) => used > fullShare * limit)
      .map((table) => tableFull(hostname, table))
  );
}

function wrongClock({ node: { hostname }, clockOffsetMs = 0 }: HostFacts, asker: string): Finding[] {
  return Math.abs(clockOffsetMs) < clockToleranceMs ? [] : [clockOff(hostname, clockOffsetMs, asker)];
}

function oldCertificate({ node: { hostname }, certificate, time }: HostFacts): Finding[] {
  if (certificate === null) return [];
  const { from, until } = certificate;
  return time < from + lateRenewal * (until - from) ? [] : [notRenewed(hostname, until, time)];
}
