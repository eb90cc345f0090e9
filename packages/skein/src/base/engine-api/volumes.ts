import type { Int64, Labels, Sparse } from './common.ts';

export type VolumeCreate = Sparse<{ Name: string; Driver: string; DriverOpts: Labels; Labels: Labels }>;

export type Volume = Sparse<{
  Name: string;
  Driver: string;
  Mountpoint: string;
  Scope: string;
  CreatedAt: string;
  Status: Record<string, unknown>;
  Labels: Labels;
  Options: Labels;
  UsageData: { Size: Int64; RefCount: number };
}>;

/** A managed plugin. `inspect` shows more. */
export type Plugin = Sparse<{
  Id: string;
  Name: string;
  Enabled: boolean;
  PluginReference: string;
  Config: { Description: string; Interface: { Types: string[] } };
}>;

export type PluginPrivilege = Sparse<{ Name: string; Description: string; Value: readonly string[] }>;

/** A node's copy of a volume. */
export interface ClusterVolume {
  Name: string;
  NodeID: string;
  Node: string;
  /** Bytes on disk; -1 if unknown. */
  Size: number;
  /** The slots whose data it is, and other running containers. */
  Users: string[];
  /**
   * `stale`: a move or a user has replaced it. `left`: its slots do not use it, but it may have their only data. `missing`: the node
   * should have it. `untracked`: no slot has used it.
   */
  State: 'current' | 'moving' | 'stale' | 'left' | 'missing' | 'untracked';
  /** Set if it is stale because it was moved. Other stale copies may have data that the current one lacks. */
  Moved?: boolean;
}

export interface ClusterVolumes {
  Volumes: ClusterVolume[];
  /** About nodes that did not answer. */
  Warnings: string[];
  /** The policy of services without the label `skein.volumes`. */
  Default?: 'wait' | 'follow';
}

export interface SlotName {
  /** `db.1` */
  Name: string;
  ServiceID: string;
  Slot: number;
}

/** A move copies in rounds. The first one copies everything, and each further one what has changed since. */
export interface MoveRound {
  /** A new leader counts from 1 again. */
  Number: number;
  /** In bytes. */
  Copied: number;
  /** How much of the round is done, if that is known. */
  Percent?: number;
}

export interface VolumeMove {
  ID: string;
  Volumes: string[];
  /** Paths and volumes of its slots that the move does not copy. */
  LeftBehind: string[];
  From: string;
  To: string;
  ToID: string;
  /** From `installing` on, the target has the valid copy. After `failed`, the source still has. */
  Phase: 'copying' | 'stopping' | 'installing' | 'done' | 'failed';
  /** Why the last attempt failed. */
  Error: string;
  /** `Error` says what the move waits for, and nothing has failed. 0.5.0 does not tell. */
  IsWaiting?: boolean | undefined;
  Bytes: number;
  /** The bytes of all rounds, which may be more than `Bytes`. */
  Copied: number;
  /** The round that runs now. In the phase `stopping` it is the last one, and the tasks have stopped. */
  Round?: MoveRound;
  /** The slots that should run on the target. */
  Slots: SlotName[];
}

export interface VolumeAssignment {
  Volumes: string[];
  NodeID: string;
  Node: string;
  Slots: SlotName[];
  Warnings: string[];
}

export interface DrainPlan {
  Moves: { Volumes: string[]; NodeID: string; Node: string; Bytes: number }[];
  /** The slots that run on the node, and will run elsewhere. */
  Tasks: SlotName[];
  /** Volumes of removed services. They stay. */
  Unused: string[];
  Obstacles: string[];
}

export interface NodeDrain {
  /** `done`: the node's availability is `drain`, and its remaining tasks are stopping. */
  Phase: 'moving' | 'handing over' | 'done' | 'failed';
  /** The reason for a wait or a failure. */
  Message: string;
  /** The IDs of its moves so far. */
  Moves: string[];
}

export interface VolumeCheck {
  /** Services that need one node, with all their volumes and constraints. */
  Groups: { Services: string[]; Volumes: string[]; Constraints: string[] }[];
  /** The node that suits all services of a group, if one of them has yet to start there. */
  Nodes: { Services: string[]; NodeID: string }[];
  /** The services that will not fail over. */
  Ties: {
    Service: string;
    Note: string;
    /** Only volumes of its image keep it on its node. These are known once a task has run. */
    IsOfImage: boolean;
  }[];
  /** The mounts that would not take effect, or would hide data. They fail stacks of both kinds. Absent in 0.5.0. */
  Conflicts?: string[];
  Errors: string[];
  Warnings: string[];
}

export interface PathQuestion {
  Paths: string[];
  /** The placement constraints of each service. */
  Constraints: Record<string, string[]>;
}

export interface PathCheck {
  Nodes: {
    Name: string;
    /** The services of the question that may run on the node. */
    Services: string[];
    /** The node can run tasks whose files travel with the deployment. */
    TakesFiles: boolean;
    /** A path is absent if the node has not answered. `shared` means shared storage. */
    Paths: Record<string, 'missing' | 'empty' | 'filled' | 'shared'>;
  }[];
}

export interface Rebalancing {
  /** The tasks that are replaced, with their present nodes. */
  Tasks: (SlotName & {
    Node: string;
    /** The service has no running task meanwhile. */
    Pauses: boolean;
  })[];
  Skipped: { Service: string; Reason: string }[];
  /** Tells a command of 0.5.0 to follow `GET /skein/rebalance`. */
  IsQueued?: true;
}

export interface RebalanceProgress {
  /** The tasks that have not moved yet. The first one is moving. */
  Left: string[];
  /** Why the rebalancing has ended early. */
  Error: string;
}

/** The tasks of a host that is about to shut down. */
export interface Vacating {
  Moving: (SlotName & {
    /** The service has no running task meanwhile. */
    Pauses: boolean;
    /** The reason why the move has not ended. */
    Message: string;
  })[];
  /** They stop with the host. */
  Staying: (SlotName & {
    Reason: string;
    /** Its restart policy allows no successor. */
    Ends: boolean;
  })[];
  Obstacles: string[];
}
