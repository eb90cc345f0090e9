/**
 * node: this host's membership in a swarm. It creates or joins a swarm, runs the manager and the agent across restarts,
 * and stops them when the host leaves. It owns the swarm's state directory. Containers and networks are behind the
 * executor that it is given.
 */

export {
  addressTowards,
  dataPathHost,
  defaultSwarmPort,
  formatHostPort,
  listensEverywhere,
  type NodeAddresses,
  parseHostPort,
} from './addresses.ts';
export { auditSwarm } from './audit.ts';
export { checkDataPathPort } from './enrolment.ts';
export { openSwarmNode } from './node.ts';
export { agentDirectory, certificateDirectory, managerDirectory, readMembership, writeMembership } from './state.ts';
export type {
  HostExecutorFactory,
  StandIn,
  SwarmNode,
} from './types.ts';
