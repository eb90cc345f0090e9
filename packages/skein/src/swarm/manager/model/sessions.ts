/** Times and messages of the dispatcher (swarmkit manager/dispatcher/dispatcher.go, nodes.go). */
import type { Node } from '../../../base/swarmkit/gen/objects_pb.js';

export const defaultHeartbeatPeriodMs = 5_000;
/** A pause between two heartbeats is at least this long, and at most this much longer than the period. */
export const heartbeatEpsilonMs = 500;
/** So many nodes send their heartbeats at once, because a wake-up costs the leader more than an answer. The next ones follow later. */
export const heartbeatGroup = { nodes: 100, apartMs: 1_000 } as const;
/** Missed periods before a node is down. Nodes that a starting manager only knows from its store get twice as many. */
export const gracePeriods = 3;
export const unknownGracePeriods = 6;
/** Their grace lasts until none of them has connected for this many periods. */
export const returnGapPeriods = 3;
/** In a larger swarm, a new leader leaves workers READY while others return: two writes for each would delay them all. */
export const smallSwarmNodes = 100;
/** A leader counts as overloaded for `lastsMs` after its thread was busy for this share of a sample. */
export const overload = { share: 0.8, sampleMs: 2_000, lastsMs: 30_000 } as const;
/** Meanwhile, nodes wait this many periods for an answer. Their grace has room for that, and for finding another manager. */
export const overloadPeriods = { patience: 4, grace: 9 } as const;
/** Missed periods of a daemon that has announced its restart: two minutes. */
export const restartGracePeriods = 24;
/** A timer that is this late means that the manager itself was suspended. Nodes then get a new grace period. */
export const stallMs = 1_000;
/**
 * A host that does not answer for this many periods is gone: 1.5 s, after the gossip took as long to declare it dead.
 */
export const silentHostPeriods = 0.3;
/** Interval between checks of the hosts that the gossip has lost. */
export const hostPollMs = 100;
/** The same while it has lost none. A loss ends the pause. */
export const hostAuditMs = 10_000;
/** Maximum number of registrations of one node within the period. */
export const registrationLimit = { count: 3, periodMs: 8_000 } as const;
/** Shortest time between two messages or transactions. The first change after a pause is sent at once. */
export const assignmentBatchMs = 100;
export const statusBatchMs = 100;
/**
 * dockerd rejects a container's attachment if the node's own address on that network has not arrived yet. That address
 * comes in the Session stream, and gets this head start, as with swarmkit.
 */
export const attachmentDelayMs = 100;
/** A dockerd that has just started also rejects a task on an overlay network until its gossip is set up. */
export const gossipDelayMs = 1_000;
/** Weight of each manager in a Session message (swarmkit remotes: DefaultObservationWeight). */
export const managerWeight = 10n;

export const messages = {
  heartbeatFailure: 'heartbeat failure',
  hostGone: 'host does not answer',
  unknownHeartbeatFailure: 'heartbeat failure for node in "unknown" state',
  unknown: 'Node moved to "unknown" state due to leadership change in cluster',
  restarting: 'daemon is restarting',
  disconnected: 'node is currently trying to find new manager',
} as const;

/** @returns whether the node's daemon has announced its restart and is not back yet. */
export const isRestarting = (node: Node | undefined): boolean => node?.status?.message === messages.restarting;
