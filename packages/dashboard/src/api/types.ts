/** The API that the page knows. These files contain types only. */
export type { ErrorAnswer } from '../../../skein/src/base/engine-api/common.ts';
export type { Timeline, TimelineEntry } from '../../../skein/src/base/engine-api/timeline.ts';
export type { PolicyReach } from '../../../skein/src/base/policy/api.ts';
export type { NodeUsage, RatedDisk, UsageReport } from '../../../skein/src/observe/host/report.ts';
export type {
  DoctorReport,
  Finding,
  FindingsUpdate,
  Possibility,
  Verdict,
} from '../../../skein/src/observe/model/findings.ts';
export type { Cause, Hop, TracedTask, TraceReport, TraceRequest } from '../../../skein/src/observe/model/trace.ts';
export type {
  ClusterState,
  Denial,
  Flow,
  FlowState,
  FlowsReport,
  FlowsUpdate,
  PolicyLabels,
} from '../../../skein/src/observe/traffic/types.ts';
