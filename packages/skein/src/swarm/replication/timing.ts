/** The times on which the parts of a manager have to agree, in milliseconds. */
import { hasFeature } from '../../base/index.ts';
import type { Node } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeRole } from '../../base/swarmkit/gen/types_pb.js';

/** The leader's heartbeat. Earlier releases expect the shortest: 0.1.0 calls an election after 750 ms without one. */
export const heartbeatMs = { shortest: 150, longest: 500 } as const;
/** Heartbeats within an election timeout, if those limits allow it. etcd counts its timeouts in heartbeats. */
const heartbeatsPerElection = 8;
/** Silence of the leader after which the others elect a new one, unless the configuration says otherwise. */
export const defaultElectionMs = 4_000;
/** Silence of the leader that is worth a closer look. */
export const suspiciousSilenceMs = 1_000;
/** How long a request waits for a leader (moby daemon/cluster: swarmRequestTimeout). */
export const leaderTimeoutMs = 20_000;

/** @returns the heartbeat with which a manager starts its etcd. @param others the swarm's other nodes. */
export function heartbeatFor(electionMs: number, others: readonly Node[]): number {
  const managers = others.filter(({ role, spec }) => [role, spec?.desiredRole].includes(NodeRole.MANAGER));
  // A node that is joining has no description yet.
  if (managers.some((node) => node.description && !hasFeature(node, 'slow-heartbeat'))) return heartbeatMs.shortest;
  return Math.min(Math.max(Math.floor(electionMs / heartbeatsPerElection), heartbeatMs.shortest), heartbeatMs.longest);
}
