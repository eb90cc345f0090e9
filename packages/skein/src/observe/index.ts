/**
 * observe: finds out why packets do not arrive.
 *
 * A folder imports only the rows below its own:
 *
 *     alarms            sends findings to the webhook
 *     doctor, trace     compare the facts of all hosts, with pure functions; follow packets between two containers
 *     facts             describes this host: what the daemon knows, and what the kernel contains
 *     clients, traffic  watch the clients of published ports; count the traffic between endpoints
 *     host, causes      watch the host's own resources; hold the limits and explanations that doctor and trace share
 *     model             the JSON of facts, findings and traces
 */

export { Alarms, type Proxies, post } from './alarms/index.ts';
export { BackgroundDoctor } from './background.ts';
export { OutsideClients } from './clients/outside-clients.ts';
export type {
  ClusterFacts,
  Finding,
  HostFacts,
  NodeFacts,
} from './doctor/index.ts';
export { type CountedTraffic, Doctor } from './examine.ts';
export { clusterFacts, clusterNodes, type NetworkUsage } from './facts/cluster.ts';
export { collectFacts, type FactSources, type RunningContainer } from './facts/collect.ts';
export {
  type ConnectionSources,
  connectionFacts,
  failedConnectionsOf,
  stalledConnectionsOf,
} from './facts/connections.ts';
export { httpsFacts } from './facts/https.ts';
export { pluginFaults } from './facts/plugins.ts';
export { membershipOf } from './facts/reach.ts';
export { recordsOf } from './facts/records.ts';
export { settingsOf } from './facts/settings.ts';
export { failingOf } from './facts/standalone.ts';
export { StrainMeter } from './facts/strain.ts';
export { ClusterUsage } from './host/cluster-usage.ts';
export { DiskSurvey } from './host/disk-survey.ts';
export { taskUsage } from './host/task-usage.ts';
export { HostWatch } from './host/watch.ts';
export type { FailedConnections } from './model/connection-facts.ts';
export type { HostUsage } from './model/host.ts';
export {
  Experimenter,
  type ReadRecords,
  readCatalog,
  type TracedNode,
  type TraceReport,
  Tracer,
} from './trace/index.ts';
