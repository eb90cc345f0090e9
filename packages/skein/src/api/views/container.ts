/** Containers as lists and inspections show them: the runtime's facts combined with those of the networks. */

import type * as api from '../../base/engine-api/index.ts';
import { humanDuration, parseLink } from '../../base/index.ts';
import type { EndpointState, OverlayContainer } from '../../net/overlay/types.ts';
import type { ContainerInspect, ContainerState } from '../../runtime/container/types.ts';
import type { StandaloneNetworking } from '../../runtime/standalone/types.ts';
import { zeroTime } from '../convert/values.ts';
import type { Engine } from '../types.ts';
import { predefinedId } from './network.ts';

const shortIdLength = 12;
/** Since API 1.45 the short ID is in DNSNames, before that among the aliases. */
const plainAliasesSince = 45;

/** `/db` → `/web/alias`: the names that containers have through the links of others. */
type LinkNames = ReadonlyMap<string, readonly string[]>;

export function linkNames(containers: readonly ContainerInspect[]): LinkNames {
  const names = new Map<string, string[]>();
  for (const { Name, given } of containers)
    for (const { target, alias } of (given.hostConfig.Links ?? []).map(parseLink))
      names.set(`/${target}`, [...(names.get(`/${target}`) ?? []), `${Name}/${alias}`]);
  return names;
}

/** @returns one element of GET /containers/json. */
export function containerSummary(
  engine: Engine,
  container: ContainerInspect,
  options: { size: boolean; health?: boolean; annotations?: boolean; links?: LinkNames },
): api.ContainerSummary {
  const summary: api.ContainerSummary = {
    Id: container.Id,
    Names: [container.Name, ...(options.links?.get(container.Name) ?? [])],
    Image: container.Config.Image,
    ImageID: container.Image,
    Command: commandLine(container),
    Created: Math.floor(Date.parse(container.Created) / 1000),
    Ports: portList(engine, container),
    Labels: container.Config.Labels,
    State: container.State.Status,
    Status: statusText(container.State, Date.now()),
    HostConfig: {
      NetworkMode: String(container.HostConfig.NetworkMode ?? 'default'),
      ...annotationsOf(container, options.annotations),
    },
    NetworkSettings: { Networks: networksOf(engine, container, plainAliasesSince) },
    Mounts: container.Mounts,
  };
  if (options.health) {
    const { Status = 'none', FailingStreak = 0 } = shownState(container.State).Health ?? {};
    summary.Health = { Status, FailingStreak };
  }
  if (options.size) {
    summary.SizeRw = container.SizeRw ?? 0;
    summary.SizeRootFs = container.SizeRootFs ?? 0;
  }
  return summary;
}

function annotationsOf({ given }: ContainerInspect, isWanted = false): Pick<api.HostConfig, 'Annotations'> {
  const { Annotations = {} } = given.hostConfig;
  return isWanted && Object.keys(Annotations).length > 0 ? { Annotations } : {};
}

/** Path and arguments; an argument with a space is quoted (moby daemon/list.go). */
function commandLine({ Path, Args }: ContainerInspect): string {
  return [Path, ...Args.map((argument) => (/ /.test(argument) ? `'${argument}'` : argument))].join(' ');
}

/** @returns `Up 5 minutes (healthy)`, `Exited (0) 3 seconds ago`, … (moby container/state.go: String). */
export function statusText(state: ContainerState, nowMs: number): string {
  const since = (time: string): string => humanDuration(nowMs - Date.parse(time));
  if (state.Restarting) return `Restarting (${state.ExitCode}) ${since(state.FinishedAt)} ago`;
  if (state.Running) {
    if (state.Paused) return `Up ${since(state.StartedAt)} (Paused)`;
    return `Up ${since(state.StartedAt)}${healthText(state)}`;
  }
  if (state.Status === 'removing') return 'Removal In Progress';
  if (state.Dead) return 'Dead';
  if (state.StartedAt === zeroTime) return 'Created';
  if (state.FinishedAt === zeroTime) return '';
  return `Exited (${state.ExitCode}) ${since(state.FinishedAt)} ago`;
}

function healthText({ Health }: ContainerState): string {
  if (Health === undefined || Health.Status === 'none') return '';
  return Health.Status === 'starting' ? ' (health: starting)' : ` (${Health.Status})`;
}

/** @returns GET /containers/{id}/json. */
export function containerDetails(engine: Engine, container: ContainerInspect, apiVersion: number): api.Container {
  const { given: _ours, ...shown } = container;
  const State = shownState(container.State);
  return { ...shown, State, NetworkSettings: networkSettings(engine, container, apiVersion) };
}

