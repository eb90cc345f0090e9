/** Skein's links that other programs change: single repairs, repeated ones, and those that fail. */

import { renewCommand } from '../../causes/remedies.ts';
import type { ContainerFacts, HostFacts } from '../../model/facts.ts';
import type { Finding, Possibility } from '../../model/findings.ts';
import type { LinkFacts, LinkIncidentFacts } from '../../model/link-facts.ts';
import { findingKind } from '../kind.ts';
import { plural, shortName, type View } from '../view.ts';
import { hourMs, recent, tolerableRepairs } from './rows.ts';

type Fault = LinkFacts['faults'][number];

/** Repairs within this time have one cause: a deleted bridge takes all its ports with it. */
const sameChangeMs = 900;
const mostEvidence = 10;

const restored = findingKind(
  {
    name: 'link-restored',
    check: 'rows',
    reports: 'a link of Skein was changed in the last hour, and skeind restored it',
  },
  (host: HostFacts, repairs: readonly LinkIncidentFacts[], first: LinkIncidentFacts, others: number) => ({
    severity: 'note',
    subject: `${host.node.hostname}: skeind restored ${nameOf(host, first)}, which ${first.damage.join(' and ')}${others > 0 ? `, and ${plural(others, 'other link')}` : ''}`,
    seen: `the last change was at ${new Date(first.time).toISOString()}`,
    possible: programs(host, repairs),
    about: aboutOf(host, repairs),
    evidence: evidenceOf(host, repairs),
  }),
);

const keepsChanging = findingKind(
  { name: 'links-changed', check: 'rows', reports: "Skein's links on a host were restored over 3 times in an hour" },
  (host: HostFacts, repairs: readonly LinkIncidentFacts[], count: number) => ({
    severity: 'warn',
    subject: `${host.node.hostname}: another program keeps changing Skein's links`,
    affects: 'connections over these links, until skeind has restored them: after many repairs, it waits up to 30 s',
    seen: `skeind restored links ${count} times in the last hour; the last time, ${evidenceOf(host, repairs).at(-1)}`,
    possible: programs(host, repairs),
    about: aboutOf(host, repairs),
    evidence: evidenceOf(host, repairs),
  }),
);

const portDeleted = findingKind(
  {
    name: 'port-deleted',
    check: 'rows',
    reports: "a container's link to a bridge of its host was deleted",
    explains: ['traffic'],
  },
  (host: HostFacts, fault: Fault, container: ContainerFacts) => ({
    severity: 'fail',
    subject: `${host.node.hostname}: ${nameOf(host, fault)} was deleted`,
    affects: `connections of ${shortName(container)} through ${fault.bridge}`,
    seen: fault.error,
    remedy: renewCommand(container),
    about: aboutOf(host, [fault]),
  }),
);

const notRestored = findingKind(
  {
    name: 'link-not-restored',
    check: 'rows',
    reports: 'a link of Skein was changed, and skeind cannot restore it',
    explains: ['traffic'],
  },
  (host: HostFacts, fault: Fault) => ({
    severity: 'fail',
    subject: `${host.node.hostname}: skeind cannot restore ${nameOf(host, fault)}`,
    affects: 'connections over this link',
    seen: [...fault.damage.map((text) => `it ${text}`), `the repair failed: ${fault.error}`].join('; '),
    remedy: `on ${host.node.hostname}, look with "ip -d address" and "ip route" for what is in the way, such as another program's link or route, and remove it. skeind tries again within 30 s`,
    about: aboutOf(host, [fault]),
  }),
);

export function checkLinks(view: View): Finding[] {
  return view.hosts.flatMap((host) => [...faultsOf(host), ...repairsOf(host)]);
}

function faultsOf(host: HostFacts): Finding[] {
  const faults = host.links?.faults ?? [];
  const isBroken = (name: string | undefined, place: string): boolean =>
    faults.some((each) => each.link === name && each.place === place && each.damage.length > 0);
  return faults.flatMap((fault) => {
    const container = containerOf(host, fault);
    if (!fault.isDeleted || fault.containerId === undefined)
      return isBroken(fault.bridge, fault.place) ? [] : notRestored(host, fault);
    // A container may delete its own interface, and another check reports those on overlay networks.
    return container === undefined || container.filtersPackets || fault.place !== ''
      ? []
      : portDeleted(host, fault, container);
  });
}

