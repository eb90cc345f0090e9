/** `Status` of GET /networks/{id}: how many addresses of each subnet are used and free. */
import type * as api from '../../base/engine-api/index.ts';
import { contains, familyOf, lastAddress, parseAddress, parseSubnet, type Subnet } from '../../base/network/subnet.ts';
import type { Engine } from '../types.ts';
import type { NetworkView } from './network.ts';

/** Docker's counters end here. */
const largestCount = 2n ** 64n - 1n;

export function networkStatus(engine: Engine, view: NetworkView): api.Network['Status'] {
  const endpoints = Object.values(view.Containers ?? {});
  const assigned = [
    ...endpoints.flatMap(({ IPv4Address, IPv6Address }) => [IPv4Address ?? '', IPv6Address ?? '']),
    ...(view.fromStore ? assignedInSwarm(engine, view.Id) : []),
  ];
  const subnets = poolsOf(view).flatMap((pool) => {
    const subnet = parseSubnet(pool.Subnet ?? '');
    return subnet ? [[pool.Subnet, poolStatus(subnet, pool, assigned)]] : [];
  });
  return { IPAM: subnets.length > 0 ? { Subnets: Object.fromEntries(subnets) } : {} };
}

/** @returns whether the network has subnets of the address's family, and none of them contains it. */
export function isOutside(view: NetworkView, text: string): boolean {
  const address = parseAddress(text);
  if (address === undefined) return false;
  const subnets = poolsOf(view).flatMap(({ Subnet }) => parseSubnet(Subnet ?? '') ?? []);
  const ofFamily = subnets.filter(({ base }) => familyOf(base) === familyOf(address));
  return ofFamily.length > 0 && !ofFamily.some((subnet) => contains(subnet, address));
}

const poolsOf = ({ IPAM }: NetworkView) => IPAM?.Config ?? [];

function assignedInSwarm({ swarm }: Engine, networkId: string): string[] {
  return swarm.control().store.view((transaction) => [
    ...[
      ...transaction.list('task').flatMap(({ networks }) => networks),
      ...transaction.list('node').flatMap(({ attachments }) => attachments),
    ]
      .filter(({ network }) => network?.id === networkId)
      .flatMap(({ addresses }) => addresses),
    ...transaction
      .list('service')
      .flatMap(({ endpoint }) => endpoint?.virtualIps ?? [])
      .filter((virtualIp) => virtualIp.networkId === networkId)
      .map(({ addr }) => addr),
  ]);
}

/** The subnet's first address counts as used, and with IPv4 its last one. */
function poolStatus(
  subnet: Subnet,
  { IPRange, Gateway, AuxiliaryAddresses }: api.IpamConfig,
  assigned: readonly string[],
): api.SubnetStatus {
  const given = [Gateway ?? '', ...Object.values(AuxiliaryAddresses ?? {}), ...assigned].flatMap(
    (text) => parseAddress(text.split('/')[0] ?? '') ?? [],
  );
  const used = [
    ...new Set([subnet.base, ...(familyOf(subnet.base) === 'IPv4' ? [lastAddress(subnet)] : []), ...given]),
  ];
  const countIn = (range: Subnet): number => used.filter((address) => contains(range, address)).length;
  const dynamic = parseSubnet(IPRange ?? '') ?? subnet;
  const free = lastAddress(dynamic) - dynamic.base + 1n - BigInt(countIn(dynamic));
  return { IPsInUse: countIn(subnet), DynamicIPsAvailable: free < largestCount ? free : largestCount };
}
