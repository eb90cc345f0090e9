/** Facts that only a manager has: its store's nodes, services and tasks, and public names. The rules of facts.ts apply. */
import type { Wait } from '../../base/containers/task-waits.ts';
import type { HttpsStatus } from '../../base/engine-api/index.ts';
import type { KilledStopFacts, PlacementFacts } from './task-facts.ts';

/** The manager's view of the cluster. */
export type ClusterFacts = {
  /** The version of the managers' rules, and labels that have no effect. */
  readonly policy?: { readonly version: string; readonly warnings: readonly string[] };
  /** Slots that have failed over without their data, with the names of both nodes. */
  readonly leftVolumes?: readonly {
    readonly service: string;
    readonly slot: string;
    readonly volume: string;
    readonly old: string;
    readonly now: string;
  }[];
  /** Anonymous volumes that their slots no longer mount. */
  readonly unmountedVolumes?: readonly {
    readonly service: string;
    readonly slot: string;
    readonly volume: string;
    readonly node: string;
    readonly remedy: string;
  }[];
  /** Slots whose copy on `node` is in doubt: `other` has a newer one, or had one when the slot got a new one. */
  readonly doubtfulVolumes?: readonly {
    readonly service: string;
    readonly slot: string;
    readonly volume: string;
    readonly node: string;
    readonly other: string;
    readonly why: 'newer' | 'beside';
  }[];
  /** The swarm sends plain VXLAN, and nobody has chosen that. */
  readonly isPlainByDefault?: boolean;
  /** Networks of the mesh or the proxy that carry plaintext of services with an encrypted network. */
  readonly exposed?: readonly {
    readonly network: string;
    readonly services: readonly string[];
    readonly reasons: readonly string[];
  }[];
  /** Running slots that write to the same data, although no file or label allows that. */
  readonly undeclaredWriters?: readonly {
    readonly service: string;
    readonly slots: readonly string[];
    /** Such as `volume data on node1`. */
    readonly where: string;
    readonly remedy: string;
  }[];
  /** Managers are locked after a restart. */
  readonly autolock?: boolean;
  /** Why the webhook has not taken its last message. */
  readonly webhookFailure?: string;
  readonly nodes: readonly {
    readonly id: string;
    readonly hostname: string;
    readonly address: string;
    readonly manager: boolean;
    readonly ready: boolean;
    readonly drained?: boolean;
    /** The version of Skein in its last session, if the leader refuses that. */
    readonly outdated?: string;
    /** It is down, but its host answers. */
    readonly hostAnswers?: boolean;
    /** The addresses of other hosts with its node ID. */
    readonly clones?: readonly string[];
    /** Why it cannot start tasks, although it is ready. */
    readonly unfit?: { readonly subject: string; readonly remedy: string };
    /** Whether the leader reaches it. Only for managers. */
    readonly reachable?: boolean;
  }[];
  readonly services: readonly {
    readonly id: string;
    readonly name: string;
    /** Its further names on these networks. */
    readonly aliases: readonly string[];
    /** It has a task on a node with dockerd. */
    readonly isOnDockerd?: boolean;
    /** All its names on each network, in the order in which dockerd searches those. */
    readonly names?: readonly { readonly networkId: string; readonly names: readonly string[] }[];
    /** The stack that it belongs to, if any. */
    readonly stack?: string | undefined;
    /** IDs of its networks. */
    readonly networks: readonly string[];
    readonly virtualIps?: readonly { readonly networkId: string; readonly address: string }[];
    /** Undefined for a job. */
    readonly replicas?: ReplicaFacts | undefined;
    readonly schedule?: ScheduleFacts | undefined;
    /** The checks that its label `skein.doctor.skip` names. */
    readonly skipped?: readonly string[] | undefined;
    readonly scopedPorts?: readonly ScopedPortFacts[] | undefined;
  }[];
  readonly networks: readonly {
    readonly id: string;
    readonly name: string;
    readonly subnets: readonly string[];
    /** IPv4 addresses that it has, and those in use. */
    readonly addresses: number;
    readonly used: number;
    /** Plain address → its holders, if there is more than one. */
    readonly shared: readonly { readonly address: string; readonly holders: readonly string[] }[];
  }[];
  /** Tasks that should run. */
  readonly tasks: readonly {
    readonly id: string;
    readonly name: string;
    readonly nodeId: string;
    readonly running: boolean;
    readonly endpoints: readonly { readonly networkId: string; readonly address: string }[];
  }[];
};