function repairsOf(host: HostFacts): Finding[] {
  const repairs = host.links?.repairs.filter(({ time }) => time > host.time - hourMs) ?? [];
  const changes = byChange(repairs);
  const [first, ...more] = changes.at(-1) ?? [];
  if (first === undefined) return [];
  const count = recent(
    changes.map((change) => change[0]?.time ?? 0),
    host.time,
  );
  return [count > tolerableRepairs ? keepsChanging(host, repairs, count) : restored(host, repairs, first, more.length)];
}

/** A link that is repaired again belongs to a new change, however soon. */
function byChange(repairs: readonly LinkIncidentFacts[]): LinkIncidentFacts[][] {
  const changes: LinkIncidentFacts[][] = [];
  for (const repair of repairs) {
    const last = changes.at(-1) ?? [];
    const isSoon = repair.time - (last.at(-1)?.time ?? -Infinity) < sameChangeMs;
    if (isSoon && !last.some(({ link, place }) => link === repair.link && place === repair.place)) last.push(repair);
    else changes.push([repair]);
  }
  return changes;
}

const containerOf = ({ containers }: HostFacts, { containerId }: LinkIncidentFacts): ContainerFacts | undefined =>
  containers.find(({ id }) => id === containerId);

/** @returns `the link veth1234567 of web.1 on docker_gwbridge`. */
function nameOf(host: HostFacts, incident: LinkIncidentFacts): string {
  const { link, bridge, place, damage } = incident;
  const container = containerOf(host, incident);
  const namesBridge = bridge === undefined || damage.some((text) => text.endsWith(bridge));
  const parts = [container && `of ${shortName(container)}`, !namesBridge && `on ${bridge}`, place && `in ${place}`];
  return ['the link', link, ...parts].filter(Boolean).join(' ');
}

const evidenceOf = (host: HostFacts, repairs: readonly LinkIncidentFacts[]): string[] =>
  repairs.slice(-mostEvidence).map((each) => `${nameOf(host, each)} ${each.damage.join(' and ')}`);

function aboutOf(host: HostFacts, incidents: readonly LinkIncidentFacts[]): NonNullable<Finding['about']> {
  const containers = incidents.flatMap((each) => containerOf(host, each) ?? []);
  return {
    services: [...new Set(containers.map(({ service, name }) => service || name))],
    nodes: [host.node.hostname],
  };
}

/** The kernel does not tell who has changed a link. Network managers only see the host's namespace. */
function programs({ node: { hostname } }: HostFacts, repairs: readonly LinkIncidentFacts[]): Possibility[] {
  const script = {
    cause: 'a script or an administrator changes links',
    test: `on ${hostname}: journalctl --since -1h, at the times of "restored the link"`,
  };
  const onHost = repairs.filter(({ place }) => place === '');
  if (onHost.length === 0) return [script];
  const bridges = onHost.map(({ bridge, link }) => bridge ?? link).filter((name) => !name.startsWith('skein'));
  const patterns = [...new Set(['veth*', 'skein*', 'docker_gwbridge', ...bridges])];
  const isManaged = `does not list Skein's links as "unmanaged"`;
  return [
    {
      cause: 'NetworkManager manages them',
      test: `on ${hostname}: "nmcli device status" ${isManaged}`,
      remedy: `put the lines "[keyfile]" and "unmanaged-devices+=${patterns.map((each) => `interface-name:${each}`).join(';')}" into /etc/NetworkManager/conf.d/skein.conf, and run: systemctl reload NetworkManager`,
    },
    {
      cause: 'systemd-networkd manages them, perhaps for netplan',
      test: `on ${hostname}: "networkctl" ${isManaged}`,
      remedy: `put the lines "[Match]", "Name=${patterns.join(' ')}", "[Link]" and "Unmanaged=yes" into /etc/systemd/network/00-skein.network, and run: networkctl reload`,
    },
    {
      cause: 'dhcpcd or connman manages them',
      test: `on ${hostname}: "pgrep -a 'dhcpcd|connmand'" lists one`,
      remedy: `add "denyinterfaces ${patterns.join(' ')}" to /etc/dhcpcd.conf, or these names without * to NetworkInterfaceBlacklist in /etc/connman/main.conf, and restart the program`,
    },
    script,
  ];
}
