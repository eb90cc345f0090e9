/**
 * Where the VTEPs of this host are: in its own namespace, or behind a WireGuard device that carries all traffic between the
 * nodes of the swarm.
 *
 * The device is the only link of a namespace of its own, which also has the sockets of the VXLAN devices and the gossip. So
 * no packet can get around WireGuard, whatever happens to routes and firewalls. Only WireGuard's UDP socket is in the host's
 * namespace. While the swarm changes that socket's port, there are two such devices and namespaces.
 */
import {
  type Family,
  familyOf,
  hasCode,
  type NetworkNamespace,
  RouteSocket,
  udpSocketIn,
  Wireguard,
  type WireguardDevice,
} from '@skein/netlink';
import { errorText, type Logger, SkeinError } from '../../../base/index.ts';
import { ensureIpv6Address, linkAlias, NamespaceDirectory, plainAddress } from '../../links/index.ts';
import { ManagedTable } from '../../nftables/index.ts';
import type { TunnelEnd, TunnelState, WireguardSpec } from '../types.ts';
import { isInWireguard } from '../vxlan/ends.ts';
import { linkMtu, smallestIpv6Mtu } from '../vxlan/underlay.ts';
import { changesTo, hasSession } from './peers.ts';
import { listenPorts, type SharedPort, sharedPortTable } from './shared-port.ts';

/** Files of the namespaces. A new tunnel takes the first that is free. */
export const wireguardNamespaceNames: readonly string[] = ['wireguard', 'wireguard-2', 'wireguard-3'];
const device = 'wg0';
/** All addresses inside the tunnel are in this prefix. */
const prefixLength = 48;
/** Headers of IP, UDP and WireGuard with its authentication tag, by the family of the packets between hosts. */
const overhead: Readonly<Record<Family, number>> = { ipv4: 60, ipv6: 80 };
/** WireGuard binds its port at both. */
const anyAddresses = ['0.0.0.0', '::'];

/**
 * Packets that are too large for the host's link leave in fragments, because the addresses in the tunnel are IPv6.
 * @returns the MTU inside the tunnel. Undefined while the host has no such link, for example because it gets another address.
 */
export function wireguardMtu(host: NetworkNamespace, outerAddress: string): number | undefined {
  const outer = linkMtu(host, outerAddress);
  return outer && Math.max(smallestIpv6Mtu, outer - overhead[familyOf(outerAddress)]);
}

interface Tunnel {
  readonly name: string;
  readonly namespace: NetworkNamespace;
  /** On the wire. Undefined if an earlier daemon did not finish the device. */
  port: number | undefined;
}

export class Underlay implements Disposable {
  readonly #host: NetworkNamespace;
  readonly #directory: NamespaceDirectory;
  readonly #logger: Logger;
  readonly #sharedPort: ManagedTable<SharedPort>;
  /** BOUNDED by `wireguardNamespaceNames`. */
  #tunnels: Tunnel[];
  #specs: readonly WireguardSpec[] = [];

