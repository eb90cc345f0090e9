/** The JSON that the `/skein` routes answer. Each export becomes a schema of that name, with its comments as descriptions. */

import type { Doctor } from '../../packages/skein/src/observe/index.ts';
import type { DoctorReport } from '../../packages/skein/src/observe/model/findings.ts';

export type {
  BuildResult,
  ClusterDisks,
  ClusterPrune,
  ClusterVolumes,
  DataPathChange,
  DrainPlan,
  HttpsStatus,
  NodeDrain,
  PathCheck,
  RebalanceProgress,
  Rebalancing,
  StackCheck,
  SwarmGrants,
  Timeline,
  Vacating,
  VolumeAssignment,
  VolumeCheck,
  VolumeMove,
} from '../../packages/skein/src/base/engine-api/index.ts';
export type {
  PolicyCheck,
  PolicyReach,
  PolicyStatus,
  PolicySuggestions,
} from '../../packages/skein/src/base/policy/api.ts';
export type { GossipReport } from '../../packages/skein/src/net/cluster/index.ts';
export type { UsageReport } from '../../packages/skein/src/observe/host/report.ts';
export type { HostFacts } from '../../packages/skein/src/observe/index.ts';
export type { FindingsUpdate } from '../../packages/skein/src/observe/model/findings.ts';
export type { TraceReport } from '../../packages/skein/src/observe/model/trace.ts';
export type { ClusterState, FlowsReport, FlowsUpdate } from '../../packages/skein/src/observe/traffic/types.ts';

export type DoctorAnswer = DoctorReport & {
  /** The facts that the checks saw. Only with `Facts`. Their fields may change with each release. */
  readonly snapshots?: Awaited<ReturnType<Doctor['examine']>>['snapshots'];
};

export type Features = readonly string[];

export interface NetworkSubnets {
  /** All subnets of the network. */
  readonly Subnets: readonly string[];
}

export interface NetworkLabels {
  /** All labels of the network. */
  readonly Labels: Readonly<Record<string, string>>;
}

export interface TaskExec {
  /** The ID for `/exec/{id}/start`, `resize` and `json` of the same manager. */
  readonly Id: string;
  readonly TaskID: string;
  readonly NodeID: string;
}

export interface StartedMove {
  /** Empty if the volume is on that node already. */
  readonly ID: string;
}

export interface StartedChange {
  /** Empty if the swarm has that data path already. */
  readonly ID: string;
}

export interface Failure {
  readonly message: string;
}
