/** Facts about why tasks fail, wait or suffer. The rules of facts.ts apply. */
import type { DiskSpace } from '../../base/host/disk-space.ts';

/** Why the scheduler finds no node for a service. */
export type PlacementFacts = {
  /** Constraints that no node satisfies. */
  readonly unsatisfied: readonly string[];
  /** If all nodes that satisfy the constraints are out of service: one of them. */
  readonly unavailable?: { readonly node: string; readonly state: 'down' | 'drained' | 'paused' };
  /** A reservation that does not fit. Amounts are in bytes or processors. */
  readonly shortage?: {
    readonly resource: 'memory' | 'cpu';
    readonly reserved: number;
    /** The suitable node that has most left. For a global service, the one that has least. */
    readonly node: string;
    readonly left: number;
    readonly total: number;
    /** A reservation with which all replicas fit. */
    readonly fitting: number;
  };
};

/** The last task that was stopped has used up its grace period. */
export type KilledStopFacts = { readonly graceSeconds: number };

/** A running container that suffers. Each optional member is one way. */
export type StrainFacts = {
  readonly name: string;
  /** '' for a standalone container. */
  readonly service: string;
  /** `limit` is in bytes, and 0 if the host ran out of memory. */
  readonly memoryKills?: { readonly count: number; readonly limit: number };
  /** `share` of the recent scheduling periods. `limit` and `most` are numbers of processors; `most` is the host's. */
  readonly throttled?: { readonly share: number; readonly limit: number; readonly most: number };
  /** The limit that has refused a process or thread. */
  readonly pidsLimit?: number;
  readonly descriptors?: { readonly program: string; readonly limit: number };
  /** `needsInit`: their parent is the first process, which inherits all orphans. */
  readonly zombies?: { readonly program: string; readonly count: number; readonly needsInit: boolean };
  /** It has never been healthy, and its last check failed. `isLate`: a slow start no longer explains that. */
  readonly starting?: { readonly evidence: string; readonly isLate: boolean };
  /** The name of a task's first process, if its stop signal is SIGTERM, and it has no handler for that. */
  readonly deafProgram?: string;
  readonly mounts?: readonly MountFacts[];
};

/** A writable mount of a container that cannot be written to. */
export type MountFacts = {
  readonly target: string;
  /** The path on the host; '' for a tmpfs of the container, or if it is not known. */
  readonly source: string;
  /** Of its volume. */
  readonly plugin?: string;
  readonly fault: MountFault;
};

export type MountFault =
  | { readonly kind: 'full'; readonly lacks: 'space' | 'inodes'; readonly space: DiskSpace; readonly isTmpfs: boolean }
  | { readonly kind: 'read-only'; readonly device: string }
  | { readonly kind: 'broken'; readonly device: string; readonly reason: string }
  /** It has not answered in time. */
  | { readonly kind: 'unknown' };
