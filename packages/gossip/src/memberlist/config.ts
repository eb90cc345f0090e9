/** memberlist's settings. All times are in ms. */
export interface MemberlistConfig {
  /** One member is probed in each interval, which grows with bad local health. */
  readonly probeInterval: number;
  /** How long to wait for the direct ack before asking others. */
  readonly probeTimeout: number;
  /** An unhealthy node probes, and times out, up to this many times more slowly. */
  readonly slowestPace: number;
  /** Members asked to ping in this node's place. */
  readonly indirectChecks: number;
  readonly gossipInterval: number;
  /**
   * After a pause, wait this long for messages to send together with the first one. Upstream waits for its next tick.
   */
  readonly gossipDelay: number;
  /** Members that each gossip tick sends to. */
  readonly gossipNodes: number;
  /** How long a dead member still gets gossip, so that it can refute. After that it is forgotten. */
  readonly gossipToTheDead: number;
  /** For up to 32 nodes. Larger clusters use a longer interval. */
  readonly pushPullInterval: number;
  /** Timeout of a stream exchange. */
  readonly streamTimeout: number;
  /**
   * Longest pause within an incoming request. Members send it in one go, so a pause means packet loss or a stranger.
   */
  readonly silenceTimeout: number;
  /** A broadcast is sent `retransmitMult` × ceil(log10(n + 1)) times. */
  readonly retransmitMult: number;
  /** How long a suspect has to refute if its host answers. Grows with log10 of the nodes above ten. */
  readonly suspicion: number;
  /** How long a suspect has to refute before its host is checked. If the host is silent, the suspect is dead. */
  readonly silentSuspicion: number;
  /** How long a suspect stays a member after it has announced a restart, as long as its host answers. */
  readonly restartSuspicion: number;
  /** How long to wait for an answer of a suspect's host. */
  readonly hostTimeout: number;
  /** An unconfirmed suspicion takes this many times longer. */
  readonly suspicionMaxTimeoutMult: number;
  /** Confirmations by other members that reduce a suspicion to its shortest time. */
  readonly confirmations: number;
  /** Upper bound of the local health score, exclusive. */
  readonly awarenessMaxMultiplier: number;
  /** Whether to ping over TCP if UDP gets no answer. */
  readonly streamPing: boolean;
  /** Length of each broadcast queue. */
  readonly maxQueuedBroadcasts: number;
  /** Known members, including this node and dead ones. */
  readonly maxMembers: number;
  /** New members that are accepted per minute before they have answered a ping. There is no limit at the first join. */
  readonly maxUnseenMembers: number;
}

/**
 * DefaultLANConfig with networkdb's changes. Two things differ from upstream (see docs/adr/0011): a healthy node probes
 * twice as often, and a suspect has upstream's 4 s only if its host answers. The limits from maxQueuedBroadcasts on are
 * not upstream's.
 */
export const lanConfig: MemberlistConfig = {
  probeInterval: 500,
  probeTimeout: 250,
  slowestPace: 2,
  indirectChecks: 3,
  gossipInterval: 200,
  gossipDelay: 20,
  gossipNodes: 3,
  gossipToTheDead: 30_000,
  pushPullInterval: 30_000,
  streamTimeout: 10_000,
  silenceTimeout: 3_000,
  retransmitMult: 4,
  suspicion: 4_000,
  silentSuspicion: 600,
  restartSuspicion: 120_000,
  hostTimeout: 300,
  suspicionMaxTimeoutMult: 6,
  confirmations: 2,
  awarenessMaxMultiplier: 8,
  streamPing: true,
  maxQueuedBroadcasts: 16_384,
  maxMembers: 16_384,
  maxUnseenMembers: 16,
};

/** Clusters up to this size push/pull at the plain interval (pushPullScaleThreshold upstream). */
const PUSH_PULL_SCALE_THRESHOLD = 32;

/** The interval in a cluster of `nodes`. Each doubling above 32 nodes adds one interval. */
export function pushPullInterval(interval: number, nodes: number): number {
  if (nodes <= PUSH_PULL_SCALE_THRESHOLD) return interval;
  const steps = Math.ceil(Math.log2(nodes) - Math.log2(PUSH_PULL_SCALE_THRESHOLD)) + 1;
  return steps * interval;
}

/** How many times a broadcast is sent in a cluster of `nodes`. */
export function retransmitLimit(multiplier: number, nodes: number): number {
  return multiplier * Math.ceil(Math.log10(nodes + 1));
}
