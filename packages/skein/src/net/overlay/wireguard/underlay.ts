/**
 * Where the VTEPs of this host are: in its own namespace, or behind a WireGuard device that carries all traffic between the
 * nodes of the swarm.
 *
 * The device is the only link of a namespace of its own, which also has the sockets of the VXLAN devices and the gossip. So
 * no packet can get around WireGuard, whatever happens to routes and firewalls. Only WireGuard's UDP socket is in the host's
 * namespace.
 */
import {
  type Family,
  familyOf,
  hasCode,
  type NetworkNamespace,
  RouteSocket,
  udpSocketIn,
  Wireguard,
  type WireguardPeer,
} from '@skein/netlink';
import { errorText, type Logger, SkeinError } from '../../../base/index.ts';
import { ensureIpv6Address, NamespaceDirectory, plainAddress } from '../../links/index.ts';
import type { TunnelSpec, TunnelState } from '../types.ts';
import { linkMtu, smallestIpv6Mtu } from '../vxlan/underlay.ts';
import { changesTo, hasSession } from './peers.ts';

/** File of the namespace. */
export const tunnelNamespaceName = 'wireguard';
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

export class Underlay implements Disposable {
  readonly #host: NetworkNamespace;
  readonly #directory: NamespaceDirectory;
  readonly #logger: Logger;
  #tunnel: NetworkNamespace | undefined;
  #spec: TunnelSpec | undefined;

  /** Continues to use the tunnel of an earlier daemon. */
  constructor(host: NetworkNamespace, namespaceDirectory: string, logger: Logger) {
    this.#host = host;
    this.#logger = logger;
    this.#directory = new NamespaceDirectory(namespaceDirectory, (name) => name === tunnelNamespaceName);
    if (this.#directory.has(tunnelNamespaceName)) this.#tunnel = this.#directory.open(tunnelNamespaceName);
  }

  /** The namespace that has the VTEP's address. */
  get namespace(): NetworkNamespace {
    return this.#tunnel ?? this.#host;
  }

  /** @throws SkeinError FailedPrecondition if the kernel has no IPv6 or WireGuard, or another program uses the UDP port. */
  async requireWireguard(port: number): Promise<void> {
    // A former tunnel that is still there has the port, and `apply` continues to use it.
    if (this.#tunnel === undefined) for (const address of anyAddresses) await requirePort(this.#host, address, port);
    openWireguard(this.#host)[Symbol.dispose]();
  }

  /** @returns the tunnels to other nodes. Undefined without WireGuard. */
  tunnels(): TunnelState[] | undefined {
    if (this.#tunnel === undefined || this.#spec === undefined) return undefined;
    const now = Date.now();
    return peersOf(this.#tunnel).map((peer) => ({
      address: plainAddress(peer.allowedIps[0] ?? ''),
      endpoint: peer.endpoint?.address ?? '',
      keySince: hasSession(peer, now) ? peer.lastHandshake : undefined,
    }));
  }

  /**
   * Creates the tunnel or changes its peers. Undefined removes it.
   * @throws SkeinError FailedPrecondition if the kernel has no WireGuard, or another program uses the UDP port.
   */
  apply(spec: TunnelSpec | undefined): void {
    this.#spec = spec;
    if (spec === undefined) this.#remove();
    else this.#reconcile(spec);
  }

  /** Repairs what other programs changed. Failures are logged. */
  resynchronize(): void {
    try {
      if (this.#spec !== undefined) this.#reconcile(this.#spec);
    } catch (error) {
      this.#logger.error({ error: errorText(error) }, 'cannot repair the WireGuard tunnel between nodes');
    }
  }

  /** The tunnel stays for the next daemon. */
  [Symbol.dispose](): void {
    this.#tunnel?.[Symbol.dispose]();
    this.#tunnel = undefined;
  }

  #reconcile({ privateKey, address, port, outerAddress, peers }: TunnelSpec): void {
    this.#tunnel ??= this.#directory.ensure(tunnelNamespaceName);
    using wireguard = openWireguard(this.#tunnel);
    using route = RouteSocket.open(this.#tunnel);
    const link = route.links.get(device) ?? this.#create(this.#tunnel);
    wireguard.set(device, { privateKey, port });
    const mtu = wireguardMtu(this.#host, outerAddress) ?? link.mtu;
    if (link.mtu !== mtu) route.links.set(link.index, { mtu });
    if (!link.up) this.#open(route, link.index, port);
    ensureIpv6Address(this.#tunnel, route, link, `${address}/${prefixLength}`);
    const changes = changesTo(peers, wireguard.get(device).peers, Date.now());
    for (const publicKey of changes.remove) wireguard.removePeer(device, publicKey);
    for (const peer of changes.set) wireguard.setPeer(device, peer);
  }

  /** Creates the device from the host's namespace, where its UDP socket stays. */
  #create(namespace: NetworkNamespace) {
    using route = RouteSocket.open(this.#host);
    return route.links.create({ kind: 'wireguard', name: device, namespace });
  }

  #open(route: RouteSocket, index: number, port: number): void {
    try {
      route.links.set(index, { up: true });
    } catch (cause) {
      throw hasCode(cause, 'EADDRINUSE') ? portTaken(port, cause) : cause;
    }
  }

  #remove(): void {
    // Sockets can keep a deleted namespace for minutes, and the device in it would keep WireGuard's UDP port.
    if (this.#tunnel !== undefined) deleteDevice(this.#tunnel);
    this.#tunnel?.[Symbol.dispose]();
    this.#tunnel = undefined;
    this.#directory.delete(tunnelNamespaceName);
  }
}

function deleteDevice(namespace: NetworkNamespace): void {
  using route = RouteSocket.open(namespace);
  const link = route.links.get(device);
  if (link !== undefined) route.links.delete(link.index);
}

/** @returns no peers if the device could not be created. `apply` has reported why. */
function peersOf(namespace: NetworkNamespace): readonly WireguardPeer[] {
  try {
    using wireguard = openWireguard(namespace);
    return wireguard.get(device).peers;
  } catch {
    return [];
  }
}

/** @throws SkeinError FailedPrecondition if the UDP port is taken, or the kernel lacks the family of the address. */
async function requirePort(host: NetworkNamespace, address: string, port: number): Promise<void> {
  try {
    (await udpSocketIn(host, { address, port })).close();
  } catch (cause) {
    if (hasCode(cause, 'EADDRINUSE')) throw portTaken(port, cause);
    if (!hasCode(cause, 'EAFNOSUPPORT')) throw cause;
    const message = "the swarm's data path is WireGuard, which needs IPv6, and this node's kernel has none";
    throw new SkeinError('FailedPrecondition', message, { cause });
  }
}

const portTaken = (port: number, cause: unknown): SkeinError =>
  new SkeinError(
    'FailedPrecondition',
    `WireGuard cannot use UDP ${port}, because another program on this host does: stop it, or create the swarm with another --data-path-port`,
    { cause },
  );

function openWireguard(namespace: NetworkNamespace): Wireguard {
  const wireguard = Wireguard.open(namespace);
  if (wireguard !== undefined) return wireguard;
  throw new SkeinError(
    'FailedPrecondition',
    "the swarm's data path is WireGuard, and this node's kernel lacks the module wireguard",
  );
}
