/** Whether the hosts of a network know the same containers, and whether they run what the manager says. */
import type { NetworkRecord } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';

/** One finding for each record would be too much if a host has lost a whole network. */
const maximumFindings = 10;

const restart = (hostname: string): string => `restart skeind on ${hostname}; its containers keep running`;

const withoutContainer = findingKind(
  { name: 'record-without-container', check: 'records', reports: 'a record without a container' },
  (hostname: string, address: string, network: string) => ({
    severity: 'fail',
    subject: `${hostname} announces ${address} on network ${network}, but no container has it`,
    affects: 'clients of the service to which the record belongs: some of their connections fail',
    remedy: restart(hostname),
    about: { nodes: [hostname] },
  }),
);

const unannounced = findingKind(
  { name: 'record-missing', check: 'records', reports: 'a container that its host does not announce' },
  (hostname: string, container: string, network: string) => ({
    severity: 'fail',
    subject: `${hostname} does not announce ${container} on network ${network}`,
    affects: `connections between ${container} and containers on other hosts`,
    remedy: restart(hostname),
    about: { nodes: [hostname] },
  }),
);

const outdated = findingKind(
  { name: 'record-outdated', check: 'records', reports: "a host that lacks another one's record, or has an old one" },
  (hostname: string, state: 'no' | 'an old', what: string, network: string, others: readonly string[]) => ({
    severity: 'fail',
    subject: `${hostname} has ${state} record of ${what} on network ${network}`,
    affects: `connections from ${hostname} to ${what}`,
    seen: `it differs from ${others.slice(0, 3).join(', ')}${others.length > 3 ? ', …' : ''}`,
    remedy: `if "skein doctor --only control,members" passes, ${restart(hostname)}`,
    about: { nodes: [hostname, ...others] },
  }),
);

const withoutTask = findingKind(
  {
    name: 'task-without-container',
    check: 'records',
    reports: 'a running task whose address no container of its node has',
    explains: ['traffic'],
  },
  (hostname: string, task: string, address: string) => {
    const service = task.split('.').slice(0, -1).join('.');
    return {
      severity: 'fail',
      subject: `${hostname} has no container with the address ${address} of ${task}`,
      affects: `connections to ${task}`,
      seen: 'the manager believes that the task is running',
      remedy: `docker service update --force ${service}`,
      about: { services: [service], nodes: [hostname] },
    };
  },
);

export function checkRecords(view: View): Finding[] {
  return [differentRecords, wrongAnnouncements, missingTasks].flatMap((check) => check(view).slice(0, maximumFindings));
}

function wrongAnnouncements(view: View): Finding[] {
  return view.hosts.flatMap(({ node: { hostname }, networks }) =>
    networks.flatMap(({ id, name, announced = { unknown: [], missing: [] } }) => [
      ...[...new Set(announced.unknown)].map((address) => withoutContainer(hostname, address, name)),
      ...[...new Set(announced.missing)].map((address) => unannounced(hostname, view.container(id, address), name)),
    ]),
  );
}

const keyOf = ({ table, key }: NetworkRecord): string => `${table} ${key}`;

function differentRecords({ snapshot, hosts }: View): Finding[] {
  const names = new Map(hosts.flatMap(({ networks }) => networks.map(({ id, name }) => [id, name])));
  const byNetwork = Map.groupBy(snapshot.records ?? [], ({ networkId }) => networkId);
  return [...byNetwork].flatMap(([networkId, all]) => {
    const byHost = all.map(({ records }) => new Map(records.map((record) => [keyOf(record), record])));
    const known = new Map(byHost.flatMap((records) => [...records]));
    return [...known].flatMap(([key, { name, address }]) => {
      const hashes = byHost.map((records) => records.get(key)?.hash ?? '');
      if (new Set(hashes).size === 1) return [];
      const common = mostFrequent(hashes);
      const others = all.filter((_, index) => hashes[index] === common).map(({ hostname }) => hostname);
      const network = names.get(networkId) ?? networkId;
      return all.flatMap(({ hostname }, index) =>
        hashes[index] === common
          ? []
          : outdated(hostname, hashes[index] === '' ? 'no' : 'an old', name || address, network, others),
      );
    });
  });
}

/** @returns what most hosts have. If as many have nothing, the others are right. */
function mostFrequent(values: readonly string[]): string {
  const groups = [
    ...Map.groupBy(
      values.filter((value) => value !== ''),
      (value) => value,
    ),
  ];
  const [largest] = groups.sort(([, left], [, right]) => right.length - left.length);
  if (largest === undefined) return '';
  const [value, { length }] = largest;
  return length >= values.filter((each) => each === '').length ? value : '';
}

function missingTasks({ snapshot: { cluster }, hosts }: View): Finding[] {
  const addresses = new Map(
    hosts.map(({ node, containers }) => {
      const own = containers.flatMap(({ endpoints }) => endpoints.map(({ address }) => address));
      return [node.id, { hostname: node.hostname, own: new Set(own) }];
    }),
  );
  return (cluster?.tasks ?? []).flatMap(({ name, nodeId, running, endpoints }) => {
    const host = addresses.get(nodeId);
    // Tasks without a name stand for containers of `docker run`. They end a moment after the container.
    if (!running || name === '' || host === undefined) return [];
    return endpoints
      .filter(({ address }) => !host.own.has(address))
      .map(({ address }) => withoutTask(host.hostname, name, address));
  });
}
