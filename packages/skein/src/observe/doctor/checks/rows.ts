/** Forwarding rows, and the links, addresses and routes of containers. */
import type { ContainerFacts, HostFacts, NetworkFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import { aboutContainer, plural, shortName, type View } from '../view.ts';

/** Repairs within an hour that are only worth a note, such as those after a reload of the firewall. */
export const tolerableRepairs = 3;
export const hourMs = 3_600_000;
/** A series of events has ended after twice its usual pause, but not sooner than this. */
const calmMs = 60_000;

/** @returns the events of the last hour, or 0 if they have ended. */
export function recent(times: readonly number[], now: number): number {
  const events = times.filter((time) => time > now - hourMs).sort((a, b) => a - b);
  const pauses = events.slice(1).map((time, index) => time - (events[index] ?? time));
  const usual = pauses.sort((a, b) => a - b)[Math.floor(pauses.length / 2)] ?? 0;
  return now - (events.at(-1) ?? now) > Math.max(calmMs, 2 * usual) ? 0 : events.length;
}

const wrongRows = findingKind(
  { name: 'rows-wrong', check: 'rows', reports: 'wrong forwarding entries', explains: ['rows-deleted'] },
  (view: View, hostname: string, { id, name, rows }: NetworkFacts) => {
    const evidence = rows.map(({ table, key, expected, actual }) => {
      const difference = expected === undefined && actual === undefined ? 'differs from the records' : '';
      const values = `is ${actual ?? 'missing'}, should be ${expected ?? 'missing'}`;
      return `${table}: ${key} ${difference || values}`;
    });
    const peers = [...new Set(rows.map(({ key }) => view.container(id, key)))];
    return {
      severity: 'fail',
      subject: `${hostname}: forwarding rows of network ${name} are wrong`,
      affects: `connections from ${hostname} to ${peers.slice(0, 3).join(', ')}${peers.length > 3 ? ', …' : ''}`,
      seen: `${plural(rows.length, 'row')}, the first: ${evidence[0]}`,
      possible: [
        {
          cause: 'another program keeps changing them',
          test: `on ${hostname}: journalctl -u skein shows repairs, and no errors`,
          remedy: excludeNamespaces(hostname),
        },
        { cause: 'skeind cannot write them', test: `on ${hostname}: journalctl -u skein shows the kernel's error` },
      ],
      evidence,
      about: { nodes: [hostname] },
    };
  },
);

const deletedRows = findingKind(
  { name: 'rows-deleted', check: 'rows', reports: 'forwarding entries that were restored over 3 times in an hour' },
  (hostname: string, network: string, count: number) => ({
    severity: 'warn',
    subject: `${hostname}: another program deletes forwarding rows of network ${network}`,
    affects: 'packets to containers on other hosts are lost until skeind restores the rows',
    seen: `skeind restored them ${count} times in the last hour`,
    remedy: excludeNamespaces(hostname),
    about: { nodes: [hostname] },
  }),
);

const changedInterface = findingKind(
  {
    name: 'interface-changed',
    check: 'rows',
    reports: "a container's interface that was changed",
    explains: ['traffic'],
  },
  (
    view: View,
    hostname: string,
    container: ContainerFacts,
    { network, faults }: ContainerFacts['endpoints'][number],
  ) => ({
    severity: 'fail',
    subject: `${shortName(container)} on ${hostname}: its interface on network ${network} was changed`,
    affects: `connections of ${shortName(container)} on network ${network}`,
    seen: faults.join('; '),
    remedy: view.renew(container),
    evidence: faults,
    about: aboutContainer(container, hostname),
  }),
);

const excludeNamespaces = (hostname: string): string =>
  `find the program that manages links or neighbours on ${hostname}, and exclude Skein's namespaces`;

export function checkRows(view: View): Finding[] {
  return view.hosts.flatMap((host) => [
    ...host.networks.flatMap((network) => networkFindings(view, host, network)),
    ...view
      .containersOf(host)
      .flatMap((container) =>
        container.endpoints
          .filter(({ faults }) => faults.length > 0)
          .map((endpoint) => changedInterface(view, host.node.hostname, container, endpoint)),
      ),
  ]);
}

function networkFindings(view: View, { node: { hostname }, time }: HostFacts, network: NetworkFacts): Finding[] {
  const count = recent(network.repairs, time);
  return [
    ...(network.rows.length > 0 ? [wrongRows(view, hostname, network)] : []),
    ...(count > tolerableRepairs ? [deletedRows(hostname, network.name, count)] : []),
  ];
}
