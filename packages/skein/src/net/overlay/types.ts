/** The overlay networks of this host's containers. Callers provide VNIs, subnets and addresses from the manager. */
import type { NetworkDB } from '@skein/gossip';
import type { NetworkNamespace, WireguardEndpoint } from '@skein/netlink';
import type { Member, RuleSet } from '../../base/policy/index.ts';
import type { NodeNetworkCreate, NodeSubnet } from '../local/index.ts';
import type { GuardReport, VerdictCount } from './guard/types.ts';

export type { GuardReport, VerdictCount } from './guard/types.ts';

/** An overlay network as the manager defines it. */
export interface OverlayNetwork {
  /** Swarm network ID (25 characters); the key of everything. */
  readonly id: string;
  readonly name: string;
  /** One per subnet, in the order of `vxlanid_list`. */
  readonly subnets: readonly OverlaySubnet[];
  /** From the network's option `com.docker.network.driver.mtu`; undefined = from the underlay's link. */
  readonly mtu?: number | undefined;
  readonly internal: boolean;
  /** The cluster's ingress network. */
  readonly ingress: boolean;
  /** The user asked for encryption (IPsec ESP). */
  readonly encrypted: boolean;
  /** For `docker network inspect`. */
  readonly labels: Readonly<Record<string, string>>;
  readonly options: Readonly<Record<string, string>>;
  readonly attachable: boolean;
}

export interface OverlaySubnet {
  /** CIDR, `10.0.1.0/24`. */
  readonly subnet: string;
  /** Plain address, `10.0.1.1`. */
  readonly gateway: string;
  readonly vni: number;
  /** The IPv6 subnet on the same VXLAN. Undefined if the network has no IPv6. */
  readonly ipv6?: Ipv6Subnet | undefined;
}

export interface Ipv6Subnet {
  /** CIDR, `fd00:1::/64`. */
  readonly subnet: string;
  /** Plain address, `fd00:1::1`. */
  readonly gateway: string;
}

/** The network of one container. */
export interface OverlayContainerSpec {
  readonly containerId: string;
  readonly containerName: string;
  /** The container's identity in rules of network policy. */
  readonly member?: Member | undefined;
  /** nsfs file of the container's network namespace. The caller makes it before, and removes it after `detach`. */
  readonly networkNamespace: string;
  readonly endpoints: readonly EndpointSpec[];
  /** Whether the container is also on docker_gwbridge, with its default route there. */
  readonly gateway: boolean;
  /** Number of the interface on docker_gwbridge. Default: the number of endpoints. */
  readonly gatewayPosition?: number;
}

export interface EndpointSpec {
  readonly network: OverlayNetwork;
  /** CIDR, `10.0.1.3/24`. */
  readonly address: string;
  /** CIDR, `fd00:1::3/64`, on a network with IPv6. */
  readonly ipv6Address?: string | undefined;
  /** Default: 02:42 and the IPv4 bytes. */
  readonly mac?: string;
  readonly aliases: readonly string[];
  /** Number of the interface, which stays when other endpoints come and go. Default: the index among the endpoints. */
  readonly position?: number;
  /** Default: `eth` and the number. */
  readonly interfaceName?: string | undefined;
}

/** An endpoint that exists in the kernel. */
export interface EndpointState {
  /** 64 hex; the key of its gossip records. */
  readonly id: string;
  readonly network: OverlayNetwork;
  readonly address: string;
  readonly ipv6Address?: string | undefined;
  readonly mac: string;
  /** Interface in the container. */
  readonly interfaceName: string;
  readonly aliases: readonly string[];
}

export interface OverlayContainer {
  readonly containerId: string;
  readonly containerName: string;
  readonly member?: Member;
  /** nsfs file of the container's network namespace. */
  readonly networkNamespace: string;
  readonly endpoints: readonly EndpointState[];
  readonly gateway: GatewayEndpoint | undefined;
}