/** Docker reports a container without a process as unhealthy, and one that waits for its restart as running. */
export function shownState(state: ContainerState): ContainerState {
  if (state.Running) return state;
  const { Health, Restarting } = state;
  return { ...state, Running: Restarting, ...(Health && { Health: { ...Health, Status: 'unhealthy' } }) };
}

function networkSettings(engine: Engine, container: ContainerInspect, apiVersion: number): api.NetworkSettings {
  const id = container.Id;
  const sandbox = engine.containerNetwork.sandbox(id);
  const standalone = engine.standalone.networking(id);
  const bridge = standalone?.endpoints.find(({ networkName }) => networkName === 'bridge')?.endpoint;
  const [address = '', prefix = '0'] = bridge?.address.split('/') ?? [];
  return {
    Bridge: '',
    SandboxID: sandbox?.id ?? '',
    SandboxKey: sandbox?.key ?? '',
    Ports: portMap(engine, container),
    HairpinMode: false,
    LinkLocalIPv6Address: '',
    LinkLocalIPv6PrefixLen: 0,
    SecondaryIPAddresses: null,
    SecondaryIPv6Addresses: null,
    EndpointID: bridge?.id ?? '',
    Gateway: bridge?.gateway ?? '',
    GlobalIPv6Address: '',
    GlobalIPv6PrefixLen: 0,
    IPAddress: address,
    IPPrefixLen: Number(prefix),
    IPv6Gateway: '',
    MacAddress: bridge?.mac ?? '',
    Networks: networksOf(engine, container, apiVersion),
  };
}

/** Ports keyed by container port: `{"80/tcp": [{"HostIp": "0.0.0.0", "HostPort": "8080"}], "443/tcp": null}`. */
function portMap(engine: Engine, { Id, Config }: ContainerInspect): api.PortMap {
  const standalone = engine.standalone.networking(Id);
  const isOnBridge =
    standalone === undefined
      ? engine.networking.container(Id)?.gateway !== undefined
      : standalone.endpoints.some(({ endpoint }) => endpoint !== undefined);
  // Docker lists exposed ports only for containers on a bridge, where they could be published.
  const exposed = isOnBridge ? Object.keys(Config.ExposedPorts ?? {}) : [];
  const map: api.PortMap = Object.fromEntries(exposed.map((key) => [key, null]));
  for (const { protocol, containerPort, hostAddress, hostPort } of standalone?.ports ??
    engine.containerNetwork.bindings(Id)) {
    const key = `${containerPort}/${protocol}`;
    map[key] = [...(map[key] ?? []), { HostIp: hostAddress, HostPort: hostPort === 0 ? '' : String(hostPort) }];
  }
  return map;
}

/** @returns the ports that a container exposes or publishes. */
export function portList(engine: Engine, container: ContainerInspect): api.ListedPort[] {
  return Object.entries(portMap(engine, container)).flatMap(([key, bindings]) => {
    const [port, Type = 'tcp'] = key.split('/');
    const exposed = { PrivatePort: Number(port), Type };
    return (
      bindings?.map(
        ({ HostIp, HostPort }): api.ListedPort => ({
          IP: HostIp,
          ...exposed,
          PublicPort: HostPort === '' ? undefined : Number(HostPort),
        }),
      ) ?? [exposed]
    );
  });
}

/** @returns whether the container is on a network, given by name or ID. */
export function isOnNetwork(engine: Engine, container: ContainerInspect, network: string): boolean {
  return Object.entries(networksOf(engine, container, plainAliasesSince)).some(
    ([name, settings]) => name === network || settings.NetworkID?.startsWith(network),
  );
}

/** Go writes the keys of a map in sorted order, and clients take "the first network" from it. */
function networksOf(
  engine: Engine,
  container: ContainerInspect,
  apiVersion: number,
): Record<string, api.EndpointSettings> {
  const networks = Object.entries(unsortedNetworksOf(engine, container, apiVersion));
  return Object.fromEntries(networks.sort(([a], [b]) => (a < b ? -1 : 1)));
}

function unsortedNetworksOf(
  engine: Engine,
  { Id: id, HostConfig }: ContainerInspect,
  apiVersion: number,
): Record<string, api.EndpointSettings> {
  const attached = engine.networking.container(id);
  const standalone = engine.standalone.networking(id);
  if (standalone !== undefined) return standaloneNetworks(engine, standalone, id, apiVersion);
  if (HostConfig.NetworkMode === 'host') return { host: unplaced(predefinedId(engine, 'host')) };
  return Object.fromEntries([
    ...(attached?.endpoints ?? []).map((endpoint) => [
      endpoint.network.name,
      endpointSettings(endpoint, attached, apiVersion),
    ]),
    ...nodeEndpointsOf(engine, id),
  ]);
}

