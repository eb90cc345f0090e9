export type Mode = 'enforce' | 'audit';
/** `audit`: the connection passes, but a rule that is only audited would deny it. */
export type Verdict = 'allow' | 'audit' | 'deny';

export const portProtocols = ['tcp', 'udp', 'sctp'] as const;
export type PortProtocol = (typeof portProtocols)[number];
/** `icmp` is ping, in both families. `other` is any other IP protocol, which only an entry without ports allows. */
export type Protocol = PortProtocol | 'icmp' | 'other';

export interface PortRange {
  readonly protocol: PortProtocol;
  readonly first: number;
  readonly last: number;
}

/** One item of a label's list. */
export interface Entry {
  /** As the user wrote it. */
  readonly text: string;
  /**
   * In `from`: a full name, which may end in `*`. In `egress`: `internet`, `host`, or a subnet in canonical CIDR form.
   */
  readonly target: string;
  /** Absent: every port and protocol. */
  readonly ports?: PortRange;
}

/** A `from` or `egress` label. It allows its entries and nothing else. */
export interface Rule {
  readonly mode: Mode;
  readonly entries: readonly Entry[];
  /** The label is absent, and `mode: audit` stands alone. Such a rule records every connection. */
  readonly implied: boolean;
}

/** The rules of a service or network. An absent rule allows everything. */
export interface Rules {
  readonly name: string;
  /** Empty outside a stack. */
  readonly stack: string;
  readonly from?: Rule;
  readonly egress?: Rule;
}

export interface NetworkRules extends Rules {
  /** The network or one of its services enforces `from`. Otherwise nothing on the network may be dropped. */
  readonly enforced: boolean;
}

/** All rules of a swarm. Every node gets the same. */
export interface RuleSet {
  /** A digest of the content. Empty if there are no rules. */
  readonly version: string;
  /** The guarded networks by ID: those with `from` of their own or of one of their services. */
  readonly networks: ReadonlyMap<string, NetworkRules>;
  /** The services with rules, by name. */
  readonly services: ReadonlyMap<string, Rules>;
  /** The nodes' addresses, which `internet` excludes. Empty if no service has `egress`. */
  readonly nodeAddresses: readonly string[];
}

export type Labels = Readonly<Record<string, string>>;

/** The labels that a rule set is made from. Managers send this form, and nodes save it. */
export interface RuleSource {
  readonly networks: readonly { readonly id: string; readonly name: string; readonly labels: Labels }[];
  readonly services: readonly {
    readonly name: string;
    readonly labels: Labels;
    readonly networkIds: readonly string[];
  }[];
  readonly nodeAddresses: readonly string[];
}

/** A service or a standalone container on an overlay network. */
export interface Member {
  readonly name: string;
  /** Its stack or Compose project, or empty. */
  readonly stack: string;
  /** A standalone container has no rules of its own, even if a service has the same name. */
  readonly standalone: boolean;
}

/** A new connection on an overlay network. */
export interface Connection {
  readonly networkId: string;
  readonly client: Member;
  readonly server: Member;
  readonly protocol: Protocol;
  /** The server's port. 0 for protocols without ports. */
  readonly port: number;
}

/** A new connection from a service to an address beyond the overlay networks. */
export interface EgressConnection {
  readonly service: string;
  readonly address: string;
  /** The address belongs to the node that runs the task. */
  readonly isHost: boolean;
  readonly protocol: Protocol;
  readonly port: number;
}

/** The label that allows a connection, or that would allow it. */
export interface AllowingLabel {
  readonly kind: 'service' | 'network';
  /** The name of the service or network. */
  readonly name: string;
  readonly key: string;
  /** The item that matches the connection. */
  readonly entry: string;
  /** The label's whole value, with that item. */
  readonly value: string;
}

export interface Decision {
  readonly verdict: Verdict;
  /** A clause for people, such as "skein.policy.from of service db does not list web:5432". */
  readonly reason: string;
  /** Absent if the connection needs no label. */
  readonly label?: AllowingLabel;
}

export type Attempt = Connection | EgressConnection;

/** Attempts that the kernel has denied, or would have denied. A member on a node without policy has the name ''. */
export type CountedAttempt = Attempt & { readonly verdict: 'audit' | 'deny'; readonly count: number };
