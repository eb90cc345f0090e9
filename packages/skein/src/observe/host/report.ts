/** The answer of `GET /skein/usage`. Types only, because the dashboard imports them. */
import type { DiskLevel } from '../../base/host/disk-space.ts';
import type { DiskUsage, HostUsage } from '../model/host.ts';

export type UsageReport = {
  /** All nodes of the swarm on a manager, otherwise this host. For a service, only the nodes with its tasks. */
  readonly nodes: readonly NodeUsage[];
};

/** It has either `usage` or `problem`. */
export type NodeUsage = {
  readonly id: string;
  readonly hostname: string;
  readonly usage?: Pick<HostUsage, 'cpu' | 'memory'> & {
    /** Disks that fail or hang are missing. */
    readonly disks: readonly RatedDisk[];
    /** The `path` of the disk that has the data root. */
    readonly dataRoot: string;
    /** The running tasks of the requested service. */
    readonly tasks?: readonly TaskUsage[];
  };
  /** Why the usage is unknown. */
  readonly problem?: string;
};

export type TaskUsage = {
  /** The task's ID. */
  readonly id: string;
  /** Without caches that the kernel can drop. */
  readonly memoryBytes: number;
  /** The processors that it kept busy in the last second: 0.5 is half of one. */
  readonly cpus: number;
};

export type RatedDisk = DiskUsage & {
  /** Absent while it has enough space and inodes. */
  readonly level?: DiskLevel;
};
