/**
 * The networks that this node shows: on a manager all of the swarm's, on a worker those that its containers use, its own,
 * docker_gwbridge, and Docker's predefined `bridge`, `host` and `none`.
 */

import { createHash } from 'node:crypto';
import type * as api from '../../base/engine-api/index.ts';
import type { Network } from '../../base/swarmkit/gen/objects_pb.js';
import type { GatewayNetwork, LocalNetwork } from '../../net/overlay/types.ts';
import type { ConfigNetwork, NodeNetwork, NodeSubnet } from '../../net/sandbox/types.ts';
import { isPredefined } from '../../swarm/manager/index.ts';
import { formatTime } from '../convert/values.ts';
import type { Engine } from '../types.ts';

type Texts = Readonly<Record<string, string>>;

/** A network of the swarm or of this host. `Containers` has the endpoints on this host, and `Peers` the other hosts. */
export interface NetworkView extends Readonly<api.Network> {
  readonly Id: string;
  readonly Name: string;
  readonly Created: string;
  readonly Scope: 'swarm' | 'local';
  readonly Labels: Texts;
  /** One of Docker's built-in networks, which cannot be created or removed. */
  readonly predefined: boolean;
  /** Whether a container of this node or a service uses it. */
  readonly inUse: boolean;
  /**
   * Whether it comes from the manager's store. dockerd lists such a network without containers, and empty maps as null.
   */
  readonly fromStore: boolean;
}

/** Values of most networks, in the order of dockerd's answer. */
const defaults = {
  Name: '',
  Id: '',
  Created: '',
  Scope: 'local',
  Driver: 'bridge',
  EnableIPv4: true,
  EnableIPv6: false,
  IPAM: { Driver: 'default', Options: null, Config: [] },
  Internal: false,
  Attachable: false,
  Ingress: false,
  ConfigFrom: { Network: '' },
  ConfigOnly: false,
  Containers: {},
  Options: {},
  Labels: {},
  predefined: false,
  fromStore: false,
} satisfies Partial<NetworkView>;

/** @returns the answer of GET /networks/{id}. */
export function networkDetails({ predefined: _p, inUse: _i, fromStore: _f, ...network }: NetworkView): api.Network {
  return network;
}

/** @returns an element of GET /networks. */
export function networkSummary(network: NetworkView): api.Network {
  const { Peers: _peers, ...members } = networkDetails(network);
  return network.fromStore
    ? { ...members, Containers: null, Labels: emptyAsNull(network.Labels) }
    : { ...members, Containers: {} };
}

export function networkViews(engine: Engine): NetworkView[] {
  const overlays = new Map(engine.networking.networks().map((each) => [each.network.id, each]));
  const isManager = engine.swarm.status().controlAvailable;
  const own = engine.nodeNetworks
    .list()
    // A manager lists the networks of the swarm from its store.
    .filter(({ isOfSwarm }) => !(isOfSwarm && isManager))
    .map((network) => nodeNetworkView(engine, network));
  const gateway = engine.networking.gatewayNetwork();
  return [
    // This host keeps a removed overlay until its last container has stopped. A manager does not list it.
    ...(isManager ? storedNetworks(engine, overlays) : [...overlays.values()].map(overlayView)),
    // The default bridge is created with its first container, but always listed.
    ...(own.some(({ Name }) => Name === 'bridge') ? [] : [predefinedView(engine, 'bridge', 'bridge')]),
    ...own,
    ...engine.nodeNetworks.configs.list().map(configView),
    predefinedView(engine, 'none', 'null'),
    predefinedView(engine, 'host', 'host'),
    ...(gateway === undefined ? [] : [gatewayView(gateway)]),
  ];
}

const isOverlay = ({ driverState }: Network): boolean => driverState?.name === 'overlay';

/** @returns the swarm's networks. Only managers have a store. */
function storedNetworks(engine: Engine, overlays: ReadonlyMap<string, LocalNetwork>): NetworkView[] {
  return engine.swarm.control().store.view((transaction) => {
    const targets = transaction.list('service').flatMap(({ spec }) => spec?.task?.networks ?? []);
    const used = new Set(targets.map(({ target }) => target));
    return transaction
      .list('network')
      .filter((network) => !isPredefined(network))
      .map((network) => ({
        ...storedView(network, overlays.get(network.id), used.has(network.id)),
        ...(!isOverlay(network) && { Containers: nodeContainers(engine, network.id) }),
      }));
  });
}

