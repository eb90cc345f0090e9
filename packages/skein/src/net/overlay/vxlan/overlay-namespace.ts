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
import { ignoring, retryMs } from '../../../base/index.ts';
import {
  bridgeName,
  ensureIpv6Address,
  ensureIpv6Neighbours,
  gateName,
  linkAlias,
  randomMac,
  vxlanName,
} from '../../links/index.ts';
import { carriesBroadcast, ensureFloodRules } from '../broadcast/index.ts';
import type { OverlayNetwork, OverlaySubnet } from '../types.ts';

/** This host's end of the tunnels. */
export interface TunnelEnd {
  /** Plain address. */
  readonly vtep: string;
  /** UDP port. */
  readonly dataPathPort: number;
}

export interface NamespacePlan extends TunnelEnd {
  readonly network: OverlayNetwork;
  readonly mtu: number;
  /** No link has the VTEP's address, as behind 1:1 NAT. The route to each peer then chooses the source of packets. */
  readonly isTranslated?: boolean;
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
 * learned from it.
 */
const tunnelPortOf = (network: OverlayNetwork) => ({ learning: false, unicastFlood: !carriesBroadcast(network) });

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

/** @returns whether the device was created. */
async function ensureVxlan(
  host: NetworkNamespace,
  overlay: NetworkNamespace,
  plan: NamespacePlan,
  subnet: OverlaySubnet,
  position: number,
  master: number,
): Promise<boolean> {
  using route = RouteSocket.open(overlay);
  const name = vxlanName(position);
  const tunnelPort = tunnelPortOf(plan.network);
  const existing = route.links.get(name);
  if (existing !== undefined && isTunnel(existing, plan, subnet)) {
    const { mtu } = plan;
    if (existing.mtu !== mtu || !existing.up || existing.master !== master || existing.bridgePort?.learning !== false) {
      route.links.set(existing.index, { mtu, up: true, master, bridgePort: tunnelPort });
    }
    return false;
  }
  if (existing !== undefined) route.links.delete(existing.index);
  await createVxlan(host, {
    kind: 'vxlan',
    name,
    namespace: overlay,
    vni: subnet.vni,
    port: plan.dataPathPort,
    local: sourceOf(plan),
    sourcePorts: plan.network.encrypted ? encryptedPorts : plainPorts,
    learning: false,
    proxy: !carriesBroadcast(plan.network),
    mac: randomMac(),
    mtu: plan.mtu,
    alias: linkAlias(plan.network.id, 'tunnel'),
    master,
    bridgePort: tunnelPort,
    up: true,
  });
  return true;
}

const sourceOf = ({ vtep, isTranslated }: NamespacePlan): string => (isTranslated ? anyAddress[familyOf(vtep)] : vtep);

function isTunnel({ vxlan }: Link, plan: NamespacePlan, subnet: OverlaySubnet): boolean {
  return (
    vxlan?.vni === subnet.vni &&
    vxlan.port === plan.dataPathPort &&
    (vxlan.local ?? anyAddress[familyOf(plan.vtep)]) === sourceOf(plan) &&
    (vxlan.sourcePorts?.first === encryptedPorts.first) === plan.network.encrypted &&
    vxlan.proxy !== carriesBroadcast(plan.network) &&
    !vxlan.learning
  );
}

async function createVxlan(host: NetworkNamespace, spec: VxlanSpec): Promise<void> {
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
