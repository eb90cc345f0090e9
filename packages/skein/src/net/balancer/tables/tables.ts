/** Builds the nft tables of containers, of the mesh's entrance and of the host. Pure. */

import { isIPv6 } from 'node:net';
import type { NftObject, NftStatement } from '@skein/netlink';
import { accept, drop, masquerade } from '../../nftables/statements.ts';
import type { PortPlace } from '../ports/port-place.ts';
import { type PortRange, rangeKey, rangesOf } from '../ports/port-ranges.ts';
import { portKey, type ReturningTasks, type ServiceKey } from '../services/service-table.ts';
import type { EntranceAddresses, IngressEntrance, IngressTarget, PortProtocol, ReturnPathSpec } from '../types.ts';
import type { Branch, DispatchTable, TableName } from './dispatch.ts';
import { markAnswer, markConnection, markPacket } from './entrance-mark.ts';
import {
  type AddressFamily,
  addressType,
  BaseBuilder,
  balance,
  beyondLink,
  dispatchByAddress,
  dispatchByPort,
  fromLoopback,
  fromSubnet,
  hasSocket,
  incoming,
  incomingOther,
  isControl,
  isNew,
  isTranslated,
  notFromContainer,
  notFromLoopback,
  notToLoopback,
  notTracked,
  outgoing,
  portElements,
  portKeyType,
  priority,
  refuse,
  roundRobinOffset,
  sourceTranslation,
  subnetOfStatement,
  toAddress,
  toLoopback,
  toOtherLink,
  toPorts,
  toSubnet,
  toThisHost,
  translatePorts,
  transport,
} from './rules.ts';

/** In containers and at the entrance. The table `skein` on the host belongs to `overlay/gateway/`. */
export const namespaceTable: TableName = { family: 'ip', name: 'skein' };
/** In containers that are on a network with IPv6. */
export const ipv6NamespaceTable: TableName = { family: 'ip6', name: 'skein' };
const servicesMap = 'services';
/** Virtual IPs without tasks. */
const refusedMap = 'refused';
/** Virtual IPs in a table that disables tracking for other connections. */
const trackedMap = 'tracked';
const portsMap = 'ports';
/** Tasks that answer through the entrance that forwarded the request. */
const returningMap = 'returning';
const protocols: readonly PortProtocol[] = ['tcp', 'udp', 'sctp'];
/** Not SCTP: it sends its own addresses to the client, which cannot reach them. */
const returnedProtocols: readonly PortProtocol[] = ['tcp', 'udp'];

/** @returns the service of a chain for a virtual IP, a port or a range of ports, or undefined for other chains. */
export function serviceOfChain(chain: string): ServiceKey | undefined {
  return /^(?:vip|port|scoped)-(.+)$/.exec(chain)?.[1]?.replaceAll('_', ':');
}

export const isScopedChain = (chain: string): boolean => chain.startsWith('scoped-');

/** @returns whether these are the objects of a table for virtual IPs, even if it has none now. */
export const isForServices = (objects: readonly NftObject[]): boolean =>
  objects.some((object) => 'map' in object && object.map.name === servicesMap);

/** Names must not contain colons, or people could not use them in the language of nft. */
const chainOfAddress = (kind: string, address: string): string => `${kind}-${address.replaceAll(':', '_')}`;

const returningChain = (address: string): string => chainOfAddress('returning', address);
/** Reads the `returning` chains of an entrance. @param objects as listed by the kernel. */
export function returningTasksOf(objects: readonly NftObject[]): ReturningTasks {
  const tasks = new Map<string, readonly string[]>();
  for (const { chain, expr } of objects.flatMap((object) => ('rule' in object ? object.rule : []))) {
    const address = /^returning-(.+)$/.exec(chain)?.[1]?.replaceAll('_', ':');
    if (address === undefined) continue;
    tasks.set(address, [...(tasks.get(address) ?? []), ...expr.flatMap((each) => subnetOfStatement(each) ?? [])]);
  }
  return tasks;
}

const translation = (hook: 'prerouting' | 'output') => ({ type: 'nat', hook, prio: priority.destinationNat }) as const;
const sourceNat = { type: 'nat', hook: 'postrouting', prio: priority.sourceNat } as const;

