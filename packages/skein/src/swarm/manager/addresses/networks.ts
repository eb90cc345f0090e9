import { clone, create } from '@bufbuild/protobuf';
import { RpcError, rpcInvalid } from '../../../base/index.ts';
import { proxyName, skeinLabels } from '../../../base/labels/index.ts';
import {
  contains,
  type Family,
  familyOf,
  formatAddress,
  formatSubnet,
  overlaps,
  parseAddress,
  parseSubnet,
  type Subnet,
} from '../../../base/network/subnet.ts';
import type { Cluster, Network, NetworkAttachment } from '../../../base/swarmkit/gen/objects_pb.js';
import type { TaskSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import {
  DriverSchema,
  type HostNetwork,
  type IPAMConfig,
  IPAMConfig_AddressFamily,
  IPAMConfigSchema,
  IPAMOptionsSchema,
} from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { isAlive } from '../model/tasks.ts';
import { type HostSubnet, hostSubnets, type LocalRoute, mtuOption, underlayMtu } from './hosts.ts';
import { addressPools, firstFreeSubnet } from './pools.ts';
import { ipv6SubnetSpace, type Quarantine, subnetSpace, vxlanSpace } from './quarantine.ts';
import { uniqueLocalSubnet } from './unique-local.ts';
import { parseVxlanIds, vxlanIdsOption } from './vxlan.ts';

/** The driver of networks that span nodes. */
export const overlayDriver = 'overlay';
/** Label of the networks `bridge` and `host`, which each node has locally (swarmkit networkallocator). */
export const predefinedLabel = 'com.docker.swarm.predefined';
/** IPAM driver shown in API answers (libnetwork ipamapi.DefaultIPAM). */
export const defaultIpamDriver = 'default';
/** Range of automatic VXLAN IDs (libnetwork ovmanager: vxlanIDStart, vxlanIDEnd). */
const firstVxlanId = 4096;
const lastVxlanId = 2 ** 24 - 1;
/** The longest prefixes with room for a gateway, a virtual IP or node, and a task. */
const longestPrefix = { IPv4: 30, IPv6: 126 } as const;

export interface NetworkAllocationOptions {
  /** The prefix length of automatic subnets, in place of the swarm's. */
  readonly subnetSize?: number | undefined;
  readonly localRoutes?: (() => readonly LocalRoute[]) | undefined;
  /** The network of the first manager's host, for the ingress network of a new swarm. */
  readonly firstHost?: Pick<HostNetwork, 'mtu' | 'wireguardMtu'> | undefined;
  /** Recently allocated and freed values. Without it, the lowest free value is used. */
  readonly quarantine?: Quarantine | undefined;
  readonly warn?: (message: string) => void;
}

export function networkName(network: Network): string {
  return network.spec?.annotations?.name ?? '';
}

/** @returns whether the cluster allocates a network's addresses. Other networks are left to a driver on each node. */
export function isOverlay(network: Network): boolean {
  return (network.spec?.driverConfig?.name || overlayDriver) === overlayDriver;
}

/** @returns whether it is `host` or `bridge`, which every node has. */
export const isPredefined = ({ spec }: Network): boolean => spec?.annotations?.labels[predefinedLabel] === 'true';

export function findIngress(tx: ReadTransaction): Network | undefined {
  return tx.list('network').find((network) => network.spec?.ingress);
}

/** An earlier release may have given a user's network that name. */
export const isProxyNetwork = ({ spec }: Network): boolean =>
  spec?.annotations?.name === proxyName && skeinLabels.httpsNetwork.key in spec.annotations.labels;

/** @returns the network of the HTTPS proxy, if tasks with this spec belong on it. @throws RpcError if it is missing. */
export function proxyNetworksOf(tx: ReadTransaction, spec: TaskSpec | undefined): Network[] {
  if (!spec?.https) return [];
  const network = tx.findByName('network', proxyName);
  if (network && isProxyNetwork(network)) return [network];
  throw new RpcError('FailedPrecondition', `the network ${proxyName} of the HTTPS proxy is missing`);
}

/** @returns whether an address belongs to one of a network's subnets. */
export function isAddressOf(network: Network, text: string): boolean {
  const address = parseAddress(text);
  return address !== undefined && allocatedSubnets(network).some((subnet) => contains(subnet, address));
}

/** The network that holds a subnet or VXLAN ID. */
interface Holding {
  readonly owner: Network;
  readonly subnets: readonly Subnet[];
  readonly vxlanIds: readonly number[];
}

/**
 * Allocates a network's subnets, gateways and VXLAN IDs, and writes them to `ipam` and `driver_state` of the given
 * object. Requested values are checked against those in use. A removed network keeps its own until its last task has
 * ended. Subnets that the network already has may overlap routes of this host.
 * @throws RpcError InvalidArgument, FailedPrecondition
 */
export function allocateNetwork(tx: ReadTransaction, network: Network, options: NetworkAllocationOptions = {}): void {
  const driver = network.spec?.driverConfig;
  if (!isOverlay(network)) {
    network.driverState = create(DriverSchema, { name: driver?.name ?? '', options: driver?.options ?? {} });
    network.ipam = create(IPAMOptionsSchema, { driver: create(DriverSchema) });
    return;
  }
  const holdings = allHoldings(tx).filter((holding) => holding.owner.id !== network.id);
  const given = configsOfFamily(network, 'IPv4');
  const ipv4 = (given.length > 0 ? given : [create(IPAMConfigSchema)]).map((config) =>
    config.subnet
      ? explicitSubnet(tx, network, config, holdings, options)
      : automaticSubnet(tx, network, config, holdings, options),
  );
  const ipv6 = ipv6Configs(network, ipv4.length).map((config, place) =>
    config
      ? explicitSubnet(tx, network, config, holdings, options)
      : allocatedConfig(localSubnet(tx, network, place, holdings, options.quarantine), create(IPAMConfigSchema)),
  );
  // IPv4 first: libnetwork matches subnets with VXLAN IDs by position.
  const allocated = [...ipv4, ...ipv6];
  refuseOwnOverlap(network, allocated);
  const vxlanIds = allocateVxlanIds(network, ipv4.length, holdings, options.quarantine);
  network.ipam = create(IPAMOptionsSchema, {
    driver: create(DriverSchema, { name: defaultIpamDriver, options: network.spec?.ipam?.driver?.options ?? {} }),
    configs: allocated,
  });
  network.driverState = create(DriverSchema, {
    name: overlayDriver,
    options: {
      ...driver?.options,
      ...commonMtu(tx, network, options),
      [vxlanIdsOption]: vxlanIds.join(','),
    },
  });
}

/**
 * Without the option, each node would choose for itself, and drop the larger packets of the others. dockerd
 * reads it too. A network that is in use keeps what it has.
 */
function commonMtu(tx: ReadTransaction, network: Network, options: NetworkAllocationOptions): Record<string, string> {
  const mtu = network.driverState
    ? network.driverState.options[mtuOption]
    : String(Number(network.spec?.driverConfig?.options[mtuOption]) || underlayMtu(tx, options.firstHost));
  return mtu === undefined ? {} : { [mtuOption]: mtu };
}

/** @returns a network's allocated subnets. */
export function allocatedSubnets(network: Network): Subnet[] {
  return (network.ipam?.configs ?? []).flatMap((config) => parseSubnet(config.subnet) ?? []);
}

function configsOfFamily(network: Network, family: Family): IPAMConfig[] {
  const isIpv6 = (config: IPAMConfig) => config.family === IPAMConfig_AddressFamily.IPV6 || config.subnet.includes(':');
  return (network.spec?.ipam?.configs ?? []).filter((config) => isIpv6(config) === (family === 'IPv6'));
}

/**
 * Each IPv6 subnet shares the VXLAN of the IPv4 subnet at the same position, because an endpoint has one link for both.
 * @returns the requested IPv6 config for each IPv4 subnet, undefined for an automatic one. Empty if IPv6 is off.
 */
function ipv6Configs(network: Network, count: number): (IPAMConfig | undefined)[] {
  const given = configsOfFamily(network, 'IPv6');
  const name = networkName(network);
  const [some] = given;
  if (!network.spec?.ipv6Enabled) {
    if (!some) return [];
    throw rpcInvalid(`network ${name}: subnet ${some.subnet} is IPv6: enable it with --ipv6`);
  }
  if (given.length > count)
    throw rpcInvalid(
      `network ${name} has ${given.length} IPv6 subnets for ${count} of IPv4: give at most one for each, as the two share a VXLAN`,
    );
  return Array.from({ length: count }, (_, place) => (given[place]?.subnet ? given[place] : undefined));
}

/** All subnets and VXLAN IDs in use: by networks, and by tasks and nodes that are still on a removed network. */
function allHoldings(tx: ReadTransaction): Holding[] {
  const networks = new Map(tx.list('network').map((network) => [network.id, network]));
  const attached = (attachments: readonly NetworkAttachment[]) => {
    for (const { network } of attachments) if (network && !networks.has(network.id)) networks.set(network.id, network);
  };
  const onRemoved = <T extends 'task' | 'node'>(table: T) =>
    tx.networksInUse(table).flatMap((id) => (networks.has(id) ? [] : tx.onNetwork(table, id)));
  for (const task of onRemoved('task')) if (isAlive(task)) attached(task.networks);
  for (const node of onRemoved('node')) attached(node.attachments);
  return [...networks.values()].map((owner) => ({
    owner,
    subnets: allocatedSubnets(owner),
    vxlanIds: parseVxlanIds(owner.driverState?.options[vxlanIdsOption]),
  }));
}

function explicitSubnet(
  tx: ReadTransaction,
  network: Network,
  config: IPAMConfig,
  holdings: readonly Holding[],
  options: NetworkAllocationOptions,
): IPAMConfig {
  const subnet = parseSubnet(config.subnet);
  if (!subnet) throw rpcInvalid(`ipam configuration: invalid subnet ${config.subnet}`);
  const longest = longestPrefix[familyOf(subnet.base)];
  if (subnet.prefix > longest)
    throw rpcInvalid(
      `network ${networkName(network)}: subnet ${formatSubnet(subnet)} has no room for a gateway and a task: choose a prefix of at most /${longest}`,
    );
  if (familyOf(subnet.base) === 'IPv6') refuseSpecial(network, subnet);
  const remedy = 'choose another subnet, or leave the subnet out to have a free one chosen';
  for (const holding of holdings)
    for (const other of holding.subnets)
      if (overlaps(subnet, other))
        throw rpcInvalid(
          `subnet ${formatSubnet(subnet)} of network ${networkName(network)} overlaps subnet ${formatSubnet(other)} of network ${networkName(holding.owner)}: ${remedy}`,
        );
  const isPresent = allocatedSubnets(network).some((present) => formatSubnet(present) === formatSubnet(subnet));
  // A part of a host's subnet may be unused, and the user knows which.
  const isObstacle = ({ kind, subnet: other }: HostSubnet): boolean =>
    overlaps(subnet, other) && (kind === 'gateway' || (kind === 'link' && subnet.prefix <= other.prefix));
  const route = isPresent ? undefined : hostSubnets(tx, options.localRoutes?.() ?? []).find(isObstacle);
  if (route)
    throw rpcInvalid(
      `subnet ${formatSubnet(subnet)} of network ${networkName(network)} overlaps the route ${formatSubnet(route.subnet)} of ${route.owner}: ${remedy}`,
    );
  return allocatedConfig(subnet, config);
}

/** @returns a unique local subnet to go with the IPv4 subnet at this position. */
function localSubnet(
  tx: ReadTransaction,
  network: Network,
  place: number,
  holdings: readonly Holding[],
  quarantine: Quarantine | undefined,
): Subnet {
  const swarm = tx.list('cluster')[0]?.id ?? '';
  const held = [...holdings.flatMap(({ subnets }) => subnets), ...allocatedSubnets(network)];
  const free = (taken: readonly Subnet[]) => uniqueLocalSubnet(swarm, `${network.id}/${place}`, taken);
  const found = free([...held, ...restingSubnets(ipv6SubnetSpace, quarantine)]) ?? free(held);
  if (found) return found;
  throw new RpcError(
    'FailedPrecondition',
    `no IPv6 subnet left for network ${networkName(network)}: give it one with --subnet`,
  );
}

/**
 * Each choice avoids less than the one before, because a subnet that hides other machines from containers is better than no
 * network. Only docker_gwbridge cannot share its subnet.
 */
const avoidedKinds: readonly (readonly HostSubnet['kind'][])[] = [
  ['gateway', 'address', 'link', 'route'],
  ['gateway', 'address', 'link'],
  ['gateway', 'address'],
  ['gateway'],
];

function automaticSubnet(
  tx: ReadTransaction,
  network: Network,
  config: IPAMConfig,
  holdings: readonly Holding[],
  options: NetworkAllocationOptions,
): IPAMConfig {
  const [stored] = tx.list('cluster');
  const cluster = stored && { ...stored, subnetSize: options.subnetSize ?? stored.subnetSize };
  const held = [...holdings.flatMap((holding) => holding.subnets), ...allocatedSubnets(network)];
  const hosts = hostSubnets(tx, options.localRoutes?.() ?? []);
  for (const kinds of avoidedKinds) {
    const avoided = hosts.flatMap(({ kind, subnet }) => (kinds.includes(kind) ? subnet : []));
    const free = nextSubnet(cluster, [...held, ...avoided], options.quarantine);
    if (!free) continue;
    if (!kinds.includes('link'))
      options.warn?.(
        `network ${networkName(network)}: every free subnet of the address pools overlaps a subnet of a host; using ${formatSubnet(free)}`,
      );
    return allocatedConfig(free, config);
  }
  const { pools, size } = addressPools(cluster);
  throw new RpcError(
    'FailedPrecondition',
    `no subnet left for network ${networkName(network)}: the address pools ${pools.map(formatSubnet).join(', ')}, divided into /${size}, are used up by ${held.length} subnets: remove unused networks or give a subnet outside the pools, or add a pool with "skein swarm update --default-addr-pool-add"`,
  );
}

/**
 * @returns the next free subnet after the last one allocated. If all free subnets are in quarantine, the one that was
 * freed first.
 */
function nextSubnet(
  cluster: Cluster | undefined,
  taken: readonly Subnet[],
  quarantine: Quarantine | undefined,
): Subnet | undefined {
  const after = parseSubnet(quarantine?.last(subnetSpace) ?? '');
  const resting = restingSubnets(subnetSpace, quarantine);
  for (let woken = 0; woken <= resting.length; woken++) {
    const free = firstFreeSubnet(cluster, [...taken, ...resting.slice(woken)], after);
    if (!free) continue;
    quarantine?.give(subnetSpace, formatSubnet(free));
    return free;
  }
  return undefined;
}

/** @returns the subnets in quarantine, the one freed first before the others. */
function restingSubnets(space: string, quarantine: Quarantine | undefined): Subnet[] {
  return [...(quarantine?.resting(space).keys() ?? [])].flatMap((text) => parseSubnet(text) ?? []);
}

/** Subnets that containers cannot use, because their addresses have a special meaning (RFC 4291 section 2.4). */
const specialSubnets: readonly (readonly [subnet: string, meaning: string])[] = [
  ['::/8', 'is reserved'],
  ['fe80::/10', 'is for link-local addresses'],
  ['ff00::/8', 'is for multicast'],
];

function refuseSpecial(network: Network, subnet: Subnet): void {
  for (const [text, meaning] of specialSubnets) {
    const special = parseSubnet(text);
    if (special && overlaps(special, subnet))
      throw rpcInvalid(
        `network ${networkName(network)}: subnet ${formatSubnet(subnet)} overlaps ${text}, which ${meaning}: choose a global or a unique local one, such as fd00:1::/64`,
      );
  }
}

/** @returns the allocated configuration: the subnet with its gateway, by default the first host address. */
function allocatedConfig(subnet: Subnet, config: IPAMConfig): IPAMConfig {
  const gateway = config.gateway ? parseAddress(config.gateway) : subnet.base + 1n;
  if (gateway === undefined) throw rpcInvalid(`ipam configuration: invalid gateway ${config.gateway}`);
  if (!contains(subnet, gateway))
    throw rpcInvalid(`ipam configuration: subnet ${config.subnet} does not contain gateway ${config.gateway}`);
  const allocated = clone(IPAMConfigSchema, config);
  allocated.family = familyOf(subnet.base) === 'IPv4' ? IPAMConfig_AddressFamily.IPV4 : IPAMConfig_AddressFamily.IPV6;
  allocated.subnet = formatSubnet(subnet);
  allocated.gateway = formatAddress(gateway);
  return allocated;
}

function refuseOwnOverlap(network: Network, configs: readonly IPAMConfig[]): void {
  const subnets = configs.flatMap((config) => parseSubnet(config.subnet) ?? []);
  subnets.forEach((subnet, index) => {
    const other = subnets.slice(0, index).find((earlier) => overlaps(earlier, subnet));
    if (other)
      throw rpcInvalid(
        `subnets ${formatSubnet(other)} and ${formatSubnet(subnet)} of network ${networkName(network)} overlap each other`,
      );
  });
}

/**
 * @returns one VXLAN ID for each subnet: first those that the user chose, then free ones after the last one allocated.
 */
function allocateVxlanIds(
  network: Network,
  count: number,
  holdings: readonly Holding[],
  quarantine: Quarantine | undefined,
): number[] {
  const owners = new Map(holdings.flatMap(({ owner, vxlanIds }) => vxlanIds.map((id) => [id, owner] as const)));
  const ids = parseVxlanIds(network.spec?.driverConfig?.options[vxlanIdsOption]);
  for (const id of ids) {
    const owner = owners.get(id);
    if (!Number.isInteger(id) || id < 1 || id > lastVxlanId)
      throw rpcInvalid(`${vxlanIdsOption}: a VXLAN ID is a number from 1 to ${lastVxlanId}`);
    if (owner)
      throw rpcInvalid(
        `VXLAN ID ${id} of network ${networkName(network)} is in use by network ${networkName(owner)}: choose another one, or leave it out to have a free one chosen`,
      );
  }
  if (new Set(ids).size < ids.length) throw rpcInvalid(`${vxlanIdsOption}: a VXLAN ID occurs twice`);
  while (ids.length < count) ids.push(nextVxlanId(new Set([...owners.keys(), ...ids]), quarantine));
  return ids.slice(0, Math.max(count, 1));
}

function nextVxlanId(taken: ReadonlySet<number>, quarantine: Quarantine | undefined): number {
  const resting = new Set([...(quarantine?.resting(vxlanSpace).keys() ?? [])].map(Number));
  const size = lastVxlanId - firstVxlanId + 1;
  const start = Math.max(Number(quarantine?.last(vxlanSpace) ?? 0) + 1, firstVxlanId) - firstVxlanId;
  for (let turn = 0; turn < size; turn++) {
    const id = firstVxlanId + ((start + turn) % size);
    if (taken.has(id) || resting.has(id)) continue;
    quarantine?.give(vxlanSpace, String(id));
    return id;
  }
  throw new RpcError('FailedPrecondition', 'no VXLAN ID left');
}
