/**
 * @skein/netlink: Linux networking from Node.js, without child processes.
 *
 * It wraps the kernel's interfaces: rtnetlink, network namespaces and sockets in them, nftables, connection tracking,
 * packet capture, sysctl and BPF. It knows nothing about containers or swarms. Its only state is open descriptors, and
 * everything that holds one is Disposable.
 */

export { Btf, BtfError } from './bpf/btf.ts';
export { attachToCgroup, type CgroupProgramKind, cgroupPrograms, detachFromCgroup } from './bpf/cgroup.ts';
export { KernelFunctions } from './bpf/kernel-functions.ts';
export {
  attachToLink,
  detachFromLink,
  type LinkAttachment,
  linkPrograms,
  supportedAttachment,
  TC_DROP,
  TC_NEXT,
} from './bpf/link-programs.ts';
export type { LinkDirection, LinkTarget } from './bpf/link-target.ts';
export { type BpfEntry, BpfMap, type BpfMapSpec, type BpfMapType } from './bpf/map.ts';
export { BpfObject, BpfObjectError } from './bpf/object.ts';
export { BpfProgram, type BpfProgramKind, type BpfProgramSpec, BpfVerifierError } from './bpf/program.ts';
export { attachRawTracepoint } from './bpf/raw-tracepoint.ts';
export { BpfRingBuffer, type RingHandlers } from './bpf/ring-buffer.ts';
export { decodeFrame, type Layer } from './capture/decode.ts';
export { type CapturedFrame, type CaptureOptions, PacketSocket } from './capture/packet-socket.ts';
export { encodePcap, pcapFileHeader, pcapRecord } from './capture/pcap.ts';
export { copyDescriptor, unixListener, waitForInput } from './descriptors.ts';
export { errnoName, hasCode, NetlinkError, SystemError } from './errors.ts';
export {
  addressBits,
  addressFromBigInt,
  addressToBigInt,
  type Family,
  familyOf,
  formatAddress,
  InvalidAddressError,
  normalizeAddress,
  Prefix,
  parseAddress,
} from './ip.ts';
export { returnFreedMemory } from './kernel/libc.ts';
export { formatMac, parseMac } from './mac.ts';
export { NetworkNamespace } from './namespace.ts';
export { Conntrack, type ConntrackEntry, type ConntrackFlow } from './netfilter/conntrack.ts';
export { RulesetGeneration } from './netfilter/generation.ts';
export { legacyTablesDigest } from './netfilter/legacy-tables.ts';
export { PacketTrace, type PacketTraceStep } from './netfilter/packet-trace.ts';
export { watchRuleset } from './netfilter/ruleset-watch.ts';
export { copiedMark } from './nftables/copied-mark.ts';
export { Nftables, NftablesError } from './nftables/nftables.ts';
export type {
  NftChain,
  NftCommand,
  NftElement,
  NftExpression,
  NftFamily,
  NftJson,
  NftMap,
  NftObject,
  NftRule,
  NftSelector,
  NftSet,
  NftStatement,
  NftTable,
} from './nftables/schema.ts';
export { probeArp } from './probe/arp-probe.ts';
export { EchoSocket, type IcmpMessage } from './probe/echo-socket.ts';
export type { FilterInstruction } from './probe/filter.ts';
export { markOf, newProbeMarks, type ProbeMarks, probeOf } from './probe/marks.ts';
export { type Probe, type ProbeReply, ProbeSocket } from './probe/probe-socket.ts';
export { type Reconnection, reconnectDatagrams } from './reconnect.ts';
export type { Address, Addresses, AddressSpec } from './route/addresses.ts';
export type { Fdb, FdbEntry, FdbSpec, FdbTable } from './route/fdb.ts';
export type {
  BridgeInfo,
  BridgePort,
  BridgeSpec,
  DummySpec,
  IpvlanFlag,
  IpvlanInfo,
  IpvlanMode,
  IpvlanSpec,
  Link,
  LinkChanges,
  LinkSpec,
  LinkStatistics,
  MacvlanMode,
  MacvlanSpec,
  VethSpec,
  VlanSpec,
  VxlanInfo,
  VxlanSpec,
  WireguardSpec,
} from './route/link-spec.ts';
export type { Links } from './route/links.ts';
export { type MonitorGroup, type RouteEvent, RouteMonitor } from './route/monitor.ts';
export type { Protocol, Scope } from './route/names.ts';
export type { NeighbourState } from './route/neighbour-codec.ts';
export type { Neighbour, NeighbourSpec, Neighbours } from './route/neighbours.ts';
export type { NextHop, Route, RouteSpec, RouteType } from './route/route-codec.ts';
export { RouteSocket } from './route/route-socket.ts';
export type { RouteLookup, Routes } from './route/routes.ts';
export type { Rule, RuleAction, Rules } from './route/rules.ts';
export { challengeOf, type Segment, segmentOf, sendFrames, sendSegments, type TcpEnds } from './segments.ts';
export { type Connection, type Listener, listListeners, TcpConnections, UdpConnections } from './sock-diag.ts';
export {
  type BindOptions,
  type ConnectOptions,
  connectTcpIn,
  dialTcpIn,
  roundTripOf,
  tcpListenerIn,
  tcpServerIn,
  udpClientIn,
  udpSocketIn,
} from './sockets.ts';
export { readSysctl, writeSysctl } from './sysctl.ts';
export { openTap, openTun } from './tun.ts';
export { type UdpHandlers, UdpServer } from './udp-server.ts';
export { UnixDatagramClient } from './unix-datagram.ts';
export type { ChangeHandlers } from './watch.ts';
export type {
  WireguardDevice,
  WireguardDeviceSpec,
  WireguardEndpoint,
  WireguardPeer,
  WireguardPeerSpec,
} from './wireguard/codec.ts';
export { Wireguard } from './wireguard/wireguard.ts';
export type {
  Aead,
  XfrmDirection,
  XfrmPolicy,
  XfrmPolicySpec,
  XfrmSelection,
  XfrmState,
  XfrmStateSpec,
} from './xfrm/codec.ts';
export { watchXfrmPolicies, type XfrmPolicyHandlers } from './xfrm/monitor.ts';
export { readXfrmStatistics } from './xfrm/statistics.ts';
export { Xfrm } from './xfrm/xfrm.ts';