/** A published port that the labels `skein.publish.*` limit. */
export type ScopedPortFacts = {
  /** Such as `443/tcp`. */
  readonly port: string;
  /** Subnets. Empty means all addresses. */
  readonly addresses: readonly string[];
  readonly constraints: readonly string[];
  /** The nodes that satisfy the constraints. */
  readonly nodeIds: readonly string[];
};

/** The tasks of a service. Those that have completed as they should are not wanted any more. */
export type ReplicaFacts = {
  readonly wanted: number;
  readonly running: number;
  /** Tasks that are on their way, without an error and in time. */
  readonly starting: number;
  /** Failures in a row of one replica, as long as they go on; otherwise 0. */
  readonly crashes: number;
  /** Why a replica fails or waits. */
  readonly error: string;
  /** The same reason, if the replica waits. A leader of 0.5.0 does not tell. */
  readonly wait?: Wait;
  /** The node of that replica's failed task. */
  readonly nodeId?: string;
  /** Its restart policy allows that replica no further task. */
  readonly isGivenUp?: boolean;
  /** It runs again, but has failed in the last minutes, and is likely to do so again. */
  readonly hasRelapses?: boolean;
  readonly placement?: PlacementFacts;
  /** An update has failed, and the previous spec is there. */
  readonly canRollBack?: boolean;
  /** It is a global service without a task. */
  readonly hasNoNode?: boolean;
  /** Why its update has stopped halfway. */
  readonly pausedUpdate?: string;
  /** The update is paused because no new task could start. */
  readonly isRefused?: boolean;
  /** Why a task that should be replaced still runs. */
  readonly awaited?: string;
  /** All its tasks have the spec of that update. */
  readonly isUpToDate?: boolean;
  /** For each task that ran when its node went down, and has no successor that runs: that node's ID. */
  readonly lostOn?: readonly string[];
  /** IDs of the nodes on which the failing and missing replicas have failed, or were lost. */
  readonly troubledOn?: readonly string[];
  readonly killedStop?: KilledStopFacts | undefined;
  /** A task is starting, or has just started. */
  readonly hasNewTasks?: boolean;
};

/** The problems of a scheduled job. Times are in ISO 8601. */
export type ScheduleFacts = {
  /** The mistake in labels that a dockerd or an earlier release has stored. */
  readonly invalid?: string;
  /** The latest error since the last complete run. */
  readonly failure?: string;
  /** A run that has not begun in time. `isOverdue`: a run is still waiting. */
  readonly missed?: { readonly due: string; readonly isOverdue: boolean };
  /** A time in the future whose run has taken place. */
  readonly servedAhead?: string;
  /** A node that is down, and has a task of the job. */
  readonly lostNode?: string;
  /** Why a task has no node. */
  readonly unplaced?: string;
};

export type HttpsFacts = {
  readonly status: Omit<HttpsStatus, 'Settings'>;
  readonly names: readonly PublicNameFacts[];
};

/** A name as the manager's DNS server knows it. */
export type PublicNameFacts = {
  readonly name: string;
  /** The server says that it has no address. */
  readonly isUnknown: boolean;
  /** Why the server said nothing. */
  readonly lookupError?: string;
  /** Without the optional members, the swarm's proxy answers at the address. Errors are codes such as `ETIMEDOUT`. */
  readonly addresses: readonly {
    readonly address: string;
    readonly httpError?: string;
    readonly httpsError?: string;
    /** The answer on port 80, if it is not the proxy's. */
    readonly otherServer?: string;
  }[];
};
