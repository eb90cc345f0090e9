/** The times on which the parts of a manager have to agree, in milliseconds. */

/** The leader's heartbeat. */
export const heartbeatMs = { shortest: 150, longest: 500 } as const;
/** Heartbeats within an election timeout, if those limits allow it. etcd counts its timeouts in heartbeats. */
const heartbeatsPerElection = 8;
/** Silence of the leader after which the others elect a new one, unless the configuration says otherwise. */
export const defaultElectionMs = 4_000;
/** Silence of the leader that is worth a closer look. */
export const suspiciousSilenceMs = 1_000;
/** How long a request waits for a leader (moby daemon/cluster: swarmRequestTimeout). */
export const leaderTimeoutMs = 20_000;

/** @returns the heartbeat with which a manager starts its etcd. */
export const heartbeatFor = (electionMs: number): number =>
  Math.min(Math.max(Math.floor(electionMs / heartbeatsPerElection), heartbeatMs.shortest), heartbeatMs.longest);