/** The endpoint on docker_gwbridge. */
export interface GatewayEndpoint {
  readonly id: string;
  readonly address: string;
  readonly ipv6Address?: string | undefined;
  readonly mac: string;
  readonly interfaceName: string;
}

/** An overlay network with containers on this host. */
export interface LocalNetwork {
  readonly network: OverlayNetwork;
  readonly created: Date;
  readonly endpoints: readonly {
    readonly containerId: string;
    readonly containerName: string;
    readonly endpoint: EndpointState;
  }[];
  /** Gossip's peers on the network: name and address. */
  readonly peers: readonly { readonly name: string; readonly address: string }[];
  /** The endpoint with this node's load-balancer address (CIDR). */
  readonly loadBalancer?: { readonly id: string; readonly address: string; readonly mac: string } | undefined;
}

export interface GatewayNetwork extends NodeSubnet {
  readonly id: string;
  readonly name: 'docker_gwbridge';
  readonly labels: Readonly<Record<string, string>>;
  readonly options: Readonly<Record<string, string>>;
  /** Undefined if the host has no IPv6. */
  readonly ipv6?: Ipv6Subnet | undefined;
  readonly created: Date;
  readonly endpoints: readonly { readonly containerId: string; readonly endpoint: GatewayEndpoint }[];
}

/** A row that differs from the peer records. */
export interface RowDifference {
  readonly table: 'neighbours' | 'forwarding' | 'fast path' | 'tunnel';
  /** Address or MAC; for a tunnel, the name of its link. */
  readonly key: string;
  /** MAC or VTEP. Undefined if there should be no such row, or if the value is unknown. */
  readonly expected?: string | undefined;
  /** Undefined if the row is missing, or if the value is unknown. */
  readonly actual?: string | undefined;
}

/** Rows of one network that are wrong now, and when others were repaired. */
export interface ForwardingReport {
  readonly networkId: string;
  /** VTEPs of the hosts with which the fast path exchanges the network's packets. */
  readonly fastPathHosts?: readonly string[];
  readonly differences: readonly RowDifference[];
  /** Times at which other programs had changed rows; milliseconds since the epoch. */
  readonly repairs: readonly number[];
}

/** A key of the swarm for encrypted networks (AES-128). */
export interface EncryptionKey {
  readonly key: Uint8Array;
  /** Identifies the key. A later one has a larger number. */
  readonly lamportTime: bigint;
}

/** Another node. */
export interface TunnelPeer {
  /** 32 bytes. */
  readonly publicKey: Uint8Array;
  /** IPv6 address inside the tunnel. */
  readonly address: string;
  /** Where the swarm's managers see the node. */
  readonly endpoint: WireguardEndpoint;
}

/** This host's end of WireGuard's tunnels. */
export interface WireguardSpec {
  /** 32 bytes. */
  readonly privateKey: Uint8Array;
  /** This host's IPv6 address inside the tunnel, which is its VTEP. */
  readonly address: string;
  /** UDP port on the host. */
  readonly port: number;
  /** VXLAN outside of the tunnel is about to need the same port. */
  readonly sharesPort?: boolean;
  /** An address of the link that WireGuard's packets take. It determines the MTU. */
  readonly outerAddress: string;
  readonly peers: readonly TunnelPeer[];
}

/** The WireGuard tunnel to another node. */
export interface TunnelState {
  /** Inside the tunnel. */
  readonly address: string;
  /** Where this host sends the packets. */
  readonly endpoint: string;
  /** When the nodes last exchanged keys, which they do every two minutes. Undefined if no packets pass. */
  readonly keySince: Date | undefined;
}

/** How this host encrypts overlay networks. */
export interface EncryptionReport {
  /** The tunnels to all other nodes, if WireGuard carries the traffic of all networks. */
  readonly tunnels?: readonly TunnelState[] | undefined;
  /** Since when the current key encrypts. Undefined until a manager has sent the keys. */
  readonly keySince: Date | undefined;
  /** Addresses of hosts that sent unencrypted packets of encrypted networks in the last ten minutes. They were dropped. */
  readonly plaintextFrom: readonly string[];
}

