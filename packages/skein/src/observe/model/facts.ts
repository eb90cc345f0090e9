/**
 * The facts that the doctor compares, as plain JSON. Nodes of different versions exchange them, and users attach them to
 * bug reports. New fields are optional, and the meaning of a field never changes.
 */

import type { Rescue } from '../../base/containers/rescue-facts.ts';
import type { BpfRefusal } from '../../base/index.ts';
import type { EtcdCondition } from '../../swarm/replication/types.ts';
import type { FailingClient } from './client-facts.ts';
import type { ClusterFacts, HttpsFacts } from './cluster-facts.ts';
import type { ConnectionFacts, DnsServerFacts, Experiment, SettingsFacts } from './connection-facts.ts';
import type { DiskContents } from './disk-contents.ts';
import type { HostCondition, HostUsage } from './host.ts';
import type { LinkFacts } from './link-facts.ts';
import type {
  ClosedPortFacts,
  ContainerFacts,
  NetworkFacts,
  PortFacts,
  ReachFacts,
  RepairFacts,
  SkippedRules,
  TunnelFacts,
  WireguardFacts,
} from './network-facts.ts';
import type { StrainFacts } from './task-facts.ts';

export type * from './cluster-facts.ts';
export type * from './network-facts.ts';

/** Increases when a doctor of an older version would misunderstand the facts. */
export const factsVersion = 1;

/** Attempts that a policy rule has denied in the last minute. */
export type DenialFacts = {
  readonly client: string;
  readonly server: string;
  /** Such as `5432/tcp`. */
  readonly port: string;
  /** Empty for `skein.policy.egress`. */
  readonly network: string;
  readonly count: number;
  readonly reason: string;
  /** The command that allows them. */
  readonly command?: string;
};

