/**
 * The kernel side of an overlay network on this host: a namespace with a bridge and a VXLAN device for each subnet. Every
 * function can be repeated and repairs what differs.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import {
  familyOf,
  hasCode,
  type Link,
  type NetworkNamespace,
  Prefix,
  RouteSocket,
  readSysctl,
  type VxlanSpec,
  writeSysctl,
} from '@skein/netlink';
import { ignoring, retryMs, SkeinError } from '../../../base/index.ts';
import {
  bridgeName,
  ensureIpv6Address,
  ensureIpv6Neighbours,
  gateName,
  linkAlias,
  randomMac,
  spareVxlanName,
  vxlanName,
} from '../../links/index.ts';
import { carriesBroadcast, ensureFloodRules } from '../broadcast/index.ts';
import type { OverlayNetwork, OverlaySubnet, TunnelEnd } from '../types.ts';

export interface PlannedEnd extends TunnelEnd {
  /** No link has the VTEP's address, as behind 1:1 NAT. The route to each peer then chooses the source of packets. */
  readonly isTranslated?: boolean;
}

export interface NamespacePlan extends PlannedEnd {
  readonly network: OverlayNetwork;
  readonly mtu: number;
  /** Its devices only receive, because they get no forwarding rows. Their UDP sockets are in `underlay`. */
  readonly spare?: (PlannedEnd & { readonly underlay: NetworkNamespace }) | undefined;
  /** Runs when new devices exist, before packets pass them. */
  readonly beforeUp?: () => void;
}

/** A VXLAN device as it should be. */
interface Device {
  readonly name: string;
  readonly underlay: NetworkNamespace;
  readonly end: PlannedEnd;
}

/**
 * The kernel releases the VNIs of a removed namespace in the background. Creating a tunnel whose VNI is in use is tried
 * this often.
 */
const vniRetries = 40;
const anyAddress = { ipv4: '0.0.0.0', ipv6: '::' } as const;
const bridgeFilters = ['net.bridge.bridge-nf-call-iptables', 'net.bridge.bridge-nf-call-ip6tables'];
const forwarding = 'net.ipv4.ip_forward';
const ipv6Forwarding = 'net.ipv6.conf.all.forwarding';
/**
 * The VXLAN devices of encrypted networks send from these UDP ports, and those of others do not. So IPsec's policies can
 * choose packets without the help of a firewall, and nothing leaves unencrypted if somebody deletes all its rules.
 */
export const encryptedPorts = { first: 0xf000, last: 0xffff } as const;
export const plainPorts = { first: 32_768, last: encryptedPorts.first - 1 } as const;
/**
 * Frames to unknown MACs go to the tunnel, whose forwarding database decides, unless it would copy them to all hosts. No MACs are
 * learned from it. Beside a spare it is isolated, or a flooded frame would return to the other hosts.
 */
const tunnelPortOf = ({ network, spare }: NamespacePlan) => ({
  learning: false,
  unicastFlood: !carriesBroadcast(network),
  isolated: spare !== undefined,
});

/**
 * Creates or repairs the devices of every subnet in the network's namespace. The tunnels' UDP sockets are in `host`.
 * @returns whether a tunnel was created. It has no forwarding rows yet.
 */
export async function ensureOverlayNamespace(
  host: NetworkNamespace,
  overlay: NetworkNamespace,
  plan: NamespacePlan,
): Promise<boolean> {
  let hasNewTunnel = false;
  disableBridgeFilter(overlay);
  if (carriesBroadcast(plan.network)) ensureFloodRules(overlay, plan.network.name);
  for (const [position, subnet] of plan.network.subnets.entries()) {
    const bridge = ensureBridge(overlay, plan, subnet, position);
    if (await ensureVxlan(host, overlay, plan, subnet, position, bridge)) hasNewTunnel = true;
    if (subnet.ipv6 !== undefined) ensureIpv6Neighbours(overlay, vxlanName(position));
  }
  // This namespace routes packets from one subnet to another.
  if (plan.network.subnets.length < 2) return hasNewTunnel;
  const isDualStack = plan.network.subnets.some(({ ipv6 }) => ipv6);
  for (const setting of isDualStack ? [forwarding, ipv6Forwarding] : [forwarding])
    if (readSysctl(overlay, setting) !== '1') writeSysctl(overlay, setting, 1);
  return hasNewTunnel;
}

/** br_netfilter would show each frame to the hooks of IP, although this namespace has no rules there. */
function disableBridgeFilter(overlay: NetworkNamespace): void {
  // ENOENT: the module is not loaded.
  ignoring(['ENOENT'], () => {
    for (const setting of bridgeFilters) writeSysctl(overlay, setting, 0);
  });
}

function ensureBridge(overlay: NetworkNamespace, plan: NamespacePlan, subnet: OverlaySubnet, position: number): number {
  using route = RouteSocket.open(overlay);
  const name = bridgeName(position);
  const existing = route.links.get(name);
  const link =
    existing ??
    route.links.create({
      kind: 'bridge',
      name,
      mac: randomMac(),
      mtu: plan.mtu,
      alias: linkAlias(plan.network.id, 'bridge'),
      up: true,
      multicastSnooping: false,
    });
  if (link.mtu !== plan.mtu || !link.up) route.links.set(link.index, { mtu: plan.mtu, up: true });
  const prefixLength = Prefix.parse(subnet.subnet).length;
  const present = route.addresses.list({ index: link.index, family: 'ipv4' });
  if (!present.some((entry) => entry.address === subnet.gateway && entry.prefixLength === prefixLength)) {
    const { broadcast } = Prefix.parse(subnet.subnet);
    route.addresses.replace({ index: link.index, address: subnet.gateway, prefixLength, broadcast });
  }
  if (subnet.ipv6 !== undefined) {
    const { length } = Prefix.parse(subnet.ipv6.subnet);
    ensureIpv6Address(overlay, route, link, `${subnet.ipv6.gateway}/${length}`);
  }
  return link.index;
}

