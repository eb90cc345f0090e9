/** Whether the hosts of a network know the same containers, and whether they run what the manager says. */
import type { NetworkRecord } from '../facts.ts';
import type { Finding } from '../types.ts';
import type { View } from '../view.ts';

/** One finding for each record would be too much if a host has lost a whole network. */
const maximumFindings = 10;

export function checkRecords(view: View): Finding[] {
  return [differentRecords, wrongAnnouncements, missingTasks].flatMap((check) => check(view).slice(0, maximumFindings));
}

function wrongAnnouncements(view: View): Finding[] {
  return view.hosts.flatMap(({ node: { hostname }, networks }) =>
    networks.flatMap(({ id, name, announced = { unknown: [], missing: [] } }) => [
      ...new Set(announced.unknown).values().map((address): Finding => {
        return {
          check: 'records',
          severity: 'fail',
          subject: `${hostname} announces ${address} on network ${name}, but no container has it`,
          affects: 'clients of the service to which the record belongs: some of their connections fail',
          cause: 'a record in gossip is older than the container',
          remedy: `restart skeind on ${hostname}; its containers keep running`,
        };
      }),
      ...new Set(announced.missing).values().map((address): Finding => {
        const container = view.container(id, address);
        return {
          check: 'records',
          severity: 'fail',
          subject: `${hostname} does not announce ${container} on network ${name}`,
          affects: `connections between ${container} and containers on other hosts`,
          cause: 'its record in gossip is missing',
          remedy: `restart skeind on ${hostname}; its containers keep running`,
        };
      }),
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
      return all.flatMap(({ hostname }, index): Finding[] => {
        if (hashes[index] === common) return [];
        const network = names.get(networkId) ?? networkId;
        const what = name || address;
        return [
          {
            check: 'records',
            severity: 'fail',
            subject: `${hostname} has ${hashes[index] === '' ? 'no' : 'an old'} record of ${what} on network ${network}`,
            affects: `connections from ${hostname} to ${what}`,
            cause: 'the news in gossip did not reach it',
            remedy: `restart skeind on ${hostname}; its containers keep running`,
          },
        ];
      });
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
      .map(
        ({ address }): Finding => ({
          check: 'records',
          severity: 'fail',
          subject: `${host.hostname} has no container with the address ${address} of ${name}`,
          affects: `connections to ${name}`,
          cause: 'the manager believes that the task is running',
          remedy: `docker service update --force ${name.split('.').slice(0, -1).join('.')}`,
        }),
      );
  });
}