/** One host. */
export type HostFacts = {
  readonly version: number;
  readonly product: string;
  readonly policy?: {
    /** Of the rules that the host has. */
    readonly version: string;
    readonly problems: readonly string[];
    readonly denials: readonly DenialFacts[];
    /** Everything that was denied while the counted connections failed, also by rules that have changed since. */
    readonly denied?: readonly Pick<DenialFacts, 'client' | 'server' | 'port' | 'network'>[];
  };
  readonly node: NodeFacts;
  /** Clock of the host; milliseconds since the epoch. */
  readonly time: number;
  readonly kernel: string;
  /** Tables with a limited size. `setting` raises the limit. */
  readonly limits: readonly {
    readonly name: string;
    readonly used: number;
    readonly limit: number;
    readonly setting: string;
  }[];
  readonly condition?: HostCondition;
  readonly usage?: HostUsage | undefined;
  /** Only while the data root is low on space. */
  readonly diskContents?: DiskContents | undefined;
  /** Validity of the node certificate; milliseconds since the epoch. Null outside of a swarm. */
  readonly certificate: { readonly from: number; readonly until: number } | null;
  /** Plain addresses of the host's links. */
  readonly addresses: readonly string[];
  readonly routes: readonly { readonly destination: string; readonly device: string }[];
  /** The other nodes in gossip. */
  readonly peers: readonly PeerFacts[];
  readonly networks: readonly NetworkFacts[];
  readonly containers: readonly ContainerFacts[];
  readonly confinement?: {
    /** Running containers without protections that a new start would give them. `service` is '' for standalone ones. */
    readonly exposed: readonly { readonly name: string; readonly service: string; readonly lacks: readonly string[] }[];
    /** The kernel has AppArmor, but the program that loads profiles is not installed. */
    readonly lacksAppArmorParser?: boolean;
  };
  readonly bpfRefusals?: readonly BpfRefusal[];
  /** Published ports that another program has. */
  readonly blocked: readonly PortFacts[];
  /** Rules of other programs that drop packets to published ports. */
  readonly drops: readonly (PortFacts & { readonly rule: string })[];
  /** Rules of other programs that lead packets for published ports to another address. */
  readonly diversions?: readonly (Omit<PortFacts, 'reason'> & { readonly rule: string })[];
  /** Rules of other programs that drop packets of containers to the outside, by bridge. */
  readonly outwardDrops?: readonly { readonly bridge: string; readonly rule: string; readonly isReply?: boolean }[];
  /** Rules of other programs that drop packets to the ports of the swarm, as `UDP 4789`. */
  readonly swarmDrops?: readonly { readonly port: string; readonly rule: string }[];
  readonly skippedRules?: SkippedRules;
  /** Firewall rules that need every packet, so that the flow cache stands back. */
  readonly needyRules?: readonly string[];
  readonly closedForIpv6?: readonly ClosedPortFacts[];
  /** nft tables of Skein that other programs had changed, and when. */
  readonly repairs: readonly RepairFacts[];
  readonly links?: LinkFacts;
  /** Queries for names outside of the cluster, in the last minutes. */
  readonly outsideNames: { readonly answered: number; readonly failed: number };
  /** The same by server. */
  readonly dnsServers?: readonly DnsServerFacts[];
  /** Why its name server has not reported those. */
  readonly nameServerError?: string;
  /** Absent if the host does not count connections. */
  readonly connections?: ConnectionFacts;
  readonly settings?: SettingsFacts;
  /** Namespaces and links without an owner. */
  readonly leftovers: readonly string[];
  /** How far its clock is ahead of the clock of the node that asked, in milliseconds. */
  readonly clockOffsetMs?: number;
  /** When its daemon could not work for a while, and for how long; both in milliseconds. */
  readonly blocks?: readonly { readonly time: number; readonly milliseconds: number }[];
  /** The last daemon that the keeper has ended, and the file with this evidence. */
  readonly hang?:
    | { readonly time: number; readonly kind: string; readonly stack: readonly string[]; readonly file: string }
    | undefined;
  /** The host that relayed the question, because the node that asked could not reach this one. */
  readonly relay?: string;
  /** Connections that it has tried to other nodes. */
  readonly reached?: readonly ReachFacts[];
  /** Hosts that sent unencrypted packets of encrypted networks to this one, and that dropped them. */
  readonly plaintextFrom?: readonly string[];
  /** WireGuard's tunnels to the other nodes, if it carries all traffic between nodes. */
  readonly wireguard?: readonly WireguardFacts[];
  /** Probes over the tunnels to other hosts. */
  readonly tunnels?: readonly TunnelFacts[];
  /** Its membership: `LocalNodeState` of `docker info`, and its attempts to connect to each manager. */
  readonly swarm?: {
    readonly state: string;
    readonly error: string;
    /** `error` is '' if the manager has accepted the connection. */
    readonly managers: readonly {
      readonly nodeId: string;
      readonly address: string;
      readonly port: number;
      readonly error: string;
    }[];
  };
  /** Only on one of several managers. */
  readonly etcd?: EtcdCondition;
  /** Other machines that answer ARP for an address of this node. */
  readonly rivals?: readonly { readonly address: string; readonly mac: string }[];
  /** Published TCP ports of another node that did not answer its probes. */
  readonly silentPorts?: readonly { readonly address: string; readonly port: number; readonly service: string }[];
  readonly failingClients?: readonly FailingClient[];
  /** Why those are unknown. */
  readonly clientsError?: string;
  /** Virtual IPs, and ports of the mesh as `tcp-80`, without a task. Connections wait for `leftMs`, or are refused if it is 0. */
  readonly vacancies?: readonly { readonly key: string; readonly service: string; readonly leftMs: number }[];
  /** Volume plugins that do not work. */
  readonly plugins?: readonly { readonly name: string; readonly fault: string; readonly volumes: readonly string[] }[];
  /** Standalone containers that are unhealthy, or that keep restarting. */
  readonly failing?: readonly {
    readonly name: string;
    readonly restarts: number;
    readonly unhealthy: boolean;
    /** Of its last run. */
    readonly exitCode?: number;
    /** Why that run ended, or why it is unhealthy. */
    readonly evidence?: string;
  }[];
  readonly strains?: readonly StrainFacts[];
  readonly rescues?: readonly Rescue[];
};

