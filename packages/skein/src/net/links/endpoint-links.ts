/** The kernel side of an endpoint: a veth pair from a container's namespace to a bridge, with addresses and routes. */
import { type BridgePort, type Link, type NetworkNamespace, RouteSocket } from '@skein/netlink';
import { SkeinError } from '../../base/index.ts';
import { configureInterface, type InterfacePlan } from './endpoint-interface.ts';
import type { KeptLink } from './kept-links.ts';
import { isOurAlias } from './names.ts';

export interface EndpointPlan extends InterfacePlan {
  /** Name of the end on the bridge. */
  readonly portName: string;
  readonly bridge: string;
  readonly mac: string;
  /** Undefined = keep the present MTU. */
  readonly mtu: number | undefined;
  /** Maximum size of TCP segments that the container hands over, in bytes. Undefined = the kernel's default. */
  readonly largestSegment?: number;
  readonly alias: string;
  readonly port: BridgePort;
  /** Runs when the port exists, before it goes up. */
  readonly beforeUp?: () => void;
}

/** The end on the bridge. */
export type PortPlan = Pick<EndpointPlan, 'portName' | 'bridge' | 'mac' | 'mtu' | 'alias' | 'port'>;

/**
 * Creates or repairs the endpoint in `container` and its other end in `bridgeNamespace`. Correct parts are not touched, so
 * running containers are not interrupted.
 */
export function ensureEndpoint(
  container: NetworkNamespace,
  bridgeNamespace: NetworkNamespace,
  plan: EndpointPlan,
): void {
  using inside = RouteSocket.open(container);
  using outside = RouteSocket.open(bridgeNamespace);
  const link = ensurePair(inside, outside, bridgeNamespace, plan);
  ensureLargestSegment(inside, link, plan);
  plan.beforeUp?.();
  attachPort(outside, plan);
  configureInterface(container, inside, link.index, plan);
}

/** @returns the container's end. Replaces a pair that is incomplete or not Skein's. */
function ensurePair(
  inside: RouteSocket,
  outside: RouteSocket,
  bridgeNamespace: NetworkNamespace,
  plan: EndpointPlan,
): Link {
  const { mtu } = plan;
  const near = inside.links.get(plan.interfaceName);
  const far = outside.links.get(plan.portName);
  if (near !== undefined && far !== undefined && near.alias === plan.alias) {
    if (near.mac !== plan.mac) inside.links.set(near.index, { mac: plan.mac });
    if (near.mtu !== (mtu ?? near.mtu)) inside.links.set(near.index, { mtu });
    if (far.mtu !== (mtu ?? far.mtu)) outside.links.set(far.index, { mtu });
    return near;
  }
  if (near !== undefined) inside.links.delete(near.index);
  if (far !== undefined) outside.links.delete(far.index);
  return inside.links.create({
    kind: 'veth',
    name: plan.interfaceName,
    mac: plan.mac,
    mtu,
    alias: plan.alias,
    peer: { name: plan.portName, mtu, namespace: bridgeNamespace },
  });
}

function ensureLargestSegment(inside: RouteSocket, link: Link, { largestSegment }: EndpointPlan): void {
  const isKnown = link.gsoIpv4MaxSize !== undefined && largestSegment !== undefined;
  if (isKnown && link.gsoIpv4MaxSize !== largestSegment)
    inside.links.set(link.index, { gsoIpv4MaxSize: largestSegment });
}

/** Adds the port to the bridge, with a forwarding entry for the MAC so that frames to it are never flooded. */
function attachPort(outside: RouteSocket, plan: PortPlan): void {
  const bridge = outside.links.get(plan.bridge);
  const port = outside.links.get(plan.portName);
  if (bridge === undefined || port === undefined)
    throw new Error(`link ${plan.portName} or ${plan.bridge} has disappeared`);
  const lacksHairpin = plan.port.hairpin === true && port.bridgePort?.hairpin !== true;
  const learns = plan.port.learning === false && port.bridgePort?.learning !== false;
  if (port.master !== bridge.index || !port.up || port.alias !== plan.alias || lacksHairpin || learns) {
    outside.links.set(port.index, { master: bridge.index, alias: plan.alias });
    outside.links.set(port.index, { bridgePort: plan.port, up: true });
  }
  outside.fdb.replace({ index: port.index, mac: plan.mac, flags: 'master', state: 'noarp' });
}

/**
 * @param openRoute opens a socket in the bridge's namespace.
 * @returns the desired state of an endpoint's port. Its repair leaves the container's end alone. A deleted pair is not made
 * again, because it would lack the container's own settings and the programs that filter its packets.
 */
export function keptPort(openRoute: () => RouteSocket, plan: PortPlan): KeptLink {
  const { portName: name, alias, bridge, port, mtu } = plan;
  const restore = (isDeleted: boolean): void => {
    if (isDeleted) throw new SkeinError('FailedPrecondition', "the container's interface was deleted with it");
    using route = openRoute();
    if (!isOurAlias(route.links.get(bridge)?.alias))
      throw new SkeinError('FailedPrecondition', `its bridge ${bridge} is missing, or belongs to another program`);
    attachPort(route, plan);
  };
  return { name, alias, bridge, port, mtu, restore };
}

/** Removes the endpoint's veth pair. Does nothing if it is gone. */
export function removeEndpoint(bridgeNamespace: NetworkNamespace, portName: string): void {
  using route = RouteSocket.open(bridgeNamespace);
  const port = route.links.get(portName);
  if (port !== undefined) route.links.delete(port.index);
}
