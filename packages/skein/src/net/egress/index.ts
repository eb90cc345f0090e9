/**
 * egress: enforces `skein.policy.egress` for the tasks of this host (docs/adr/0025-egress.md).
 *
 * It owns the nft table `skein-egress` of the host, and the source checks on docker_gwbridge for tasks
 * with an enforced rule. Without such a task or an audited one, none of these exists.
 */
export { Egress } from './egress.ts';
export { egressObstacle } from './support.ts';
export type { EgressTask } from './types.ts';
