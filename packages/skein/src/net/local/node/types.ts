/** The networks that exist on this host only, and the containers on them. */
import type { NetworkNamespace } from '@skein/netlink';

/** A container's wishes for its endpoint on one network. */
export interface EndpointRequest {
  readonly aliases: readonly string[];
  /** `container:alias`, as in `--link`. They end with the endpoint. */
  readonly links?: readonly string[] | undefined;
  /** Plain address; '' = any. */
  readonly ipv4Address: string;
  /** Plain address; undefined or '' = any. */
  readonly ipv6Address?: string | undefined;
  /** Further plain addresses of the interface, in 169.254.0.0/16 or fe80::/10. */
  readonly linkLocalAddresses?: readonly string[] | undefined;
  /** '' = derived from the address. */
  readonly mac: string;
  /** Docker's DriverOpts, see endpoint-options.ts. */
  readonly options?: Readonly<Record<string, string>> | undefined;
  /** Of a container's networks, the one with the highest number has the default route. Default 0. */
  readonly gatewayPriority?: number | undefined;
}

/** A node network's subnet in one address family. */
export interface NodeSubnet {
  /** CIDR. */
  readonly subnet: string;
  /** Plain address; '' = none. */
  readonly gateway: string;
  /** CIDR within the subnet. Containers get addresses from this range. */
  readonly ipRange?: string | undefined;
  /** Plain addresses that belong to other hosts, by name. */
  readonly reserved?: Readonly<Record<string, string>> | undefined;
}

export type NodeDriverName = 'bridge' | 'macvlan' | 'ipvlan';

/** A network of this host. */
export interface NodeNetwork extends NodeSubnet {
  readonly id: string;
  readonly name: string;
  readonly driver: NodeDriverName;
  /** Undefined if the network has no IPv6. */
  readonly ipv6?: NodeSubnet | undefined;
  /** Name of the host's link: the bridge, or the parent of containers' interfaces. */
  readonly link: string;
  readonly internal: boolean;
  readonly attachable: boolean;
  readonly labels: Readonly<Record<string, string>>;
  readonly options: Readonly<Record<string, string>>;
  /** Name of the config-only network that it was created from. */
  readonly configFrom?: string | undefined;
  /** The swarm's managers define the network. It exists here while containers use it. */
  readonly isOfSwarm?: boolean | undefined;
  /** RFC 3339. */
  readonly created: string;
}

/** The settings that a network and a config-only network can both specify. */
export interface NetworkConfig {
  /** CIDR. Undefined = one that this host does not use yet. */
  readonly subnet?: string | undefined;
  readonly gateway?: string | undefined;
  readonly ipRange?: string | undefined;
  readonly reserved?: Readonly<Record<string, string>> | undefined;
  /** Undefined = no IPv6. Default subnet: a unique local one (RFC 4193). */
  readonly ipv6?: Partial<NodeSubnet> | undefined;
  readonly labels: Readonly<Record<string, string>>;
  readonly options: Readonly<Record<string, string>>;
}

export interface NodeNetworkCreate extends NetworkConfig {
  readonly name: string;
  /** Default: bridge. */
  readonly driver?: NodeDriverName | undefined;
  readonly internal: boolean;
  readonly attachable: boolean;
  readonly configFrom?: string | undefined;
  readonly isOfSwarm?: boolean | undefined;
}

/** A container's endpoint on a node network. */
export interface NodeEndpoint {
  /** 64 hex. */
  readonly id: string;
  /** CIDR. */
  readonly address: string;
  /** CIDR, on a network with IPv6. */
  readonly ipv6Address?: string | undefined;
  /** '' on an ipvlan network, where the parent's MAC address serves all containers. */
  readonly mac: string;
  /** Name of the veth's end on the bridge; '' for an interface on a parent link. */
  readonly portName: string;
}

/** Where an endpoint's interface goes. */
export interface EndpointPlace {
  readonly interfaceName: string;
  /** The families whose default route is on this interface. */
  readonly isWayOut: { readonly ipv4: boolean; readonly ipv6: boolean };
  /** ID of the container. */
  readonly owner: string;
}

/** A container's port that its network opens to direct connections, if it opens any. */
export interface OpenPort {
  /** Name of the network's link. */
  readonly link: string;
  readonly protocol: 'tcp' | 'udp' | 'sctp';
  /** Plain address of the container. */
  readonly address: string;
  readonly port: number;
}

/** The kernel's side of the networks of one driver. Every method is safe to repeat. */
export interface NodeDriver {
  /** @returns the name of the new network's link. @throws SkeinError InvalidArgument for bad options. */
  check(request: NodeNetworkCreate, id: string, others: readonly NodeNetwork[]): string;
  /** Makes the host's link, or repairs it. @throws SkeinError if the host cannot have it. */
  ensure(network: NodeNetwork): void;
  /** Removes the host's link, unless one of the other networks needs it. */
  remove(network: NodeNetwork, others: readonly NodeNetwork[]): void;
  /** @returns the endpoint's MAC address. @throws SkeinError if it cannot have the wanted one. */
  macOf(network: NodeNetwork, address: string, wanted: string): string;
  attach(container: NetworkNamespace, network: NodeNetwork, endpoint: NodeEndpoint, place: EndpointPlace): void;
}