/** @returns a task's endpoints on networks that each node has by itself, by name. */
function nodeEndpointsOf(
  { containerNetwork, nodeNetworks }: Engine,
  containerId: string,
): [string, api.EndpointSettings][] {
  return nodeNetworks.list().flatMap((network) =>
    containerNetwork
      .nodeEndpoints(network.id)
      .filter((each) => each.containerId === containerId)
      .map(({ endpoint }): [string, api.EndpointSettings] => [
        network.name,
        {
          ...unplaced(network.id),
          MacAddress: endpoint.mac,
          EndpointID: endpoint.id,
          Gateway: network.gateway,
          IPAddress: endpoint.address.split('/')[0],
          IPPrefixLen: Number(endpoint.address.split('/')[1]),
          IPv6Gateway: network.ipv6?.gateway ?? '',
          ...globalIpv6(endpoint.ipv6Address),
        },
      ]),
  );
}

/** A standalone container shows its networks even while it is stopped. */
function standaloneNetworks(
  engine: Engine,
  standalone: StandaloneNetworking,
  id: string,
  apiVersion: number,
): Record<string, api.EndpointSettings> {
  if (standalone.mode === 'none' || standalone.mode === 'host')
    return { [standalone.mode]: unplaced(predefinedId(engine, standalone.mode)) };
  return Object.fromEntries(
    standalone.endpoints.map(({ networkName, networkId, requested, endpoint }) => {
      const [address = '', prefix = '0'] = endpoint?.address.split('/') ?? [];
      const shortId = id.slice(0, shortIdLength);
      const aliases =
        apiVersion < plainAliasesSince && networkName !== 'bridge'
          ? [...requested.aliases, shortId]
          : requested.aliases;
      const settings: api.EndpointSettings = {
        ...unplaced(networkId),
        IPAMConfig: ipamConfig(requested.ipv4Address, requested.ipv6Address, requested.linkLocalAddresses),
        Links: requested.links ? [...requested.links] : null,
        Aliases: aliases.length > 0 ? [...new Set(aliases)] : null,
        MacAddress: endpoint?.mac ?? requested.mac,
        DriverOpts: requested.options ?? null,
        GwPriority: requested.gatewayPriority ?? 0,
        EndpointID: endpoint?.id ?? '',
        Gateway: endpoint?.gateway ?? '',
        IPAddress: address,
        IPPrefixLen: Number(prefix),
        IPv6Gateway: endpoint?.ipv6Gateway ?? '',
        ...globalIpv6(endpoint?.ipv6Address),
      };
      return [networkName, settings];
    }),
  );
}

function ipamConfig(ipv4: string, ipv6 = '', linkLocal?: readonly string[]): api.EndpointSettings['IPAMConfig'] {
  if (ipv4 === '' && ipv6 === '' && linkLocal === undefined) return null;
  return { IPv4Address: ipv4 || undefined, IPv6Address: ipv6 || undefined, LinkLocalIPs: linkLocal && [...linkLocal] };
}

function globalIpv6(cidr: string | undefined): api.EndpointAddresses {
  const [address = '', prefix = '0'] = cidr?.split('/') ?? [];
  return { GlobalIPv6Address: address, GlobalIPv6PrefixLen: Number(prefix) };
}

function unplaced(networkId: string): api.EndpointSettings {
  return {
    IPAMConfig: null,
    Links: null,
    Aliases: null,
    MacAddress: '',
    DriverOpts: null,
    GwPriority: 0,
    NetworkID: networkId,
    EndpointID: '',
    Gateway: '',
    IPAddress: '',
    IPPrefixLen: 0,
    IPv6Gateway: '',
    GlobalIPv6Address: '',
    GlobalIPv6PrefixLen: 0,
    DNSNames: null,
  };
}

/** Docker's EndpointSettings. An overlay endpoint has no gateway: outbound traffic leaves through docker_gwbridge. */
function endpointSettings(
  endpoint: EndpointState,
  attached: OverlayContainer | undefined,
  apiVersion: number,
): api.EndpointSettings {
  const [address = '', prefix = '0'] = endpoint.address.split('/');
  const shortId = attached?.containerId.slice(0, shortIdLength) ?? '';
  return {
    ...unplaced(endpoint.network.id),
    IPAMConfig: ipamConfig(address, endpoint.ipv6Address?.split('/')[0]),
    Aliases: apiVersion < plainAliasesSince ? [...new Set([...endpoint.aliases, shortId])] : [...endpoint.aliases],
    MacAddress: endpoint.mac,
    EndpointID: endpoint.id,
    IPAddress: address,
    IPPrefixLen: Number(prefix),
    ...globalIpv6(endpoint.ipv6Address),
    DNSNames: [...new Set([attached?.containerName ?? '', ...endpoint.aliases, shortId])].filter((name) => name !== ''),
  };
}
