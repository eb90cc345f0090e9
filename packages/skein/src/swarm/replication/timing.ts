/** The times on which the parts of a manager have to agree, in milliseconds. */

/** The leader's heartbeat. Earlier releases call an election after 750 ms without one, so it cannot grow. */
export const heartbeatMs = 150;
/** Silence of the leader after which the others elect a new one, unless the configuration says otherwise. */
export const defaultElectionMs = 4_000;
/** Silence of the leader that is worth a closer look. */
export const suspiciousSilenceMs = 400;
/** How long a request waits for a leader (moby daemon/cluster: swarmRequestTimeout). */
export const leaderTimeoutMs = 20_000;