/**
 * @returns the swarm's placeholder for the network `host` of every node. Clients look it up by scope; it is never
 * listed.
 */
export function swarmHostNetwork(engine: Engine, term: string): NetworkView | undefined {
  if (!engine.swarm.status().controlAvailable) return undefined;
  const found = engine.swarm
    .control()
    .store.view((transaction) => transaction.list('network'))
    .find((each) => isPredefined(each) && [each.spec?.annotations?.name, each.id].includes(term));
  return found && storedView(found, undefined, false);
}

function storedView(network: Network, local: LocalNetwork | undefined, usedByService: boolean): NetworkView {
  const { id, spec, ipam, driverState, meta } = network;
  return {
    ...defaults,
    ...(local && endpointsAndPeers(local)),
    Id: id,
    Name: spec?.annotations?.name ?? '',
    Created: formatTime(meta?.createdAt),
    Scope: 'swarm',
    Driver: driverState?.name || spec?.driverConfig?.name || '',
    EnableIPv6: spec?.ipv6Enabled ?? false,
    IPAM: {
      Driver: ipam?.driver?.name ?? '',
      Options: emptyAsNull(ipam?.driver?.options ?? {}),
      Config:
        ipam?.configs.map(
          ({ subnet, range, gateway, reserved }): api.IpamConfig => ({
            Subnet: subnet,
            IPRange: range || undefined,
            Gateway: gateway || undefined,
            AuxiliaryAddresses: emptyAsNull(reserved) ?? undefined,
          }),
        ) ?? null,
    },
    Internal: spec?.internal ?? false,
    Attachable: spec?.attachable ?? false,
    Ingress: spec?.ingress ?? false,
    Options: emptyAsNull({ ...spec?.driverConfig?.options, ...withoutDefaultMtu(driverState?.options ?? {}) }),
    Labels: spec?.annotations?.labels ?? {},
    inUse: usedByService || (local?.endpoints.length ?? 0) > 0,
    fromStore: true,
    ConfigFrom: { Network: spec?.configFrom.case === 'network' ? spec.configFrom.value : '' },
  };
}

/** An overlay network as a worker knows it. */
function overlayView(local: LocalNetwork): NetworkView {
  const { network, created } = local;
  // Nodes agree on the ingress network's IPv6 among themselves; the swarm's spec does not have it (ADR 0010).
  const ipv6 = network.ingress ? [] : network.subnets.flatMap((subnet) => subnet.ipv6 ?? []);
  return {
    ...defaults,
    ...endpointsAndPeers(local),
    Id: network.id,
    Name: network.name,
    Created: created.toISOString(),
    Scope: 'swarm',
    Driver: 'overlay',
    EnableIPv6: ipv6.length > 0,
    IPAM: ipamOf([...network.subnets, ...ipv6]),
    Internal: network.internal,
    Attachable: network.attachable,
    Ingress: network.ingress,
    Options: {
      ...withoutDefaultMtu(network.options),
      'com.docker.network.driver.overlay.vxlanid_list': network.subnets.map(({ vni }) => vni).join(','),
    },
    Labels: network.labels,
    inUse: local.endpoints.length > 0,
  };
}

function endpointsAndPeers(local: LocalNetwork): Pick<NetworkView, 'Containers' | 'Peers'> {
  const { endpoints, loadBalancer, network, peers } = local;
  const containers = endpoints.map(({ containerId, containerName, endpoint }) =>
    containerEntry(containerId, containerName, endpoint),
  );
  // Docker lists the endpoint of the node's load balancer among the containers.
  if (loadBalancer) containers.push(containerEntry(`lb-${network.name}`, `${network.name}-endpoint`, loadBalancer));
  return {
    Containers: Object.fromEntries(containers),
    Peers: peers.map(({ name, address }) => ({ Name: name, IP: address })),
  };
}