export interface ClientExtras {
  /** Virtual IPs without tasks whose TCP connections go on to the network's bridge, where they wait. */
  readonly waiting?: Pick<ReadonlySet<ServiceKey>, 'has'> | undefined;
  /** Source ports for translated connections. With its own, one could meet an untracked connection to the same task. */
  readonly sourcePorts?: readonly [first: number, last: number] | undefined;
}

/**
 * The table of a container. It translates virtual IPs to tasks, and published ports of the mesh to target ports.
 * @param untracked subnets in CIDR notation where TCP connections are not tracked. Use it for containers whose
 * connections are balanced at connect().
 */
export function clientTable(
  containerId: string,
  services: ReadonlyMap<ServiceKey, readonly string[]>,
  ingress: IngressTarget | undefined,
  untracked: readonly string[] = [],
  { waiting, sourcePorts }: ClientExtras = {},
): DispatchTable {
  const acceptedIn = untracked.length > 0 ? trackedMap : undefined;
  const { base, branches } = virtualIps('ip', containerId, services, waiting, acceptedIn);
  if (untracked.length > 0) addUntracked(base, untracked);
  if (untracked.length > 0 && sourcePorts !== undefined)
    base.chain('postrouting', sourceNat, [transport('tcp'), isTranslated, { snat: { port: { range: sourcePorts } } }]);
  if (ingress !== undefined) addIngress(base, branches, ingress, ingress.address, ingress.returnPath);
  return { ...namespaceTable, base: base.objects, branches };
}

/** The same for IPv6. */
export function ipv6ClientTable(
  containerId: string,
  services: ReadonlyMap<ServiceKey, readonly string[]>,
  ingress: IngressTarget | undefined,
  waiting?: ClientExtras['waiting'],
): DispatchTable {
  const { base, branches } = virtualIps('ip6', containerId, services, waiting);
  if (ingress?.ipv6Address !== undefined) {
    addIngress(base, branches, ingress, ingress.ipv6Address, ipv6ReturnPath(ingress.returnPath));
  }
  return { ...ipv6NamespaceTable, base: base.objects, branches };
}

/**
 * The table of a task with ports in the mesh, in the family of `address`. Its virtual IPs are balanced at the socket, so
 * nothing else is translated.
 * @param untracked subnets in CIDR notation where packets are not tracked.
 */
export function ingressTable(ingress: IngressTarget, address: string, untracked: readonly string[]): DispatchTable {
  const table = isIPv6(address) ? ipv6NamespaceTable : namespaceTable;
  const base = new BaseBuilder(table);
  const branches = new Map<string, Branch>();
  const raw = { type: 'filter', prio: priority.raw } as const;
  if (untracked.length > 0) {
    base
      .chain(
        'sent',
        { ...raw, hook: 'output' },
        ...untracked.map((subnet) => [notToLoopback, toSubnet(subnet), notTracked]),
      )
      .chain(
        'received',
        { ...raw, hook: 'prerouting' },
        ...untracked.map((subnet) => [notFromLoopback, fromSubnet(subnet), notTracked]),
      );
  }
  const returnPath = isIPv6(address) ? ipv6ReturnPath(ingress.returnPath) : ingress.returnPath;
  addIngress(base, branches, ingress, address, returnPath);
  return { ...table, base: base.objects, branches };
}

