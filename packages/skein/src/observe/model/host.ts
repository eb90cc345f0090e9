/** What a host uses, as plain JSON. Nodes of different versions exchange it. */
import type { DiskSpace } from '../../base/host/disk-space.ts';

export type HostUsage = {
  readonly cpu: {
    readonly count: number;
    /** Processor time of all its processes since it started. */
    readonly seconds: number;
    /** Share of all processors that was in use in the last 10 to 70 seconds; null until it has been measured. */
    readonly busy: number | null;
  };
  /** Bytes. `available` includes caches that the kernel can drop. */
  readonly memory: { readonly total: number; readonly available: number };
  /** The file systems that the daemon writes to, each once. The first one has the data root. */
  readonly disks: readonly DiskUsage[];
};

export type DiskUsage = DiskSpace & {
  /** A directory of the daemon on it. */
  readonly path: string;
};

/** Something that is wrong with the host itself. */
export type HostProblem = {
  /** Without numbers that change, and without the host's name. */
  readonly subject: string;
  readonly cause: string;
  readonly remedy: string;
  /** `unfit`: the host cannot start tasks. `risk`: it may fail soon, or is slow. `lack`: one feature does not work. */
  readonly level: 'unfit' | 'risk' | 'lack';
  readonly affects?: string;
  /** The resource, if the doctor can find out who has taken it. */
  readonly resource?: 'memory' | 'processors' | 'threads' | 'data root';
};

export type HostCondition = {
  readonly problems: readonly HostProblem[];
  /** Parts that have not answered yet, such as `containerd`. They may only be slow. */
  readonly pending: readonly string[];
};