/** The host's own network, as the managers need it to choose subnets and MTUs. */
export interface HostNetwork {
  /** Its data path address. */
  readonly address: string;
  /** The subnets on links of other programs (CIDR), and the plain addresses of DNS servers. */
  readonly subnets: string[];
  /** The subnet that docker_gwbridge has or will get; '' if there is none left. */
  readonly gatewaySubnet: string;
  /** Of the link that leads to other nodes; 0 = unknown. */
  readonly mtu: number;
  /** Inside a WireGuard tunnel over that link; 0 = unknown. */
  readonly wireguardMtu: number;
}

/** This host's end of a data path. */
export interface TunnelEnd {
  /** Plain address of this host's VTEP. */
  readonly vtep: string;
  /** UDP port of VXLAN, 4789 unless the cluster says otherwise. */
  readonly dataPathPort: number;
  /** Limits the MTU option of networks. */
  readonly pathMtu?: number | undefined;
}

/** The end at which this host sends and receives. */
export interface TunnelEnds extends TunnelEnd {
  /** While the swarm changes its data path: the other end, which only receives. */
  readonly spare?: SpareEnd | undefined;
  /** By network ID. It overrides `OverlayNetwork.encrypted`, which may come from a task's older copy. */
  readonly esp?: Readonly<Record<string, EspStage>> | undefined;
}

/** A running network becomes encrypted in this order. Neighbouring stages work together. */
export type EspStage = 'off' | 'accepts' | 'sends' | 'only';

export interface SpareEnd extends TunnelEnd {
  /** Each node's VTEP on the spare's path → its VTEP on the path that sends. */
  readonly vteps: Readonly<Record<string, string>>;
}

/** This host's place in the cluster, once the node has joined. */
export interface ClusterAttachment extends TunnelEnds {
  readonly gossip: NetworkDB;
  /** The VTEP in this host's records, which is that of the gossip's path. Default: `vtep`. */
  readonly publishedVtep?: string;
  /** The gossip runs with stored keys. Rows of an earlier daemon then stay, because their hosts may wait for a leader. */
  readonly isResumed?: boolean;
}

/** A network without containers that tests a data path. */
export interface ProbeSpec {
  readonly end: TunnelEnd;
  /** Of all nodes with this one, in the same order on each. */
  readonly vteps: readonly string[];
  /** As in `OverlayNetwork`. */
  readonly mtu: number | undefined;
  readonly encrypted: boolean;
}

/** It answers the probes of other nodes until it is disposed of. */
export interface PathProbe extends Disposable {
  /** Sends a small and a full packet to each node that has not answered both. */
  send(): void;
  /** @returns which packets have come back from the node at this index of `vteps`. */
  answered(index: number): 'none' | 'small' | 'all';
}

/**
 * The overlay driver of this host. All methods are idempotent: repeating a call repairs what differs in the kernel. State
 * that the kernel does not hold is on disk and survives a restart.
 */