function virtualIps(
  family: AddressFamily,
  containerId: string,
  services: ReadonlyMap<ServiceKey, readonly string[]>,
  waiting: ClientExtras['waiting'],
  acceptedIn?: string,
): { base: BaseBuilder; branches: Map<string, Branch> } {
  const offset = roundRobinOffset(containerId);
  const filter = { type: 'filter', prio: priority.filter } as const;
  const base = new BaseBuilder({ ...namespaceTable, family })
    .dispatch(servicesMap, addressType[family])
    .dispatch(refusedMap, addressType[family])
    .chain('output', translation('output'), [dispatchByAddress(servicesMap, family)])
    .chain('refusal', { ...filter, hook: 'output' }, [dispatchByAddress(refusedMap, family)])
    // The container may be a router, as a VPN server is for its clients.
    .chain('forwarded', translation('prerouting'), [dispatchByAddress(servicesMap, family)])
    .chain('forwarded-refusal', { ...filter, hook: 'forward' }, [dispatchByAddress(refusedMap, family)]);
  const branches = new Map<string, Branch>();
  for (const [key, tasks] of services) {
    // The bridge answers ping, so a task that never listens answers from its start.
    const passing = [[isControl(family), accept], ...(waiting?.has(key) ? [[transport('tcp'), accept]] : [])];
    // The kernel tracks connections only while a rule needs that. Those to the last, draining task have to go on.
    const tracking = [isTranslated, accept];
    const rules = tasks.length === 0 ? [tracking, ...passing, ...refuse(family)] : balance(tasks, offset);
    const [kind, map] = tasks.length === 0 ? (['refuse', refusedMap] as const) : (['vip', servicesMap] as const);
    branches.set(chainOfAddress(kind, key), { map, keys: [key], acceptedIn, rules });
  }
  return { base, branches };
}

/**
 * Disables connection tracking, which takes a tenth of a connection's time. Only translated connections need it:
 * processes outside the container's cgroup still connect to virtual IPs, and no socket matches the answers before their
 * translation.
 */
function addUntracked(base: BaseBuilder, subnets: readonly string[]): void {
  const tcp = transport('tcp');
  const raw = { type: 'filter', prio: priority.raw } as const;
  base
    .dispatch(trackedMap, addressType.ip)
    .chain(
      'sent',
      { ...raw, hook: 'output' },
      [dispatchByAddress(trackedMap)],
      // Not on loopback: a container may reach itself by a virtual IP, and those answers cannot be told from others.
      ...subnets.map((subnet) => [notToLoopback, tcp, toSubnet(subnet), notTracked]),
    )
    .chain(
      'received',
      { ...raw, hook: 'prerouting' },
      ...subnets.map((subnet) => [notFromLoopback, tcp, fromSubnet(subnet), hasSocket, notTracked]),
    );
}

const ipv6ReturnPath = (path: ReturnPathSpec | undefined): ReturnPathSpec | undefined =>
  path?.ipv6 && { ...path, ...path.ipv6 };

/** Translates published ports to target ports. No other port can be reached over the ingress network. */
function addIngress(
  base: BaseBuilder,
  branches: Map<string, Branch>,
  { ports, returnPath: whole, boundUdpPorts }: IngressTarget,
  address: string,
  returnPath: ReturnPathSpec | undefined,
): void {
  const here = toAddress(address);
  if (returnPath !== undefined && whole !== undefined) addReturnPath(base, returnPath, whole.subnet);
  const targets = new Map(
    ports.map(({ protocol, targetPort: port }) => [portKey(protocol, port), { protocol, port, value: null }]),
  );
  base
    .dispatch(portsMap, portKeyType)
    .chain('prerouting', translation('prerouting'), [here, dispatchByPort(portsMap)])
    .chain(
      'input',
      { type: 'filter', hook: 'input', prio: priority.filter },
      ...rangesOf([...targets.values()]).map((range) => [here, toPorts(range), accept]),
      [here, transport(protocols), isNew, drop],
    );
  const published = ports.map(({ protocol, publishedPort, targetPort }) => {
    const isBound = protocol === 'udp' && !isIPv6(address) && boundUdpPorts?.has(targetPort) === true;
    return { protocol, port: publishedPort, value: { shift: targetPort - publishedPort, isBound } };
  });
  for (const range of rangesOf(published)) {
    const { shift, isBound } = range.value;
    // With IPv6, a link has several addresses, so the target address is explicit.
    const rules = [translatePorts(range, shift, isIPv6(address) ? address : undefined)];
    // A UDP answer from an unbound socket has the source address of the outgoing route. So the request must arrive there.
    if (returnPath !== undefined && range.protocol === 'udp' && !isBound)
      rules.unshift([fromSubnet(returnPath.subnet, '!='), ...translatePorts(range, shift, returnPath.gatewayAddress)]);
    addPortBranch(branches, range, rules);
  }
}