function nodeNetworkView(engine: Engine, network: NodeNetwork): NetworkView {
  const endpoints = engine.containerNetwork.nodeEndpoints(network.id);
  return {
    ...defaults,
    ...(network.isOfSwarm && { Scope: 'swarm' }),
    Id: network.id,
    Name: network.name,
    Created: network.created,
    Driver: network.driver,
    EnableIPv6: network.ipv6 !== undefined,
    IPAM: ipamOf(network.ipv6 ? [network, network.ipv6] : [network]),
    Internal: network.internal,
    Attachable: network.attachable,
    Options: network.options,
    Labels: network.labels,
    Containers: nodeContainers(engine, network.id),
    predefined: network.name === 'bridge',
    inUse: endpoints.length > 0,
    ConfigFrom: { Network: network.configFrom ?? '' },
  };
}

function nodeContainers({ containerNetwork }: Engine, networkId: string): NetworkView['Containers'] {
  const endpoints = containerNetwork.nodeEndpoints(networkId);
  return Object.fromEntries(
    endpoints.map(({ containerId, name, endpoint }) => containerEntry(containerId, name, endpoint)),
  );
}

/** As in Docker, its driver is `null`. */
function configView({ id, name, created, labels, options, ipv6, ...ipv4 }: ConfigNetwork): NetworkView {
  const given = [ipv4, ...(ipv6 ? [ipv6] : [])].filter(({ subnet, gateway, ipRange }) => subnet || gateway || ipRange);
  const named = { Id: id, Name: name, Created: created, Labels: labels, Options: options };
  return {
    ...defaults,
    ...named,
    Driver: 'null',
    ConfigOnly: true,
    EnableIPv6: !!ipv6,
    IPAM: ipamOf(given),
    inUse: false,
  };
}

const shortIdLength = 12;

function gatewayView(gateway: GatewayNetwork): NetworkView {
  return {
    ...defaults,
    Id: gateway.id,
    Name: gateway.name,
    Created: gateway.created.toISOString(),
    EnableIPv6: gateway.ipv6 !== undefined,
    IPAM: ipamOf(gateway.ipv6 ? [gateway, gateway.ipv6] : [gateway]),
    Options: gateway.options,
    Labels: gateway.labels,
    Containers: Object.fromEntries(
      gateway.endpoints.map(({ containerId, endpoint }) =>
        containerEntry(containerId, `gateway_${containerId.slice(0, shortIdLength)}`, endpoint),
      ),
    ),
    inUse: gateway.endpoints.length > 0,
  };
}

function predefinedView(engine: Engine, name: 'bridge' | 'host' | 'none', Driver: string): NetworkView {
  const Created = engine.host.started.toISOString();
  return { ...defaults, Id: predefinedId(engine, name), Name: name, Created, Driver, predefined: true, inUse: true };
}

/** @returns the ID of a predefined network: the same for the life of this engine. */
export function predefinedId({ host }: { readonly host: Pick<Engine['host'], 'id'> }, name: string): string {
  return createHash('sha256').update(`${host.id}/${name}`).digest('hex');
}

const ipamOf = (subnets: readonly Partial<NodeSubnet>[]): NetworkView['IPAM'] => ({
  Driver: 'default',
  Options: null,
  Config: subnets.map(
    ({ subnet, gateway, ipRange, reserved }): api.IpamConfig => ({
      Subnet: subnet || undefined,
      IPRange: ipRange || undefined,
      Gateway: gateway || undefined,
      AuxiliaryAddresses: reserved,
    }),
  ),
});

/** @returns a member of `Containers`, by its key. */
function containerEntry(
  id: string,
  name: string,
  endpoint: { id: string; mac: string; address: string; ipv6Address?: string | undefined },
): [string, api.NetworkMember] {
  return [
    id,
    {
      Name: name,
      EndpointID: endpoint.id,
      MacAddress: endpoint.mac,
      IPv4Address: endpoint.address,
      IPv6Address: endpoint.ipv6Address ?? '',
    },
  ];
}

/** The manager gives every overlay network an MTU option. dockerd has none for its default, so the API does not show that one. */
function withoutDefaultMtu(options: Texts): Texts {
  const { 'com.docker.network.driver.mtu': mtu, ...others } = options;
  return mtu === '1500' ? others : options;
}

function emptyAsNull(map: Texts): Texts | null {
  return Object.keys(map).length === 0 ? null : map;
}