export interface OverlayDriver extends AsyncDisposable {
  /** How the fast path is attached to links, or why it is off. For `docker info`. */
  readonly fastPath: string;
  /**
   * Takes over the endpoints of `containerIds` from an earlier daemon without interrupting traffic, and removes all others.
   * @param members by container ID, for containers of releases that stored none.
   */
  adopt(containerIds: ReadonlySet<string>, members?: ReadonlyMap<string, Member>): Promise<void>;
  /**
   * Enforces `skein.policy.from`, and closes the connections that it forbids. Resolves when the rules are in force. Until the
   * first call, the rules of an earlier daemon stay.
   * @throws SkeinError FailedPrecondition if a network of this host cannot be guarded. The others are. This one takes no new
   * endpoints, and each repair tries again.
   */
  setRules(rules: RuleSet): Promise<void>;
  /** Takes the plain addresses of all nodes from the managers. VXLAN from a node is accepted until it leaves this list. */
  setNodes(addresses: readonly string[]): void;
  /** @returns the attempts that rules have denied or audited since the last call. */
  takeVerdicts(): VerdictCount[];
  /** Compares the guarded networks of this host with their rules, for diagnosis. Changes nothing. */
  guards(): GuardReport[];
  /**
   * Creates docker_gwbridge, publishes this host's endpoints in the gossip, and programs those of other hosts. Networks with
   * other ends move to these while their containers run.
   * @returns why some networks do not have these ends. That is logged, too.
   */
  joinCluster(attachment: ClusterAttachment): Promise<string[]>;
  /** The namespace that has this host's VTEP: the host's own, or that of the WireGuard tunnel. */
  readonly underlay: NetworkNamespace;
  /** @returns the same for any end. */
  underlayOf(end: TunnelEnd): NetworkNamespace;
  /** @throws SkeinError FailedPrecondition if this host cannot have the end. */
  openProbe(spec: ProbeSpec): Promise<PathProbe>;
  /** @throws SkeinError FailedPrecondition if this host cannot have the tunnel at this UDP port, and why. */
  requireWireguard(port: number): Promise<void>;
  /**
   * Creates WireGuard's tunnels or changes their peers, and removes others. There are two while the swarm changes their port.
   * @throws SkeinError FailedPrecondition if the kernel has no WireGuard, or another program uses the UDP port.
   */
  setWireguard(specs: readonly WireguardSpec[], options?: { keepsOthers: boolean }): Promise<void>;
  /** Takes the previous, the current and the next key of encrypted networks. The current one encrypts. */
  setEncryptionKeys(keys: readonly EncryptionKey[]): Promise<void>;
  encryption(): EncryptionReport;
  /** @throws SkeinError FailedPrecondition if this host's kernel cannot encrypt, naming the module that is missing. */
  requireEncryption(network: Pick<OverlayNetwork, 'name'>): void;
  /** Withdraws this host's endpoints. `removeGateway` also removes docker_gwbridge, unless it is in use or the user's. */
  leaveCluster(options: { removeGateway: boolean }): Promise<void>;
  /** @throws SkeinError InvalidArgument; FailedPrecondition if a subnet overlaps that of docker_gwbridge, naming both. */
  attach(spec: OverlayContainerSpec): Promise<OverlayContainer>;
  /** Also removes networks that lose their last endpoint. Does nothing if the container is not attached. */
  detach(containerId: string): Promise<void>;
  container(containerId: string): OverlayContainer | undefined;
  containers(): readonly OverlayContainer[];
  networks(): readonly LocalNetwork[];
  gatewayNetwork(): GatewayNetwork | undefined;
  /**
   * Creates docker_gwbridge with the user's settings. It then stays until `removeGateway`. @returns its ID.
   * @throws SkeinError Conflict if it exists; InvalidArgument; PermissionDenied if the subnet is in use.
   */
  createGateway(request: NodeNetworkCreate): Promise<string>;
  /** Does nothing if there is no docker_gwbridge. @throws SkeinError PermissionDenied if containers or the swarm need it. */
  removeGateway(): Promise<void>;
  /** Changes the option `cachesFlows`. */
  setCachesFlows(isOn: boolean): void;
  /** Writes the forwarding rows of the peer records that have just arrived. */
  flush(): void;
  /** Stops repairing forwarding rows that other programs change, or repairs all. For labs. */
  pauseRepairs(isPaused: boolean): void;
  /** Compares the kernel's forwarding rows with the peer records, for diagnosis. Writes only what is due anyway. */
  inspect(): readonly ForwardingReport[];
  /** @param address this node's plain data path address, outside of any WireGuard tunnel. */
  hostNetwork(address: string): HostNetwork;
  /** @returns whether containers on this host can have IPv6. */
  hasIpv6(): boolean;
  /**
   * Sets this node's load-balancer address (CIDR, Node.attachments) by network ID. Each is published in the gossip while
   * the network exists on this host.
   */
  setLoadBalancerAddresses(addresses: ReadonlyMap<string, { network: OverlayNetwork; address: string }>): Promise<void>;
}
