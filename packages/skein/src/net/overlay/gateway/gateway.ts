/**
 * docker_gwbridge: the bridge by which containers on overlay networks reach everything outside of these. Containers
 * cannot reach each other there, and nothing outside can connect to them except by published ports. If the host has IPv6,
 * so does this bridge (ADR 0010).
 */
import { type NetworkNamespace, Prefix, RouteSocket } from '@skein/netlink';
import { ignoring, newHexId, SkeinError } from '../../../base/index.ts';
import {
  containerInterfaceName,
  ensureEndpoint,
  gatewayBridgeName,
  hasIpv6,
  isReachableByIpv6,
  keptPort,
  type LinkWatch,
  linkAlias,
  plainAddress,
  plainAddresses,
  removeEndpoint,
} from '../../links/index.ts';
import type { HostFirewall, NodeNetworkCreate } from '../../local/index.ts';
import {
  type AddressPool,
  allocateAddress,
  BridgeFirewall,
  bridgeSettings,
  chooseIpv6Subnet,
  chooseSubnet,
  ensureBridgeLink,
  gatewayAddress,
  isBridgeFiltered,
  keptBridge,
  mtuOf,
  removeBridgeLink,
  removeLeftover,
  replaceUnusedBridge,
} from '../../local/index.ts';
import { newEndpoint } from '../../overlay/container-plan.ts';
import { RecentCheck } from '../../overlay/recent-check.ts';
import type { OverlayState, StoredEndpoint, StoredGateway } from '../../overlay/state.ts';
import type { OverlayNetwork } from '../types.ts';
import { ethernetMtu, outwardMtu, smallestIpv6Mtu } from '../vxlan/underlay.ts';
import { defaultGatewayOptions, preparedGateway, withSameGateway } from './prepared-gateway.ts';

/** Key of the only entry in the state file. */
const stateKey = 'gateway';
const link = { name: gatewayBridgeName, alias: linkAlias('gateway', 'bridge') } as const;
/** Minimum time between two searches for IPv6 addresses of the host. Each search reads all links. */
const lookIntervalMs = 1_000;
/** The first overlay networks of a swarm get these subnets, also before this node joins. */
const overlaySubnets = '10.0.0.0/16';

export interface GatewayOptions {
  /** Default: Docker's. */
  readonly addressPools?: readonly AddressPool[] | undefined;
  /** @returns plain addresses that the subnet should not hide. */
  readonly nameservers?: () => readonly string[];
  readonly links?: LinkWatch | undefined;
}

export class Gateway implements Disposable {
  readonly firewall: BridgeFirewall;
  readonly #host: NetworkNamespace;
  readonly #state: OverlayState;
  readonly #hostFirewall: HostFirewall;
  readonly #options: GatewayOptions;
  #stored: StoredGateway | undefined;
  #mtu = ethernetMtu;
  readonly #check = new RecentCheck();
  /** Time of the next search for IPv6 addresses of the host, by `performance.now`. */
  #nextLookMs = 0;

  constructor(host: NetworkNamespace, state: OverlayState, hostFirewall: HostFirewall, options: GatewayOptions = {}) {
    this.#options = options;
    this.firewall = BridgeFirewall.open(host, 'skein');
    this.#host = host;
    this.#state = state;
    this.#hostFirewall = hostFirewall;
    this.#stored = state.gateway.all().get(stateKey);
  }

  get stored(): StoredGateway | undefined {
    return this.#stored;
  }

