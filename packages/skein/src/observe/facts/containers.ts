/** Compares the namespaces of this host's containers with their settings. */
import {
  hasCode,
  type Link,
  type Listener,
  listListeners,
  NetworkNamespace,
  normalizeAddress,
  RouteSocket,
} from '@skein/netlink';
import { resolverAddress } from '../../net/discovery/index.ts';
import { plainAddress, routeTowards } from '../../net/links/index.ts';
import type { ContainerReport } from '../../net/sandbox/index.ts';
import type { ContainerFacts, PublicationFacts } from '../model/facts.ts';
import { dropRule, foreignTables } from './firewall.ts';

type Endpoint = ContainerReport['endpoints'][number];
type Inspected = Pick<ContainerFacts, 'endpoints' | 'publishes' | 'firewall' | 'fullQueues' | 'listening'>;

const maximumListeners = 32;

/**
 * @param gateways network ID → a plain address of each subnet, to look up routes.
 * @param canReturn whether it can answer clients of the routing mesh.
 */
export function inspectContainer(
  container: ContainerReport,
  gateways: ReadonlyMap<string, readonly string[]>,
  canReturn: boolean,
): Inspected {
  try {
    using namespace = NetworkNamespace.open(container.networkNamespace);
    using route = RouteSocket.open(namespace);
    const listeners = (['tcp', 'udp'] as const).flatMap((protocol) => listListeners(namespace, protocol));
    const listening = listeners
      .filter(({ protocol, address }) => protocol === 'tcp' && address !== resolverAddress)
      .map(({ address, port }) => ({ address, port }));
    const links = new Map(route.links.list().map((link) => [link.name, link]));
    return {
      endpoints: container.endpoints.map((endpoint) => ({
        ...driverOf(links.get(endpoint.interfaceName)),
        ...factsOf(endpoint, [
          ...faultsOf(route, links.get(endpoint.interfaceName), endpoint, gateways),
          ...(endpoint.isIngress && !canReturn
            ? ['the route for answers to clients of published ports is missing']
            : []),
        ]),
      })),
      publishes: publicationsOf(container, listeners),
      ...(listening.length <= maximumListeners && { listening }),
      fullQueues: listeners
        .filter(({ protocol, waiting, limit }) => protocol === 'tcp' && waiting > limit)
        .map(({ port, waiting }) => ({ port, waiting })),
      firewall: container.filtersPackets ? [] : foreignTables(namespace).flatMap(dropRule),
    };
  } catch (error) {
    // The container is being removed.
    if (!hasCode(error, 'ENOENT', 'EINVAL')) throw error;
    return { endpoints: container.endpoints.map((endpoint) => factsOf(endpoint, [])), publishes: [] };
  }
}

const driverOf = (link: Link | undefined): { driver?: 'macvlan' | 'ipvlan' } =>
  link?.kind === 'macvlan' || link?.kind === 'ipvlan' ? { driver: link.kind } : {};

const factsOf = (
  { networkId, networkName: network, address, mac, isIngress }: Endpoint,
  faults: readonly string[],
) => ({
  networkId,
  network,
  address: plainAddress(address),
  mac,
  isIngress,
  faults,
});

function faultsOf(
  route: RouteSocket,
  link: Link | undefined,
  { interfaceName: name, address, mac, networkId, isLocal }: Endpoint,
  gateways: ReadonlyMap<string, readonly string[]>,
): string[] {
  // Networks of this host may have other drivers, whose links share MAC addresses or get their addresses by DHCP.
  if (isLocal) return [];
  if (link === undefined) return [`interface ${name} is missing`];
  if (!link.up) return [`interface ${name} is down`];
  const faults: string[] = [];
  if (link.mac !== mac) faults.push(`${name} has the MAC address ${link.mac} instead of ${mac}`);
  const addresses = route.addresses.list({ index: link.index }).map((entry) => entry.address);
  if (!addresses.includes(normalizeAddress(plainAddress(address))))
    faults.push(`${name} has lost its address ${address}`);
  for (const gateway of gateways.get(networkId) ?? []) {
    if (!leadsTo(route, gateway, link.index)) faults.push(`the route to ${gateway} does not lead over ${name}`);
  }
  return faults;
}

function leadsTo(route: RouteSocket, address: string, index: number): boolean {
  return routeTowards(route, address)?.index === index;
}

function publicationsOf({ service, ports }: ContainerReport, listeners: readonly Listener[]): PublicationFacts[] {
  const published = [
    ...(service?.ingressPorts ?? []),
    ...ports.map(({ protocol, hostPort, containerPort }) => {
      return { protocol, publishedPort: hostPort, targetPort: containerPort };
    }),
  ];
  return published.map(({ protocol, publishedPort, targetPort }) => ({
    protocol,
    publishedPort,
    targetPort,
    hasOtherProtocol: listeners.some((each) => each.protocol !== protocol && each.port === targetPort),
    listeners: listeners
      .filter((listener) => listener.protocol === protocol && listener.port === targetPort)
      .map(({ address, waiting, limit }) => ({ address, waiting, limit })),
  }));
}