  /** Continues to use the tunnels of an earlier daemon. */
  constructor(host: NetworkNamespace, namespaceDirectory: string, logger: Logger) {
    this.#host = host;
    this.#logger = logger;
    this.#sharedPort = ManagedTable.open(host, sharedPortTable);
    this.#directory = new NamespaceDirectory(namespaceDirectory, (name) => wireguardNamespaceNames.includes(name));
    this.#tunnels = wireguardNamespaceNames
      .filter((name) => this.#directory.has(name))
      .map((name) => {
        const namespace = this.#directory.open(name);
        return { name, namespace, port: portOf(namespace) };
      });
  }

  /**
   * @param end undefined while this host does not know its end.
   * @returns the namespace that has the VTEP's address. @throws SkeinError FailedPrecondition if its tunnel is missing.
   */
  namespaceOf(end: TunnelEnd | undefined): NetworkNamespace {
    const tunnel = this.#tunnelOf(end);
    if (tunnel === undefined && end !== undefined && isInWireguard(end))
      throw new SkeinError('FailedPrecondition', `this node has no WireGuard tunnel at UDP ${end.dataPathPort}`);
    return tunnel?.namespace ?? this.#host;
  }

  /** @throws SkeinError FailedPrecondition if the kernel has no IPv6 or WireGuard, or another program uses the UDP port. */
  async requireWireguard(port: number): Promise<void> {
    // A former tunnel that is still there may have the port, and `apply` continues to use it.
    if (this.#tunnels.length === 0) for (const address of anyAddresses) await requirePort(this.#host, address, port);
    openWireguard(this.#host)[Symbol.dispose]();
  }

  /** @param end as for `namespaceOf`. @returns the tunnels to other nodes. Undefined without WireGuard. */
  tunnels(end: TunnelEnd | undefined): TunnelState[] | undefined {
    const tunnel = this.#tunnelOf(end);
    if (tunnel === undefined || this.#specs.length === 0) return undefined;
    const now = Date.now();
    return (deviceOf(tunnel.namespace)?.peers ?? []).map((peer) => ({
      address: plainAddress(peer.allowedIps[0] ?? ''),
      endpoint: peer.endpoint?.address ?? '',
      keySince: hasSession(peer, now) ? peer.lastHandshake : undefined,
    }));
  }

  /**
   * Creates the tunnels or changes their peers, and removes others.
   * @throws SkeinError FailedPrecondition if the kernel has no WireGuard, or another program uses the UDP port.
   */
  apply(specs: readonly WireguardSpec[], { keepsOthers } = { keepsOthers: false }): void {
    this.#specs = specs;
    const isWanted = ({ port }: Tunnel) => specs.some((spec) => port === undefined || port === spec.port);
    if (!keepsOthers) for (const tunnel of this.#tunnels.filter((each) => !isWanted(each))) this.#remove(tunnel);
    for (const spec of specs) this.#reconcile(spec);
    const isShared = keepsOthers || specs.some(({ sharesPort }) => sharesPort);
    if (!isShared && this.#sharedPort.exists()) this.#sharedPort.remove();
  }

  /** Repairs what other programs changed. Failures are logged. */
  resynchronize(): void {
    try {
      for (const spec of this.#specs) this.#reconcile(spec);
    } catch (error) {
      this.#logger.error({ error: errorText(error) }, 'cannot repair the WireGuard tunnel between nodes');
    }
  }

  /** The tunnels stay for the next daemon. */
  [Symbol.dispose](): void {
    for (const { namespace } of this.#tunnels) namespace[Symbol.dispose]();
    this.#tunnels = [];
    this.#sharedPort[Symbol.dispose]();
  }

  #tunnelOf(end: TunnelEnd | undefined): Tunnel | undefined {
    if (end === undefined) return this.#tunnels[0];
    return isInWireguard(end) ? this.#tunnelAt(end.dataPathPort) : undefined;
  }

  #tunnelAt(port: number): Tunnel | undefined {
    return this.#tunnels.find((each) => each.port === port) ?? this.#tunnels.find((each) => each.port === undefined);
  }

  #reconcile(spec: WireguardSpec): void {
    const { privateKey, address, port, outerAddress, peers } = spec;
    const tunnel = this.#tunnelAt(port) ?? this.#add();
    tunnel.port = port;
    using wireguard = openWireguard(tunnel.namespace);
    using route = RouteSocket.open(tunnel.namespace);
    const link = route.links.get(device) ?? this.#create(tunnel.namespace);
    const [mtu, alias] = [wireguardMtu(this.#host, outerAddress) ?? link.mtu, linkAlias('wireguard', String(port))];
    if (link.mtu !== mtu || link.alias !== alias) route.links.set(link.index, { mtu, alias });
    this.#listen(spec, wireguard.get(device).port, (listenPort) => {
      wireguard.set(device, { privateKey, port: listenPort });
      if (!link.up) route.links.set(link.index, { up: true });
    });
    ensureIpv6Address(tunnel.namespace, route, link, `${address}/${prefixLength}`);
    const changes = changesTo(peers, wireguard.get(device).peers, Date.now());
    for (const publicKey of changes.remove) wireguard.removePeer(device, publicKey);
    for (const peer of changes.set) wireguard.setPeer(device, peer);
  }

  /** The rules come first: peers would answer a packet from the port of the socket there. */
  #listen({ port, sharesPort }: WireguardSpec, present: number, bind: (listenPort: number) => void): void {
    const candidates = sharesPort ? [...listenPorts.filter((each) => each === present), ...listenPorts] : [port];
    for (const [attempt, listenPort] of candidates.entries()) {
      try {
        if (sharesPort) this.#sharedPort.apply({ port, listenPort });
        bind(listenPort);
        return;
      } catch (cause) {
        if (!hasCode(cause, 'EADDRINUSE')) throw cause;
        if (attempt === candidates.length - 1) throw portTaken(listenPort, cause);
      }
    }
  }

  #add(): Tunnel {
    const name = wireguardNamespaceNames.find((free) => this.#tunnels.every((each) => each.name !== free));
    if (name === undefined) throw new Error('this node has too many WireGuard tunnels');
    const tunnel = { name, namespace: this.#directory.ensure(name), port: undefined };
    this.#tunnels.push(tunnel);
    return tunnel;
  }

  /** Creates the device from the host's namespace, where its UDP socket stays. */
  #create(namespace: NetworkNamespace) {
    using route = RouteSocket.open(this.#host);
    return route.links.create({ kind: 'wireguard', name: device, namespace });
  }

  #remove(tunnel: Tunnel): void {
    // Sockets can keep a deleted namespace for minutes, and the device in it would keep WireGuard's UDP port.
    deleteDevice(tunnel.namespace);
    this.#directory.delete(tunnel.name);
    tunnel.namespace[Symbol.dispose]();
    this.#tunnels = this.#tunnels.filter((each) => each !== tunnel);
  }
}

/** The alias has the port, because the device may listen elsewhere. Earlier releases set none. */
function portOf(namespace: NetworkNamespace): number | undefined {
  using route = RouteSocket.open(namespace);
  return Number(route.links.get(device)?.alias?.split(':').at(-1)) || deviceOf(namespace)?.port || undefined;
}

function deleteDevice(namespace: NetworkNamespace): void {
  using route = RouteSocket.open(namespace);
  const link = route.links.get(device);
  if (link !== undefined) route.links.delete(link.index);
}

/** @returns undefined if the device could not be created. `apply` reports why. */
function deviceOf(namespace: NetworkNamespace): WireguardDevice | undefined {
  try {
    using wireguard = openWireguard(namespace);
    return wireguard.get(device);
  } catch {
    return undefined;
  }
}

/** @throws SkeinError FailedPrecondition if the UDP port is taken, or the kernel lacks the family of the address. */
async function requirePort(host: NetworkNamespace, address: string, port: number): Promise<void> {
  try {
    (await udpSocketIn(host, { address, port })).close();
  } catch (cause) {
    if (hasCode(cause, 'EADDRINUSE')) throw portTaken(port, cause);
    if (!hasCode(cause, 'EAFNOSUPPORT')) throw cause;
    const message = "WireGuard cannot be the data path, because this node's kernel has no IPv6";
    throw new SkeinError('FailedPrecondition', message, { cause });
  }
}

const portTaken = (port: number, cause: unknown): SkeinError =>
  new SkeinError(
    'FailedPrecondition',
    `WireGuard cannot use UDP ${port}, because another program on this host does: stop it, or choose another --data-path-port`,
    { cause },
  );

function openWireguard(namespace: NetworkNamespace): Wireguard {
  const wireguard = Wireguard.open(namespace);
  if (wireguard !== undefined) return wireguard;
  throw new SkeinError(
    'FailedPrecondition',
    "WireGuard cannot be the data path, because this node's kernel lacks the module wireguard",
  );
}
