/** The host itself: limited tables, clock, certificate. */
import type { HostFacts } from '../facts.ts';
import type { Finding } from '../types.ts';
import type { View } from '../view.ts';

const fullShare = 0.8;
const clockToleranceMs = 5_000;
/** Certificates are renewed at 50 to 80 % of their validity. */
const lateRenewal = 0.85;

export function checkHost({ hosts }: View): Finding[] {
  return hosts.flatMap((host) => [...fullTables(host), ...wrongClock(host), ...oldCertificate(host)]);
}

function fullTables({ node: { hostname }, limits, condition }: HostFacts): Finding[] {
  return (
    limits
      // A node's condition already covers the daemon's open files.
      .filter(({ setting }) => !condition || setting !== 'LimitNOFILE')
      .filter(({ used, limit }) => used > fullShare * limit)
      .map(({ name, used, limit, setting }) => ({
        check: 'host',
        severity: used >= limit ? 'fail' : 'warn',
        subject: `${hostname}: ${name} is almost full`,
        affects: 'new connections of this host fail when it is full',
        cause: `${used} of ${limit} entries are in use`,
        remedy: setting.includes('.')
          ? `on ${hostname}: sysctl -w ${setting}=${2 * limit}`
          : `raise ${setting} in the unit skein.service on ${hostname}`,
      }))
  );
}

function wrongClock({ node: { hostname }, clockOffsetMs = 0 }: HostFacts): Finding[] {
  if (Math.abs(clockOffsetMs) < clockToleranceMs) return [];
  const seconds = Math.round(Math.abs(clockOffsetMs) / 1000);
  return [
    {
      check: 'host',
      severity: 'warn',
      subject: `${hostname}: its clock is ${clockOffsetMs > 0 ? 'ahead' : 'behind'}`,
      affects: 'certificates may be refused, and logs have the wrong order',
      cause: `it differs by ${seconds} s from the clock of the node that was asked`,
      remedy: `on ${hostname}: timedatectl set-ntp true`,
    },
  ];
}

function oldCertificate({ node: { hostname }, certificate, time }: HostFacts): Finding[] {
  if (certificate === null) return [];
  const { from, until } = certificate;
  if (time < from + lateRenewal * (until - from)) return [];
  const end = new Date(until).toISOString().slice(0, 16).replace('T', ' ');
  return [
    {
      check: 'host',
      severity: time >= until ? 'fail' : 'warn',
      subject: `${hostname}: its node certificate was not renewed`,
      affects: 'the node loses its connection to the managers when the certificate ends',
      cause: `it ends on ${end} UTC`,
      remedy: `check that ${hostname} reaches a manager on TCP 2377, then restart skeind there`,
    },
  ];
}