/**
 * The kernel cannot change the port or the namespace of a device's socket. So both devices are replaced when they swap their
 * ends, and packets are lost for that moment.
 * @returns whether the device that sends was created.
 */
async function ensureVxlan(
  host: NetworkNamespace,
  overlay: NetworkNamespace,
  plan: NamespacePlan,
  subnet: OverlaySubnet,
  position: number,
  master: number,
): Promise<boolean> {
  using route = RouteSocket.open(overlay);
  const { network, mtu, spare } = plan;
  const devices: Device[] = [{ name: vxlanName(position), underlay: host, end: plan }];
  if (spare) devices.push({ name: spareVxlanName(position), underlay: spare.underlay, end: spare });
  const present = [vxlanName(position), spareVxlanName(position)].flatMap((name) => route.links.get(name) ?? []);
  const kept = present.filter((link) =>
    devices.some(({ name, end }) => name === link.name && isTunnel(link, network, end, subnet)),
  );
  if (kept.length < present.length)
    route.links.deleteAll(present.flatMap((link) => (kept.includes(link) ? [] : link.index)));
  const missing = devices.filter(({ name }) => !kept.some((link) => link.name === name));
  for (const { name, underlay, end } of missing) {
    await createVxlan(underlay, {
      ...vxlanOf(end, network.encrypted),
      name,
      namespace: overlay,
      vni: subnet.vni,
      proxy: !carriesBroadcast(network),
      mac: randomMac(),
      mtu,
      alias: linkAlias(network.id, 'tunnel'),
    });
  }
  const bridgePort = tunnelPortOf(plan);
  const links = [...kept, ...missing.flatMap(({ name }) => route.links.get(name) ?? [])];
  if (links.some(({ up }) => !up)) plan.beforeUp?.();
  for (const link of links) {
    const { learning, isolated = false } = link.bridgePort ?? {};
    if (link.mtu !== mtu || link.master !== master) route.links.set(link.index, { mtu, master });
    if (learning !== false || isolated !== bridgePort.isolated) route.links.set(link.index, { bridgePort });
    if (!link.up) openVxlan(route, link);
  }
  return missing.some(({ end }) => end === plan);
}

/** @returns the settings of a device that follow from its end. */
export const vxlanOf = (end: PlannedEnd, encrypted: boolean) =>
  ({
    kind: 'vxlan',
    port: end.dataPathPort,
    local: sourceOf(end),
    sourcePorts: encrypted ? encryptedPorts : plainPorts,
    learning: false,
  }) as const;

const sourceOf = ({ vtep, isTranslated }: PlannedEnd): string => (isTranslated ? anyAddress[familyOf(vtep)] : vtep);

function isTunnel({ vxlan }: Link, network: OverlayNetwork, end: PlannedEnd, subnet: OverlaySubnet): boolean {
  return (
    vxlan?.vni === subnet.vni &&
    vxlan.port === end.dataPathPort &&
    (vxlan.local ?? anyAddress[familyOf(end.vtep)]) === sourceOf(end) &&
    (vxlan.sourcePorts?.first === encryptedPorts.first) === network.encrypted &&
    vxlan.proxy !== carriesBroadcast(network) &&
    !vxlan.learning
  );
}

/** Brings the device up, which binds its UDP port. @throws SkeinError FailedPrecondition if the port is taken. */
export function openVxlan(route: RouteSocket, { index, vxlan }: Link): void {
  try {
    route.links.set(index, { up: true });
  } catch (cause) {
    if (!hasCode(cause, 'EADDRINUSE')) throw cause;
    const remedy = 'stop it, or choose another --data-path-port';
    const message = `VXLAN cannot use UDP ${vxlan?.port}, because another program on this host does: ${remedy}`;
    throw new SkeinError('FailedPrecondition', message, { cause });
  }
}

export async function createVxlan(host: NetworkNamespace, spec: VxlanSpec): Promise<void> {
  for (let attempt = 0; ; attempt++) {
    try {
      using route = RouteSocket.open(host);
      route.links.create(spec);
      return;
    } catch (error) {
      if (!hasCode(error, 'EEXIST')) throw error;
      if (attempt === vniRetries) {
        const remedy = 'find it with "ip -d link show type vxlan", and delete it if a stopped dockerd has left it';
        throw new Error(`another VXLAN device has VNI ${spec.vni} on UDP port ${spec.port}: ${remedy}`, {
          cause: error,
        });
      }
    }
    await sleep(retryMs.immediate);
  }
}

/** Removes the namespace's tunnels and gate, so that their VNIs and names are free when the function returns. */
export function removeTunnels(overlay: NetworkNamespace): void {
  using route = RouteSocket.open(overlay);
  for (const link of route.links.list()) {
    if (link.kind === 'vxlan' || link.name === gateName) route.links.delete(link.index);
  }
}
