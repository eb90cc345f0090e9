import type { Member, Protocol } from '../../../base/policy/index.ts';

/** An address on a guarded network. */
export interface GuardedPeer {
  /** Plain address. */
  readonly address: string;
  readonly mac: string;
  readonly member: Member;
}

/** An endpoint of this host. */
export interface GuardedPort {
  /** Index of its port in the network's namespace. */
  readonly index: number;
  /** Plain addresses, IPv4 first. */
  readonly addresses: readonly string[];
  readonly mac: string;
  readonly bridgeMac: string;
  readonly member: Member;
}

/** Attempts to connect that a rule denied, or would deny if it were not only audited. Only one host counts each. */
export interface VerdictCount {
  readonly networkId: string;
  /** Load balancers, and endpoints on hosts of dockerd, have the name ''. */
  readonly client: Member;
  readonly server: Member;
  readonly protocol: Protocol;
  /** The server's port. 0 for protocols without ports. */
  readonly port: number;
  readonly verdict: 'audit' | 'deny';
  /** Opening TCP packets, or requests of other protocols. */
  readonly count: number;
}

/** Frames that were dropped before any rule was asked, since the network became guarded. Audit mode only counts them. */
export interface Refusals {
  /** A container used another address than its own, or a tunnel brought the address of a local container. */
  readonly forgedSource: number;
  /** A tunnel brought an address without a peer record. */
  readonly unknownSource: number;
  /** Includes broadcast and multicast. */
  readonly unknownDestination: number;
  /** VLAN tags, other protocols than IP, IP options, extension headers, redirects, cut-off headers. */
  readonly unsupported: number;
}

/** A guarded network on this host. */
export interface GuardReport {
  readonly networkId: string;
  /** False if all its rules are only audited. */
  readonly enforced: boolean;
  /** Clauses for people, such as "link vxlan0 has no program". Empty if the rules are in force. */
  readonly problems: readonly string[];
  /** Undefined if the programs could not be loaded. */
  readonly refused: Refusals | undefined;
}
