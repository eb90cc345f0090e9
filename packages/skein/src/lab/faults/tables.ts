/** Faults in the tables of networks: routes, rows, tunnels, interfaces and load balancing. */
import type { Link, Route, RouteSocket } from '@skein/netlink';
import { SkeinError } from '../../base/errors.ts';
import { bridgeName, vxlanName } from '../../net/links/index.ts';
import { addressKey, openPortMaps, openUnderlayMaps, peerValue } from '../../net/overlay/fast-path/index.ts';
import { underlay } from '../underlay.ts';
import { type ContainerPlace, inside } from './places.ts';
import type { Fault } from './types.ts';

const underlayLink = 'eth0';

/** Removes the rows of `host`'s tables that lead to `other`, or lets them lead to another VTEP. */
export function changeRows(host: ContainerPlace, other: ContainerPlace, vtep: string | undefined): void {
  inside(host.overlayNamespace, (routes, namespace) => {
    const { index } = tunnelOf(routes);
    if (vtep === undefined) {
      routes.neighbours.delete({ index, ip: other.address });
      routes.fdb.delete({ index, mac: other.mac });
    } else routes.fdb.replace({ index, mac: other.mac, destination: vtep });
    const port = routes.links.get(host.portName)?.index ?? 0;
    using opened = openPortMaps(namespace, port);
    const key = addressKey(host.vni, other.address);
    const { address, mac } = other;
    if (vtep === undefined) opened?.maps.get('peers')?.delete(key);
    else
      opened?.maps.get('peers')?.set(key, peerValue({ address, mac, vni: host.vni, vtep, takesLargeSegments: false }));
  });
}

/** Lets the kernel deliver packets to a container, so that a fault in the kernel's tables has an effect. */
function leaveFastPath({ host, vni, address }: ContainerPlace): void {
  inside(host.networkNamespace, (routes, namespace) => {
    using opened = openUnderlayMaps(namespace, routes.links.get(underlayLink)?.index ?? 0);
    opened?.maps.get('endpoints')?.delete(addressKey(vni, address));
  });
}

function tunnelOf(routes: RouteSocket): Link {
  const link = routes.links.get(vxlanName(0));
  if (link === undefined) throw new SkeinError('FailedPrecondition', 'the network has no tunnel on this host');
  return link;
}

/** Changes a high bit, which no network of a lab uses. */
const otherVni = (vni: number): number => vni ^ 0x10_0000;

/** Creates the tunnel device again with another VNI. Skein then writes its rows. */
function replaceTunnel({ host, overlayNamespace }: ContainerPlace, vniOf: (before: number) => number): void {
  inside(overlayNamespace, (routes, namespace) => {
    const { index, vxlan, mac, mtu, alias } = tunnelOf(routes);
    if (vxlan === undefined) return;
    const master = routes.links.get(bridgeName(0))?.index;
    routes.links.delete(index);
    const { port, local, proxy, learning } = vxlan;
    const device = { kind: 'vxlan', name: vxlanName(0), namespace, port, local, proxy, learning } as const;
    inside(host.networkNamespace, (outside) =>
      outside.links.create({ ...device, vni: vniOf(vxlan.vni), mac, mtu, alias, master, up: true }),
    );
  });
}

/** Deletes routes from a container. @returns them, for `restoreRoutes`. */
export function removeRoutes(namespace: string, isMeant: (route: Route) => boolean): Route[] {
  return inside(namespace, (routes) => {
    const found = routes.routes.list({ family: 'ipv4' }).filter(isMeant);
    for (const route of found) routes.routes.delete(route);
    return found;
  });
}

export function restoreRoutes(namespace: string, saved: unknown): void {
  inside(namespace, (routes) => {
    for (const route of saved as Route[]) routes.routes.replace({ ...route, onLink: route.gateway !== undefined });
  });
}

function setMac({ namespace, interfaceName }: ContainerPlace, mac: string): void {
  inside(namespace, (routes) => routes.links.set(routes.links.get(interfaceName)?.index ?? 0, { mac }));
}

const noRemoval = (): void => {};

/** An address on the underlay that belongs to no node. */
const wrongVtep = underlay.gateway;

export const tableFaults: readonly Fault[] = [
  {
    name: 'row-deleted',
    summary: "the source's host has no row for the target",
    inject: ({ from, to }) => changeRows(from, to, undefined),
    remove: noRemoval,
  },
  {
    name: 'row-wrong',
    summary: "the source's host sends its packets to another host",
    inject: ({ from, to }) => changeRows(from, to, wrongVtep),
    remove: noRemoval,
  },
  {
    name: 'return-row-deleted',
    summary: "the target's host has no row for the source, so replies are lost",
    inject: ({ from, to }) => changeRows(to, from, undefined),
    remove: noRemoval,
  },
  {
    name: 'route-removed',
    summary: 'the source has lost its route to the network',
    inject: ({ from }) =>
      removeRoutes(from.namespace, ({ scope, destination }) => {
        const [first] = from.address.split('.');
        return scope === 'link' && destination.startsWith(`${first}.`);
      }),
    remove: ({ from }, saved) => restoreRoutes(from.namespace, saved),
  },
  {
    name: 'wrong-vni',
    summary: "the target's host has a tunnel with another VNI",
    inject: ({ to }) => {
      leaveFastPath(to);
      replaceTunnel(to, otherVni);
    },
    remove: ({ to }) => replaceTunnel(to, otherVni),
  },
  {
    name: 'wrong-mac',
    summary: "the target's interface has another MAC address",
    inject: ({ to }) => {
      leaveFastPath(to);
      setMac(to, to.mac.replace(/..$/, 'fe'));
      return { mac: to.mac, interfaceName: to.interfaceName };
    },
    remove: ({ to }, saved) => setMac(to, (saved as { mac: string }).mac),
  },
];
