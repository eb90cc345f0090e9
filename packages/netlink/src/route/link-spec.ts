/** The properties of links: as the kernel reports them, and as specifications for new ones. */
import type { NetworkNamespace } from '../namespace.ts';

/** Counters of struct rtnl_link_stats64. */
export interface LinkStatistics {
  readonly rxPackets: bigint;
  readonly txPackets: bigint;
  readonly rxBytes: bigint;
  readonly txBytes: bigint;
  readonly rxErrors: bigint;
  readonly txErrors: bigint;
  readonly rxDropped: bigint;
  readonly txDropped: bigint;
}

export interface VxlanInfo {
  readonly vni: number;
  /** Destination UDP port. */
  readonly port: number;
  /** Source ports of outgoing packets. By default those of the namespace. */
  readonly sourcePorts?: { readonly first: number; readonly last: number } | undefined;
  /** Source address of outgoing packets. By default the kernel chooses one for each packet. */
  readonly local?: string | undefined;
  /** Default destination: a multicast group or unicast address. */
  readonly group?: string | undefined;
  /** Index of the underlay link, in the namespace that has the VXLAN socket. */
  readonly underlay?: number | undefined;
  readonly learning: boolean;
  /** Answer ARP requests and neighbour solicitations from the neighbour table. */
  readonly proxy: boolean;
  /** Send a notification if a destination MAC address is not in the FDB. */
  readonly l2miss: boolean;
  /** Send a notification if a destination IP address is not in the neighbour table. */
  readonly l3miss: boolean;
  /** 0 uses that of the inner packet's route. */
  readonly ttl: number;
}

/** Settings of a bridge. */
export interface BridgeInfo {
  readonly stp: boolean;
  readonly vlanFiltering: boolean;
  readonly multicastSnooping: boolean;
  /** Seconds until a learned address expires. */
  readonly ageingSeconds: number;
}

/** Settings of a link as a bridge port. */
export interface BridgePort {
  readonly hairpin?: boolean | undefined;
  readonly learning?: boolean | undefined;
  /** Flood frames for unknown unicast addresses to this port. */
  readonly unicastFlood?: boolean | undefined;
  readonly multicastFlood?: boolean | undefined;
  readonly broadcastFlood?: boolean | undefined;
  /** Do not flood ARP requests and neighbour solicitations that the bridge can answer from the neighbour table. */
  readonly neighbourSuppression?: boolean | undefined;
  /** Forward only to and from ports that are not isolated. */
  readonly isolated?: boolean | undefined;
}

/** How the containers on one parent link reach each other (`ip link help macvlan`). */
export type MacvlanMode = 'private' | 'vepa' | 'bridge' | 'passthru';
/** Whether the parent link's host switches (`l2`) or routes (`l3`) the packets. `l3s` also passes netfilter. */
export type IpvlanMode = 'l2' | 'l3' | 'l3s';
export type IpvlanFlag = 'bridge' | 'private' | 'vepa';

export interface IpvlanInfo {
  readonly mode: IpvlanMode;
  readonly flag: IpvlanFlag;
}

export interface Link {
  /** Number of the link. It is unique in the namespace, and constant while the link stays there. */
  readonly index: number;
  readonly name: string;
  /** 'bridge', 'veth', 'vxlan', … Undefined for `lo` and hardware. */
  readonly kind: string | undefined;
  readonly mac: string | undefined;
  readonly mtu: number;
  /** Largest IPv4 packet in bytes that the link accepts for segmentation (GSO). Undefined before Linux 6.3. */
  readonly gsoIpv4MaxSize: number | undefined;
  /** Administratively up (IFF_UP). */
  readonly up: boolean;
  /** The link has a carrier (IFF_LOWER_UP). For a veth, this means that the peer is up, too. */
  readonly carrier: boolean;
  readonly loopback: boolean;
  /** Index of the bridge, or other master, that the link belongs to. */
  readonly master: number | undefined;
  /** Number of its device group, which packet filters can match; 0 is the default. */
  readonly deviceGroup: number;
  readonly alias: string | undefined;
  /** IFLA_LINK: index of the other end of a veth, or of a tunnel's underlay, in the namespace `linkNetnsid`. */
  readonly parentIndex: number | undefined;
  /** Number of the namespace of `parentIndex`, if it is another one. */
  readonly linkNetnsid: number | undefined;
  readonly vxlan: VxlanInfo | undefined;
  readonly macvlan: { readonly mode: MacvlanMode } | undefined;
  readonly ipvlan: IpvlanInfo | undefined;
  readonly vlan: { readonly id: number } | undefined;
  readonly bridge: BridgeInfo | undefined;
  readonly bridgePort: BridgePort | undefined;
  readonly stats: LinkStatistics | undefined;
  /** How often it has lost its carrier. */
  readonly carrierLosses?: number | undefined;
}

