import type { NetworkNamespace } from '@skein/netlink';
import type { RemoteEndpoint } from './records.ts';

/** An endpoint of this host. `address` is plain, and `portName` is the end of its veth pair on the bridge. */
export interface PlannedEndpoint {
  readonly address: string;
  readonly mac: string;
  readonly vni: number;
  readonly portName: string;
  /** Whether it is the entrance of the routing mesh. */
  readonly isEntrance?: boolean;
}

/** One network, as the fast path sees it. */
export interface NetworkPlan {
  readonly networkId: string;
  readonly mtu: number;
  /** The ingress network. The programs carry only its TCP, and without the flow cache no first SYN. */
  readonly isMesh?: boolean;
  /** Plain address of this host's VTEP. With an IPv6 address, the kernel carries all packets to other hosts. */
  readonly vtep: string;
  /** UDP port of VXLAN. */
  readonly dataPathPort: number;
  readonly endpoints: readonly PlannedEndpoint[];
  readonly peers: readonly RemoteEndpoint[];
  /** Runs when the gate exists, before packets pass it. If it throws, none do. */
  readonly beforeOpen?: () => void;
}

/** Carries packets past the bridge and the VXLAN device, or does nothing. Its failures never stop a packet. */
export interface FastPath extends Disposable {
  /** How the programs are attached, or why there are none: 'tcx', 'tcx, off to 10.0.0.2 (…)', 'off (--fast-path=off)'. */
  readonly status: string;
  /** Follows a change of the flow cache's setting. */
  setCachesFlows?(isOn: boolean): void;
  /** Whether this host accepts tunnel packets of more than 64 KB, whose length fields are 0. */
  readonly takesLargeSegments: boolean;
  /** @returns the maximum size in bytes of containers' TCP segments, according to the link that has the VTEP. */
  largestSegment(vtep: string): number;
  /**
   * Applies the whole plan, whatever the present state of programs and maps. A failure is logged, and the kernel then
   * handles the network's packets.
   */
  reconcile(overlay: NetworkNamespace, plan: NetworkPlan): void;
  /**
   * Replaces the endpoints and peers that have these addresses. MACs among the addresses are ignored.
   * @returns false if the caller must call `reconcile` instead.
   */
  change(
    overlay: NetworkNamespace,
    networkId: string,
    addresses: ReadonlySet<string>,
    now: Pick<NetworkPlan, 'endpoints' | 'peers'>,
  ): boolean;
  /** @returns the addresses of a network whose map entries another program has changed or removed. */
  wrongEntries(networkId: string): readonly string[];
  /** @returns the VTEPs of the hosts with which a network's connections pass no firewall rule. */
  hosts(networkId: string): readonly string[];
  /** Forgets a network that leaves this host. The caller removes its links. Safe to repeat. */
  forget(networkId: string): void;
  /** Detaches from the link that has the VTEP. Does nothing while networks use it. */
  release(vtep: string): void;
}
