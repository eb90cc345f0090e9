/** The JSON of traces: between the nodes, in the API and in `--format json`. New fields are optional. */
import type { Possibility } from './findings.ts';

export type Protocol = 'tcp' | 'udp';
export type Family = 'ipv4' | 'ipv6';

export type TraceRequest = {
  /** A task (`web.1`), service, or container (name or ID). `outside`: clients of the routing mesh. An address: one such client. */
  readonly source: string;
  /** A name that the source looks up, a task, or an address. '' for `outside`. */
  readonly target: string;
  /** 0 = only whether the target answers at all. */
  readonly port: number;
  readonly protocol: Protocol;
  readonly family: Family;
  /** Follow working connections, too. */
  readonly hops: boolean;
};

/** One step on the way of a packet. */
export type Hop = {
  readonly node: string;
  /** `name`, `balance`, `eth0`, `firewall`, `peer row`, `underlay`, `tunnel`, `program`, `policy`. */
  readonly place: string;
  readonly text: string;
  /** `here`: the packet is lost at this hop. */
  readonly state: 'ok' | 'here' | 'not asked';
  /** More lines: the expected state, or a rule. */
  readonly details?: readonly string[] | undefined;
};

/** Why something does not arrive, and what to do about it. */
export type Cause = {
  readonly hops: readonly Hop[];
  /** The experiments, each with its result. */
  readonly tested?: readonly string[] | undefined;
  /** Only if the evidence excludes all other causes that the trace knows. */
  readonly because?: string | undefined;
  /** Otherwise the causes that remain, the most likely first. */
  readonly possible?: readonly Possibility[] | undefined;
  readonly fix?: string | undefined;
  /** Nothing is lost: the connection waits for a task or for its port, at most for this many milliseconds. */
  readonly waitsMs?: number | undefined;
};

export type TracedTask = {
  readonly name: string;
  readonly node: string;
  readonly address: string;
  readonly path: 'same host' | 'fast path' | 'tunnel' | 'outside';
  /** Time until the reply, in microseconds. Null: no reply. */
  readonly replyUs: number | null;
  /** The same for a packet of the network's MTU. */
  readonly fullSizeUs: number | null;
  /** For an address outside that answers pings: whether it answers one of the container's MTU. */
  readonly answersFullSize?: boolean | undefined;
  readonly state: 'ok' | 'failed';
  /** `no reply`, `refused`, … '' if everything works. If the state is `ok`, it says what was not checked, or what an audit would deny. */
  readonly problem: string;
  readonly cause?: Cause | undefined;
};

export type TraceReport = {
  readonly version: 1;
  /** `address`: of a client outside. Then the tasks have the routes of replies to it, and no packet was sent. */
  readonly source: { readonly name: string; readonly node: string; readonly address?: string };
  readonly target: string;
  readonly port: number;
  readonly protocol: Protocol;
  /** How the source finds the target: one sentence. */
  readonly resolution: string;
  readonly tasks: readonly TracedTask[];
  /** A failure before any packet is sent, or beside the tasks. */
  readonly cause?: Cause | undefined;
  readonly state: 'ok' | 'failed';
  readonly milliseconds: number;
};

/** The manager's facts about a name. */
export type KnownName = {
  readonly kind: 'service' | 'task';
  readonly name: string;
  readonly networks: readonly { readonly id: string; readonly name: string; readonly virtualIp: string }[];
  /** Tasks that should run. */
  readonly tasks: readonly { readonly name: string; readonly node: string; readonly addresses: readonly string[] }[];
};

export type JsonListener = {
  readonly address: string;
  readonly port: number;
  readonly waiting: number;
  readonly limit: number;
};

/** A probe or its reply at a link. */
export type Sighting = {
  readonly link: 'container' | 'underlay';
  readonly direction: 'in' | 'out';
  /** `there`: from the source of the trace. `back`: the reply. */
  readonly way: 'there' | 'back';
  /** Size of the IP packet; on the underlay, of the outer one. */
  readonly size: number;
  /** Source address of the innermost packet. */
  readonly source?: string | undefined;
  /** Source and destination of the outer packet, and its VNI. Only on the underlay. */
  readonly vtep?: readonly [source: string, destination: string] | undefined;
  readonly vni?: number | undefined;
};