interface CommonSpec {
  /** At most 15 bytes. */
  readonly name: string;
  readonly mac?: string | undefined;
  readonly mtu?: number | undefined;
  /** Bring the link up. Default false. */
  readonly up?: boolean | undefined;
  /** Index of the bridge to add the link to, in the namespace of the new link. */
  readonly master?: number | undefined;
  /** Number of its device group. */
  readonly deviceGroup?: number | undefined;
  /** Free text of up to 255 bytes. Programs use it to tag their links. */
  readonly alias?: string | undefined;
  /** Namespace to create the link in. The UDP socket of a VXLAN or WireGuard device stays in the connection's. */
  readonly namespace?: NetworkNamespace | undefined;
  readonly bridgePort?: BridgePort | undefined;
}

export interface BridgeSpec extends CommonSpec, Partial<BridgeInfo> {
  readonly kind: 'bridge';
}

export interface VethSpec extends CommonSpec {
  readonly kind: 'veth';
  readonly peer: {
    readonly name: string;
    readonly mac?: string | undefined;
    readonly mtu?: number | undefined;
    readonly up?: boolean | undefined;
    /** Default: the namespace of the link. */
    readonly namespace?: NetworkNamespace | undefined;
  };
}

export interface VxlanSpec extends CommonSpec {
  readonly kind: 'vxlan';
  /** 1 to 16777215 (2^24 - 1). */
  readonly vni: number;
  /** Destination UDP port. The standard one is 4789. */
  readonly port: number;
  readonly local?: string | undefined;
  readonly group?: string | undefined;
  readonly underlay?: number | undefined;
  /** Source ports of outgoing packets. Default: those of the namespace. */
  readonly sourcePorts?: { readonly first: number; readonly last: number } | undefined;
  /** Add entries to the FDB for received frames. Default false; the kernel's default is true. */
  readonly learning?: boolean | undefined;
  readonly proxy?: boolean | undefined;
  readonly l2miss?: boolean | undefined;
  readonly l3miss?: boolean | undefined;
  readonly ttl?: number | undefined;
}

/** A link on top of another one. `parent` is the index of that link, in the namespace of the connection. */
interface ChildSpec extends CommonSpec {
  readonly parent: number;
}

/** A link with its own MAC address on the parent's Ethernet. */
export interface MacvlanSpec extends ChildSpec {
  readonly kind: 'macvlan';
  /** Default 'vepa', as in the kernel. */
  readonly mode?: MacvlanMode | undefined;
}

/** A link that shares the parent's MAC address. */
export interface IpvlanSpec extends ChildSpec, Partial<IpvlanInfo> {
  readonly kind: 'ipvlan';
}

/** A link for the parent's frames with one VLAN tag (IEEE 802.1Q). */
export interface VlanSpec extends ChildSpec {
  readonly kind: 'vlan';
  /** 1 to 4094. */
  readonly id: number;
}

/** A link that drops everything. Others can be on top of it. */
export interface DummySpec extends CommonSpec {
  readonly kind: 'dummy';
}

/** A link that encrypts what it sends. `Wireguard` configures it. */
export interface WireguardSpec extends CommonSpec {
  readonly kind: 'wireguard';
}

export type LinkSpec =
  BridgeSpec | VethSpec | VxlanSpec | MacvlanSpec | IpvlanSpec | VlanSpec | DummySpec | WireguardSpec;

/** Changes to a link. Omitted properties keep their values. */
export interface LinkChanges {
  readonly name?: string | undefined;
  readonly mac?: string | undefined;
  readonly mtu?: number | undefined;
  /** Packets that may wait to be sent (txqueuelen). */
  readonly queueLength?: number | undefined;
  /** The kernel refuses more than the driver supports. */
  readonly gsoIpv4MaxSize?: number | undefined;
  readonly up?: boolean | undefined;
  /** null removes the link from its bridge. */
  readonly master?: number | null | undefined;
  /** Number of its device group. */
  readonly deviceGroup?: number | undefined;
  readonly alias?: string | undefined;
  /** Move the link to this namespace. It arrives down and without addresses. `name` renames it in the same step. */
  readonly namespace?: NetworkNamespace | undefined;
  readonly bridgePort?: BridgePort | undefined;
  /** Settings of a bridge. */
  readonly bridge?: Partial<BridgeInfo> | undefined;
}
