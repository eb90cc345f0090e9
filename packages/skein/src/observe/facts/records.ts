/** The records of a network in gossip, and a digest to compare them between hosts. */
import { createHash } from 'node:crypto';
import { peerAddressesOf, peerTable } from '../../net/balancer/index.ts';
import type { ClusterView } from '../../net/cluster/index.ts';
import { decodeRecord, endpointTable } from '../../net/discovery/index.ts';
import { plainAddress } from '../../net/links/index.ts';
import type { LocalNetwork } from '../../net/overlay/types.ts';
import type { ContainerReport } from '../../net/sandbox/index.ts';
import type { NetworkFacts, NetworkRecord } from '../model/facts.ts';

const hashLength = 16;

/**
 * @returns all records of a network, in a fixed order. Without those of hosts that are down: a host that joined later never got
 * them.
 */
export function recordsOf(cluster: Pick<ClusterView, 'records' | 'report'>, networkId: string): NetworkRecord[] {
  const { nodeName, peers = [] } = cluster.report() ?? {};
  const living = new Set([
    nodeName,
    ...peers.filter(({ state }) => state === 'alive' || state === 'suspect').map(({ name }) => name),
  ]);
  const records = [endpointTable, peerTable].flatMap((table) =>
    [...cluster.records(table, networkId)]
      .filter(({ owner }) => living.has(owner))
      .map(({ key, value, owner }) => {
        const hash = createHash('sha256').update(owner).update(value).digest('hex').slice(0, hashLength);
        return { table, key, ...described(table, value), hash };
      }),
  );
  return records.sort((left, right) => (`${left.table} ${left.key}` < `${right.table} ${right.key}` ? -1 : 1));
}

function described(table: string, value: Uint8Array): { name: string; address: string } {
  if (table === endpointTable) {
    const record = decodeRecord(value);
    return { name: record?.name ?? '', address: record?.endpointIp ?? '' };
  }
  const { ipv4 = '' } = peerAddressesOf(value);
  return { name: ipv4, address: ipv4 };
}

/** Compares what this host announces with its endpoints. */
export function announcedOf(
  cluster: Pick<ClusterView, 'records' | 'report'>,
  { network, endpoints, loadBalancer }: LocalNetwork,
  containers: readonly ContainerReport[],
): NonNullable<NetworkFacts['announced']> {
  const self = cluster.report()?.nodeName;
  const own = (table: string) => [...cluster.records(table, network.id)].filter(({ owner }) => owner === self);
  const addresses = new Map(endpoints.map(({ endpoint }) => [endpoint.id, plainAddress(endpoint.address)]));
  if (loadBalancer !== undefined) addresses.set(loadBalancer.id, plainAddress(loadBalancer.address));
  const named = containers
    .filter(({ takesTraffic }) => takesTraffic)
    .flatMap((container) => container.endpoints.filter(({ networkId }) => networkId === network.id));
  const peers = own(peerTable);
  const names = own(endpointTable);
  const isIn = (records: readonly { key: string }[], id: string): boolean => records.some(({ key }) => key === id);
  return {
    unknown: [
      ...peers.filter(({ key }) => !addresses.has(key)).map(({ value }) => described(peerTable, value).address),
      ...names.filter(({ key }) => !addresses.has(key)).map(({ value }) => described(endpointTable, value).address),
    ],
    missing: [
      ...[...addresses].filter(([id]) => !isIn(peers, id)).map(([, address]) => address),
      ...named.filter(({ id }) => !isIn(names, id)).map(({ address }) => plainAddress(address)),
    ],
  };
}

export function digestOf(records: readonly NetworkRecord[]): string {
  const hash = createHash('sha256');
  for (const { table, key, hash: text } of records) hash.update(`${table} ${key} ${text}\n`);
  return hash.digest('hex').slice(0, hashLength);
}