/** A drop of a probe or reply. */
export type Drop = {
  readonly where: 'container' | 'host' | 'network';
  readonly way: 'there' | 'back' | 'unknown';
  /** `table ip filter, chain INPUT, handle 7`, or '' if no rule did it. */
  readonly rule: string;
  /** The rule in the language of nft, or the kernel's reason. */
  readonly text: string;
};

/** One host's facts about the way between an endpoint of its own and another one. */
export type Side = {
  readonly node: string;
  /** Plain address of its VTEP. */
  readonly vtep: string;
  readonly network: {
    readonly id: string;
    readonly name: string;
    readonly vni: number;
    readonly mtu: number;
    /** On the underlay, its packets are ESP, which nobody can follow. */
    readonly encrypted?: boolean;
  };
  /** Its own endpoint. Null: the address is not on this host. */
  readonly endpoint: {
    readonly name: string;
    readonly address: string;
    readonly mac: string;
    readonly interfaceName: string;
  } | null;
  /** The container's namespace. */
  readonly inside: {
    /** Null if the interface is missing. */
    readonly link: { readonly mac: string; readonly up: boolean; readonly mtu: number } | null;
    readonly hasAddress: boolean;
    /** The link that leads to the other end, or why none does. */
    readonly route: { readonly link: string; readonly error: string };
    /** State of the other end in the neighbour table; '' if it is not there. */
    readonly neighbour: string;
    readonly listeners: readonly JsonListener[];
    /** A program listens on the port with the other one of TCP and UDP. */
    readonly hasOtherProtocol?: boolean | undefined;
    /** The other ports on which its programs listen. */
    readonly otherPorts?: readonly number[] | undefined;
  } | null;
  /** The other end according to the records in gossip. Null: there is no record. */
  readonly record: { readonly mac: string; readonly vtep: string } | null;
  /** The other end according to the kernel's tables; '' for a missing row. */
  readonly rows: { readonly mac: string; readonly vtep: string };
  /** The fast path's entry for the other end. Null: none. */
  readonly fastPath: { readonly mac: string; readonly vtep: string } | null;
  /** VNI of the VXLAN device; 0 if it is missing. */
  readonly vni: number;
  /** State of the other VTEP in the host's neighbour table, and the MTU of the link to it. */
  readonly underlay: {
    readonly neighbour: string;
    readonly mtu: number;
    readonly error: string;
    readonly link?: string;
  };
  /** UDP port of the tunnels, 4789 by default. */
  readonly port?: number;
  /** Address of the host outside of the WireGuard tunnel. Only if its VTEP is inside. */
  readonly outerAddress?: string | undefined;
  /** Its endpoint is a new task that has not opened the TCP port. Connections wait for at most this many milliseconds. */
  readonly waitsMs?: number | undefined;
  readonly seen: readonly Sighting[];
  readonly drops: readonly Drop[];
};

/** Everything that the diagnosis of one failure is based on. */
export type Evidence = {
  readonly protocol: Protocol;
  /** 0 if no program was asked. */
  readonly port: number;
  /** Plain addresses, and the short names that users know. */
  readonly source: { readonly name: string; readonly address: string };
  readonly target: { readonly name: string; readonly address: string; readonly node: string };
  /** To whom replies go, if the source is an entrance of the routing mesh. */
  readonly client?: string | undefined;
  /** `full size`: small packets are answered. `refused`: the target's kernel has reset the connection. */
  readonly problem: 'none' | 'no reply' | 'refused' | 'full size' | 'no listener';
  /** The largest packet that is answered, if the problem is the size. */
  readonly largest: number;
  readonly near: Side;
  /** Null if the other host was not asked. */
  readonly far: Side | null;
  /** Why it was not asked. */
  readonly farProblem: string;
  /** Whether the target answers a ping. Undefined if none was sent. */
  readonly answersPing?: boolean | undefined;
  /** Whether other endpoints on the same host reply. Undefined: there are none, or it was asked. */
  readonly neighboursReply?: boolean | undefined;
};
