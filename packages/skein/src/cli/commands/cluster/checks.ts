/** Finds the obstacles and warnings for hosts that should run Skein. Pure. */
import { humanSize } from '../../output/index.ts';
import { program } from '../../program.ts';
import { compareVersions, type Package } from './deb.ts';
import type { Facts } from './survey.ts';

export interface Checked {
  readonly server: { readonly name: string };
  readonly facts: Facts;
}

const architectures = ['amd64', 'arm64'];
const programs = ['systemd', 'apt-get', 'ip', 'perl'];
const oldestKernel = '5.15';
const oldestTestedKernel = '6.1';
/** The package, its files, and those of containerd and etcd. */
const neededBytes = 500e6;
/** The doctor's limit. */
const clockLimitMs = 5_000;
const ownClockLimitMs = 60_000;

const isOlder = (version: string, other: string): boolean => compareVersions(version, other) < 0;
const kernelOf = ({ kernel }: Facts): string => /^[\d.]*/.exec(kernel)?.[0] ?? '';
const said = (name: string, texts: readonly (string | false)[]): string[] =>
  texts.flatMap((text) => (text ? [`${name} ${text}`] : []));

/** The other checks, and the choice of a package, make no sense on such a host. */
export function unsupported({ server, facts }: Checked): string[] {
  const missing = facts.lacks.filter((name) => programs.includes(name));
  if (missing.length > 0)
    return [`${server.name} runs ${facts.system} without ${missing.join(', ')}: use Debian or Ubuntu with systemd`];
  return said(server.name, [
    !architectures.includes(facts.architecture) && `is ${facts.architecture}: use ${architectures.join(' or ')}`,
  ]);
}

export function packageObstacles({ server, facts }: Checked, deb: Pick<Package, 'version' | 'glibc'>): string[] {
  const { installed, isHeld, glibc, freeBytes } = facts;
  return said(server.name, [
    isOlder(glibc, deb.glibc) &&
      `has glibc ${glibc}, but Skein needs ${deb.glibc}: use a later system than ${facts.system}`,
    installed !== deb.version &&
      freeBytes < neededBytes &&
      `has ${humanSize(freeBytes)} of free disk space: the installation needs ${humanSize(neededBytes)}`,
    installed !== deb.version && isHeld && 'has its package on hold: run "apt-mark unhold skein" there',
    installed !== '' &&
      isOlder(deb.version, installed) &&
      `has Skein ${installed}, which is newer than the package's ${deb.version}: give --package with that version or a later one`,
  ]);
}

/** For a host that is to join a swarm. */
export function newcomerObstacles({ server, facts }: Checked): string[] {
  const missing = facts.lacks.filter((name) => name !== 'wireguard');
  return said(server.name, [
    isOlder(kernelOf(facts), oldestKernel) && `has Linux ${facts.kernel}: install ${oldestKernel} or later`,
    missing.length > 0 && `has a kernel without ${missing.join(', ')}: use the distribution's kernel, and no container`,
    facts.docker === 'swarm' &&
      `is in a swarm of Docker: take that over with "${program} migrate", or run "docker swarm leave" there`,
    !facts.swarm &&
      facts.hasSwarmFiles &&
      'has the files of a swarm, but its daemon does not answer: see "systemctl status skein" there',
  ]);
}

export const hasWireguard = ({ facts }: Checked): boolean => !facts.lacks.includes('wireguard');

/** @param wayOut how the user chooses VXLAN. */
export const wireguardObstacles = (hosts: readonly Checked[], wayOut = 'give --data-path vxlan'): string[] =>
  hosts
    .filter((host) => !hasWireguard(host))
    .map(
      ({ server }) =>
        `${server.name} has a kernel without WireGuard or IPv6: use the distribution's kernel, or ${wayOut} to send plaintext between the hosts`,
    );

/** @param taken the host names of the swarm's other nodes. */
export function nameObstacles(hosts: readonly Checked[], taken: readonly string[]): string[] {
  return [...Map.groupBy(hosts, ({ facts }) => facts.hostname)].flatMap(([hostname, group]) => {
    const names = [...group.map(({ server }) => server.name), ...(taken.includes(hostname) ? ['another node'] : [])];
    const remedy = 'give each host once, or rename one with "hostnamectl set-hostname NAME"';
    return names.length > 1 ? [`${names.join(' and ')} have the same host name, ${hostname}: ${remedy}`] : [];
  });
}

const medianClock = (hosts: readonly Checked[]): number =>
  hosts
    .map(({ facts }) => facts.clockMs)
    .sort((a, b) => a - b)
    // Of the two in the middle, the one that agrees better with this machine.
    .slice((hosts.length - 1) >> 1, (hosts.length >> 1) + 1)
    .reduce((best, next) => (Math.abs(next) < Math.abs(best) ? next : best));

const offset = (ms: number): string => `${Math.round(Math.abs(ms) / 1000)} s ${ms > 0 ? 'ahead of' : 'behind'}`;

/** The hosts are compared with each other, because this machine's clock may be the wrong one. */
export function clockObstacles(hosts: readonly Checked[]): string[] {
  const median = medianClock(hosts);
  return hosts
    .filter(({ facts }) => Math.abs(facts.clockMs - median) > clockLimitMs)
    .map(
      ({ server, facts }) =>
        `the clock of ${server.name} is ${offset(facts.clockMs - median)} the others: run "timedatectl set-ntp true" there`,
    );
}

export function notesOn(hosts: readonly Checked[]): string[] {
  const median = medianClock(hosts);
  return [
    ...hosts.flatMap(({ server, facts }) =>
      said(server.name, [
        facts.docker === 'installed' && 'has Docker. It stays as it is, and Skein runs beside it',
        isOlder(kernelOf(facts), oldestTestedKernel) && `has Linux ${facts.kernel}, on which Skein is not tested`,
      ]),
    ),
    ...(Math.abs(median) > ownClockLimitMs ? [`the hosts' clocks are ${offset(median)} this machine's`] : []),
  ];
}