export type NodeFacts = {
  /** '' outside of a swarm. */
  readonly id: string;
  readonly hostname: string;
  /** Address at which other nodes reach it; '' outside of a swarm. */
  readonly address: string;
  /** Address of its VTEP. */
  readonly dataPath: string;
  /** UDP port of the tunnels; 4789 by default. */
  readonly dataPathPort?: number;
  readonly manager: boolean;
};

export type PeerFacts = {
  readonly nodeId: string;
  readonly hostname: string;
  readonly address: string;
  readonly alive: boolean;
  readonly answers: boolean;
  /** The last times when gossip had lost it and it came back; milliseconds since the epoch. */
  readonly returned?: readonly number[];
};

/** TCP between two services in the last minute. `outside` is every address beyond the overlay networks. */
export type TrafficFacts = {
  readonly client: string;
  readonly server: string;
  /** Of the server, such as `5432/tcp`. */
  readonly ports: readonly string[];
  readonly attempts: number;
  readonly refusals: number;
  /** Connections without an answer after one second. */
  readonly unanswered: number;
  /** Connections that failed at the client in another way, such as at a virtual IP without tasks. */
  readonly otherErrors?: number;
  /** Segments that were sent again: their number, and their share of all packets. */
  readonly retransmits: number;
  readonly retransmitShare: number;
  /** Some addresses outside with which it has had trouble. */
  readonly addresses?: readonly string[];
  /** The task of the server, if the numbers are only about that one. */
  readonly task?: string;
  /** Undefined if a node that may have accepted connections has not counted them. */
  readonly accepts?: number;
  /** The same for the last 10 to 20 seconds. */
  readonly recent?: {
    readonly attempts: number;
    readonly refusals: number;
    readonly unanswered: number;
    readonly otherErrors?: number;
    /** Connections that have waited for a task, or for a new task's port. Absent if none has in the whole minute. */
    readonly waits?: number;
    readonly retransmits: number;
  };
};

/** Everything that the doctor looks at, at one moment. */
export type Snapshot = {
  readonly version: number;
  /** The node that was asked. */
  readonly node: NodeFacts;
  readonly hosts: readonly HostFacts[];
  /** Nodes that did not answer, and why. */
  readonly silent: readonly SilentNode[];
  /** Undefined on a worker. */
  readonly cluster?: ClusterFacts | undefined;
  /** The gossip records of networks whose digests differ between hosts. */
  readonly records?: readonly HostRecords[];
  /** Services whose connections fail, or whose packets are lost. Only for the check `traffic`. */
  readonly traffic?: readonly TrafficFacts[];
  /** With some of the connections that fail. Only for the check `traffic`. */
  readonly experiments?: readonly Experiment[];
  /** Nodes with Skein that cannot tell whether their connections fail, and why. */
  readonly uncounted?: readonly { readonly node: string; readonly reason: string }[];
  /** Why this manager could not confirm that it follows a leader; perhaps it was only slow. Undefined if it could, and on workers. */
  readonly noLeader?: string | undefined;
  /** Only for the check `https`, on a manager of a swarm with the label skein.https. */
  readonly https?: HttpsFacts | undefined;
};

export type SilentNode = PeerFacts & {
  readonly reason: string;
  /** Its daemon runs, but its swarm node is locked or fails to start. */
  readonly swarmState?: 'locked' | 'error';
  /** It accepts connections, but did not answer in time. */
  readonly busy?: boolean;
  /** It has answered, but is too broken to collect its facts. */
  readonly condition?: HostCondition;
  /** It has answered with this version of Skein, which the swarm refuses. */
  readonly outdated?: string;
};

/** The records of a network on one host. */
export type HostRecords = {
  readonly networkId: string;
  readonly hostname: string;
  readonly records: readonly NetworkRecord[];
};

export type NetworkRecord = {
  readonly table: string;
  /** Endpoint ID. */
  readonly key: string;
  /** The task or container, or its address. */
  readonly name: string;
  /** Plain address. */
  readonly address: string;
  /** Hash of the value and the node that wrote it. */
  readonly hash: string;
};