/**
 * Sends answers back through the entrance. Packets from another network that arrive over the ingress network belong to
 * clients of an entrance.
 * @param marks the IPv4 subnet of the ingress network, which identifies entrances for both families.
 */
function addReturnPath(base: BaseBuilder, { interfaceName, subnet }: ReturnPathSpec, marks: string): void {
  const asked = [incoming(interfaceName), fromSubnet(subnet, '!=')];
  const before = { type: 'filter', hook: 'prerouting' } as const;
  base
    .chain('questions', { ...before, prio: priority.raw }, [...asked, ...markPacket])
    .chain('connections', { ...before, prio: priority.mangle }, [...asked, isNew, markConnection])
    .chain('answers', { type: 'route', hook: 'output', prio: priority.mangle }, markAnswer(marks));
}

/**
 * The table of the mesh's entrance. It translates published ports to tasks on the ingress network. A task in
 * `returning` sees the client's own address, unless it is in one of the task's subnets. All others see the load-balancer address of this node. So do tasks whose
 * client is the host itself or one of its containers, because the host has masqueraded them.
 */
export function entranceTable(
  { networkNamespace, ingressInterface, ...ipv4 }: IngressEntrance,
  ports: ReadonlyMap<ServiceKey, readonly string[]>,
  returning: ReturningTasks,
  addresses: EntranceAddresses = ipv4,
  scoped: Pick<ReadonlySet<ServiceKey>, 'has'> = new Set(),
): DispatchTable {
  const { loadBalancerAddress, gatewaySubnet } = addresses;
  const table = isIPv6(loadBalancerAddress) ? ipv6NamespaceTable : namespaceTable;
  const family = isIPv6(loadBalancerAddress) ? 'ip6' : 'ip';
  const asNode = sourceTranslation(loadBalancerAddress);
  const base = new BaseBuilder(table)
    .dispatch(portsMap, portKeyType)
    .dispatch(returningMap, addressType[family])
    // A task on the ingress network would reach ports that are published only on other addresses.
    .chain('prerouting', translation('prerouting'), [
      incomingOther(ingressInterface),
      toThisHost,
      dispatchByPort(portsMap),
    ])
    .chain('forward', { type: 'filter', hook: 'forward', prio: priority.filter }, [isTranslated, accept], [drop])
    // Ports without tasks. A refused packet starts no tracked flow, so that the next one can reach a new task.
    .chain(
      'input',
      { type: 'filter', hook: 'input', prio: priority.filter },
      [isControl(family), accept],
      ...refuse(family).map((rule) => [incomingOther(ingressInterface), isNew, ...rule]),
    )
    .chain(
      'postrouting',
      sourceNat,
      [outgoing(ingressInterface), fromSubnet(gatewaySubnet), asNode],
      [outgoing(ingressInterface), dispatchByAddress(returningMap, family)],
      [outgoing(ingressInterface), asNode],
    );
  const offset = roundRobinOffset(networkNamespace);
  const branches = new Map<string, Branch>();
  for (const [address, subnets] of returning) {
    if (isIPv6(address) !== (family === 'ip6')) continue;
    const rules = [
      ...subnets.map((subnet) => [fromSubnet(subnet), asNode]),
      [transport(returnedProtocols), accept],
      [asNode],
    ];
    branches.set(returningChain(address), { map: returningMap, keys: [address], rules });
  }
  for (const isScoped of [false, true]) {
    const served = [...ports].flatMap(([key, tasks]) =>
      tasks.length === 0 || scoped.has(key) !== isScoped ? [] : { ...parsePortKey(key), value: tasks },
    );
    for (const range of rangesOf(served)) addPortBranch(branches, range, balance(range.value, offset), isScoped);
  }
  return { ...table, base: base.objects, branches };
}

/** A published port of this host and its target. */
export interface Publication {
  readonly protocol: PortProtocol;
  /** An address of the host; by default all. */
  readonly hostAddress?: string | undefined;
  /** A service's scope has chosen the address. */
  readonly isScoped?: boolean | undefined;
  readonly publishedPort: number;
  /** The target, which is on `bridge`. */
  readonly address: string;
  readonly targetPort: number;
  readonly bridge: string;
  /** Clients in this subnet (CIDR) are masqueraded, because the target has the subnet on another link. */
  readonly masqueradedSubnet?: string | undefined;
}