  /** @returns the IPv4 subnet that the bridge has or would get. Undefined if none is left, which `ensure` reports. */
  subnet(): string | undefined {
    try {
      return (this.#stored ?? this.#plan()).subnet;
    } catch (error) {
      if (error instanceof SkeinError) return undefined;
      throw error;
    }
  }

  /** @throws SkeinError FailedPrecondition if a container cannot be on both the network and this bridge. */
  refuseOverlap({ name, subnets }: OverlayNetwork): void {
    const own = this.subnet();
    const clash = subnets.find(({ subnet }) => own !== undefined && Prefix.parse(own).overlaps(Prefix.parse(subnet)));
    if (clash === undefined) return;
    throw new SkeinError(
      'FailedPrecondition',
      `network ${name}: subnet ${clash.subnet} overlaps the subnet ${own} of ${gatewayBridgeName} on this node: ` +
        `create the network with another --subnet, or ${gatewayBridgeName} before the node joins`,
    );
  }

  /** Creates the network as the user asks. @throws SkeinError Conflict, InvalidArgument, PermissionDenied. Then nothing is left. */
  prepare(request: NodeNetworkCreate): StoredGateway {
    if (this.#stored !== undefined)
      throw new SkeinError('Conflict', `network with name ${gatewayBridgeName} already exists`);
    removeLeftover(this.#host, gatewayBridgeName);
    const id = newHexId();
    this.#stored = preparedGateway(this.#host, id, this.#chooseSubnet(id, request.subnet), request);
    try {
      return this.ensure();
    } catch (error) {
      this.remove();
      throw error;
    }
  }

  /** Makes the bridge with its addresses, rules and forwarding, or repairs them. */
  ensure(): StoredGateway {
    // The record is written before the link and deleted after it, so a link without one is another data root's.
    if (this.#stored === undefined) removeLeftover(this.#host, gatewayBridgeName);
    replaceUnusedBridge(this.#host, link);
    const stored = this.#withIpv6(this.#stored ?? this.#plan());
    this.#stored = stored;
    this.#state.gateway.put(stateKey, stored);
    const { subnet, gateway, ipv6 } = stored;
    const plan = { ...link, address: gatewayAddress({ subnet, gateway }), ipv6Address: ipv6 && gatewayAddress(ipv6) };
    ensureBridgeLink(this.#host, plan);
    this.#options.links?.host.keep(keptBridge(this.#host, plan, true));
    const { isolated, masquerades, sources } = bridgeSettings(this.#driverOptions);
    this.firewall.apply([{ subnet, ipv6, bridge: gatewayBridgeName, internal: false, isolated, masquerades, sources }]);
    this.#hostFirewall.forward('ipv4');
    if (ipv6 !== undefined && this.#isReachableByIpv6()) this.#hostFirewall.forward('ipv6');
    this.#mtu = this.#findMtu();
    this.#check.passed();
    return stored;
  }

  /** @returns a new endpoint with the lowest free address. @throws SkeinError ResourceExhausted. */
  allocate(used: ReadonlySet<string>): StoredEndpoint {
    const address = allocateAddress(gatewayBridgeName, this.#stored ?? this.ensure(), '', used);
    return this.complete(newEndpoint({ address }));
  }

  /** @returns the endpoint with an IPv6 address if the bridge has IPv6: the one with the same number in its subnet. */
  complete(endpoint: StoredEndpoint): StoredEndpoint {
    const { subnet, ipv6 } = this.#stored ?? this.ensure();
    const number = Prefix.parse(subnet).indexOf(plainAddress(endpoint.address));
    if (ipv6 === undefined || number === undefined) return { ...endpoint, ipv6Address: undefined };
    const prefix = Prefix.parse(ipv6.subnet);
    return { ...endpoint, ipv6Address: `${prefix.address(number)}/${prefix.length}` };
  }

  /** The next `attach` compares the bridge with the kernel, even if it was complete a moment ago. */
  distrust(): void {
    this.#check.forget();
  }

  /** Makes the container's interface number `position`, with its default routes. */
  attach(container: NetworkNamespace, endpoint: StoredEndpoint, position: number, containerId: string): void {
    const { gateway, ipv6 } = this.#check.isValid && this.#stored ? this.#stored : this.ensure();
    const plan = {
      interfaceName: containerInterfaceName(position),
      portName: endpoint.portName,
      bridge: gatewayBridgeName,
      address: endpoint.address,
      ipv6Address: endpoint.ipv6Address,
      mac: endpoint.mac,
      mtu: this.#mtu,
      alias: linkAlias('gateway', containerId),
      // With br_netfilter, a connection to the container's own published port returns through the same port.
      port: {
        hairpin: true,
        learning: false,
        isolated: bridgeSettings(this.#driverOptions).isolated && !isBridgeFiltered(this.#host),
      },
      gateway,
      ipv6Gateway: endpoint.ipv6Address && ipv6?.gateway,
    };
    ensureEndpoint(container, this.#host, plan);
    // The host learns neither MACs nor neighbours here, or a container could claim another one's address and get its clients.
    using route = RouteSocket.open(this.#host);
    const index = route.links.get(gatewayBridgeName)?.index ?? 0;
    for (const ip of plainAddresses(endpoint)) route.neighbours.replace({ index, ip, mac: endpoint.mac });
    this.#options.links?.host.keep(keptPort(() => RouteSocket.open(this.#host), plan));
  }

  detach(endpoint: StoredEndpoint): void {
    this.#options.links?.host.release(endpoint.portName);
    removeEndpoint(this.#host, endpoint.portName);
    using route = RouteSocket.open(this.#host);
    const index = route.links.get(gatewayBridgeName)?.index;
    if (index === undefined) return;
    for (const ip of plainAddresses(endpoint)) ignoring(['ENOENT'], () => route.neighbours.delete({ index, ip }));
  }

  /** Removes bridge, rules and state. Safe to repeat. */
  remove(): void {
    if (this.#stored === undefined) return;
    this.#options.links?.host.release(link.name);
    removeBridgeLink(this.#host, link);
    this.firewall.apply([]);
    this.#hostFirewall.release();
    this.#state.gateway.delete(stateKey);
    this.#stored = undefined;
    this.#check.forget();
  }

  /** Everything in the kernel stays as it is. */
  [Symbol.dispose](): void {
    this.firewall[Symbol.dispose]();
  }

  /** Looks at most once per `lookIntervalMs`. A host without IPv6 addresses need not forward IPv6 packets. */
  #isReachableByIpv6(): boolean {
    if (performance.now() < this.#nextLookMs) return false;
    this.#nextLookMs = performance.now() + lookIntervalMs;
    using route = RouteSocket.open(this.#host);
    return isReachableByIpv6(route);
  }

  #plan(): StoredGateway {
    const id = newHexId();
    const subnet = this.#chooseSubnet(id);
    return { id, subnet: subnet.toString(), gateway: subnet.address(1), created: new Date().toISOString() };
  }

  #chooseSubnet(id: string, wanted?: string): Prefix {
    const { addressPools: pools, nameservers } = this.#options;
    const avoided = [overlaySubnets, ...(nameservers?.() ?? [])];
    return chooseSubnet(this.#host, { id, bridge: gatewayBridgeName, wanted, pools, avoided });
  }

  get #driverOptions(): Readonly<Record<string, string>> {
    return this.#stored?.prepared?.options ?? defaultGatewayOptions;
  }

  /** The subnet stays for life, because containers have addresses in it. */
  #withIpv6(stored: StoredGateway): StoredGateway {
    // A bridge with a smaller MTU can have no IPv6.
    const isTooSmall = (mtuOf(stored.prepared?.options ?? {}) ?? ethernetMtu) < smallestIpv6Mtu;
    if (stored.ipv6 !== undefined || isTooSmall || !hasIpv6(this.#host)) return stored;
    const subnet = chooseIpv6Subnet(this.#host, { id: stored.id, bridge: gatewayBridgeName });
    return { ...stored, ipv6: withSameGateway(subnet, stored) };
  }

  /** @returns the user's MTU, or the largest that fits the way to the outside. Below IPv6's minimum, the host tells containers by ICMP. */
  #findMtu(): number {
    using route = RouteSocket.open(this.#host);
    const limits = [route.links.get(gatewayBridgeName)?.mtu, outwardMtu(route, 'ipv4')].flatMap((limit) => limit ?? []);
    const mtu = mtuOf(this.#driverOptions) ?? Math.min(ethernetMtu, ...limits);
    return this.#stored?.ipv6 === undefined ? mtu : Math.max(smallestIpv6Mtu, mtu);
  }
}
