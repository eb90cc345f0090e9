/** The API that the page knows. These files contain types only. */
export type { ErrorAnswer } from '../../../skein/src/base/engine-api/common.ts';
export type { DoctorReport, Finding, FindingsUpdate, Verdict } from '../../../skein/src/observe/doctor/types.ts';
export type { Cause, Hop, TracedTask, TraceReport, TraceRequest } from '../../../skein/src/observe/trace/types.ts';
export type {
  ClusterState,
  Denial,
  Flow,
  FlowState,
  FlowsReport,
  FlowsUpdate,
} from '../../../skein/src/observe/traffic/types.ts';
