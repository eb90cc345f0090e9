/** Finds the two containers between which a fault is injected. */
import { join } from 'node:path';
import { NetworkNamespace, RouteSocket } from '@skein/netlink';
import type { Container } from '../../base/engine-api/index.ts';
import { SkeinError } from '../../base/errors.ts';
import { linkAlias, networkNamespaceName, vxlanName } from '../../net/links/index.ts';
import type { Host } from '../host.ts';
import type { Lab } from '../lab.ts';
import { askHost } from './api.ts';

/** A container of the lab on an overlay network. */
export interface ContainerPlace {
  readonly host: Host;
  /** `web.1`, or the name of a container. */
  readonly name: string;
  readonly containerId: string;
  readonly image: string;
  /** Paths of the container's namespace and of the network's on this host, as seen from the machine. */
  readonly namespace: string;
  readonly overlayNamespace: string;
  readonly networkId: string;
  readonly networkName: string;
  readonly endpointId: string;
  /** Plain address. */
  readonly address: string;
  readonly mac: string;
  readonly interfaceName: string;
  /** Name of the other end of its interface, in the network's namespace. */
  readonly portName: string;
  /** Address and VNI of the network's tunnel on this host. */
  readonly vtep: string;
  readonly vni: number;
}

/** The way that a fault breaks. */
export interface Way {
  readonly lab: Lab;
  readonly from: ContainerPlace;
  readonly to: ContainerPlace;
}

/**
 * @param names of the two containers; by default the first two that share a network and are on different hosts.
 * @throws SkeinError NotFound that says what is missing.
 */
export async function findWay(lab: Lab, names: { from?: string | undefined; to?: string | undefined }): Promise<Way> {
  const running = lab.hosts().filter(({ daemon }) => daemon !== undefined);
  const places = (await Promise.all(running.map(({ name }) => placesOn(lab.host(name))))).flat();
  const isMeant = (place: ContainerPlace, name: string | undefined): boolean =>
    name === undefined || place.name === name || place.name.replace(/\.[^.]+$/, '') === name;
  for (const from of places.filter((place) => isMeant(place, names.from))) {
    const to = places.find(
      (place) => isMeant(place, names.to) && place.networkId === from.networkId && place.host.name !== from.host.name,
    );
    if (to !== undefined) return { lab, from, to };
  }
  const wanted = [names.from, names.to].filter((name) => name !== undefined).join(' and ') || 'two containers';
  const example = 'docker service create --network NETWORK --replicas 2 ubuntu sleep infinity';
  throw new SkeinError(
    'NotFound',
    `a fault needs ${wanted} on different hosts and a common overlay network: ${example}`,
  );
}

async function placesOn(host: Host): Promise<ContainerPlace[]> {
  const list = await askHost(host, '/containers/json');
  const containers = await Promise.all(list.map(({ Id }) => askHost(host, `/containers/${Id}/json`)));
  return containers.flatMap((container) => placesOf(host, container)).toSorted((a, b) => a.name.localeCompare(b.name));
}

function placesOf(host: Host, { Id, Name, Config, NetworkSettings }: Container): ContainerPlace[] {
  if (!Id || !Name || !NetworkSettings?.SandboxKey) return [];
  const { SandboxKey, Networks } = NetworkSettings;
  // The namespace files are mounted only in the host's own mount namespace.
  const root = `/proc/${host.holder}/root`;
  return Object.entries(Networks ?? {}).flatMap(([networkName, endpoint]): ContainerPlace[] => {
    const networkId = endpoint.NetworkID ?? '';
    const overlayNamespace = join(root, '/run/skein/netns', networkNamespaceName(networkId));
    if (networkName === 'ingress' || !NetworkNamespace.exists(overlayNamespace)) return [];
    const namespace = join(root, SandboxKey);
    const tunnel = inside(overlayNamespace, (routes) => routes.links.get(vxlanName(0))?.vxlan);
    const alias = linkAlias(networkId, Id);
    const link = inside(namespace, (routes) => routes.links.list().find((each) => each.alias === alias));
    if (tunnel === undefined || link === undefined) return [];
    return [
      {
        host,
        name: Name.replace(/^\//, '').replace(/\.[0-9a-z]{25}$/, ''),
        containerId: Id,
        image: Config?.Image ?? '',
        namespace,
        overlayNamespace,
        networkId,
        networkName,
        endpointId: endpoint.EndpointID ?? '',
        address: endpoint.IPAddress ?? '',
        mac: endpoint.MacAddress ?? '',
        interfaceName: link.name,
        portName: inside(
          overlayNamespace,
          (routes) => routes.links.list().find((each) => each.alias === alias)?.name ?? '',
        ),
        vtep: tunnel.local ?? '',
        vni: tunnel.vni,
      },
    ];
  });
}

/** Runs `action` with the tables of a namespace. */
export function inside<T>(path: string, action: (routes: RouteSocket, namespace: NetworkNamespace) => T): T {
  using namespace = NetworkNamespace.open(path);
  using routes = RouteSocket.open(namespace);
  return action(routes, namespace);
}