/**
 * A table of the host. It translates published ports to the entrance of the mesh or to a container. It does so for
 * clients on other hosts, on this host (including 127.0.0.1) and in containers, but over IPv6 not for ::1 and link-local
 * clients.
 * @param linkBound ports that other hosts reach only over the link that has the address.
 */
export function hostTable(
  table: TableName,
  publications: readonly Publication[],
  linkBound: readonly PortPlace[] = [],
): DispatchTable {
  const isIpv4 = table.family === 'ip';
  const forward = [toThisHost, ...(isIpv4 ? [] : beyondLink), dispatchByPort(portsMap)];
  const base = new BaseBuilder(table).dispatch(portsMap, portKeyType);
  // route_localnet would let bridges and neighbours reach 127.0.0.0/8, and the kernel checks this only after DNAT.
  const early = { type: 'filter', hook: 'prerouting', prio: priority.raw } as const;
  if (isIpv4) base.chain('early', early, [toLoopback, notFromLoopback, drop]);
  if (linkBound.length > 0) base.chain('links', early, ...linkBoundRules(linkBound));
  // Masquerade, so that answers return through the host: to 127.0.0.1, and between two ports of a bridge.
  const bridges = [...new Set(publications.map(({ bridge }) => bridge))];
  const returning = bridges.flatMap((bridge) => [
    ...(isIpv4 ? [[outgoing(bridge), fromLoopback, masquerade]] : []),
    [incoming(bridge), outgoing(bridge), isTranslated, masquerade],
  ]);
  const hidden = new Map(
    publications.flatMap(({ address, masqueradedSubnet: subnet }) => (subnet ? [[address, subnet] as const] : [])),
  );
  for (const [address, subnet] of hidden)
    returning.push([toAddress(address), fromSubnet(subnet), isTranslated, masquerade]);
  base
    .chain('prerouting', translation('prerouting'), forward)
    .chain('output', translation('output'), forward)
    .chain('postrouting', sourceNat, ...returning);
  return { ...table, base: base.objects, branches: publicationBranches(publications) };
}

/** Otherwise a neighbour on a public link could route a private address to this host. */
function linkBoundRules(places: readonly PortPlace[]): NftStatement[][] {
  return [...Map.groupBy(places, ({ address }) => address)].flatMap(([address, ports]) =>
    rangesOf(ports.map(({ protocol, port }) => ({ protocol, port, value: null }))).map((range) => [
      toAddress(address),
      toPorts(range),
      notFromLoopback,
      notFromContainer,
      toOtherLink,
      drop,
    ]),
  );
}

function publicationBranches(publications: readonly Publication[]): Map<string, Branch> {
  const branches = new Map<string, Branch>();
  const byPort = Map.groupBy(publications, ({ protocol, publishedPort }) => portKey(protocol, publishedPort));
  const ports = [...byPort].map(([key, targets]) => ({
    ...parsePortKey(key),
    value: targets.map(({ hostAddress, isScoped, address, publishedPort, targetPort }) => ({
      hostAddress,
      isScoped,
      address,
      shift: targetPort - publishedPort,
    })),
  }));
  for (const range of rangesOf(ports)) {
    const rules = range.value.map(({ hostAddress, address, shift }) => [
      ...(hostAddress ? [toAddress(hostAddress)] : []),
      ...translatePorts(range, shift, address),
    ]);
    addPortBranch(
      branches,
      range,
      rules,
      range.value.some(({ isScoped }) => isScoped),
    );
  }
  return branches;
}

/** Splits `tcp-80`. */
export function parsePortKey(service: ServiceKey): { protocol: PortProtocol; port: number } {
  const [protocol = '', port] = service.split('-');
  return { protocol: protocol as PortProtocol, port: Number(port) };
}

function addPortBranch(
  branches: Map<string, Branch>,
  range: PortRange,
  rules: Branch['rules'],
  isScoped = false,
): void {
  branches.set(`${isScoped ? 'scoped' : 'port'}-${rangeKey(range)}`, {
    map: portsMap,
    keys: portElements(range),
    rules,
  });
}
