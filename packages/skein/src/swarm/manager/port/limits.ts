import { descriptorLimit } from '../../../base/index.ts';

/** Limits for a set of connections that share a stage, for example "in the TLS handshake". */
export interface ConnectionLimits {
  readonly total: number;
  /** Per party: a source address or a node. */
  readonly perParty: number;
}

/** Limits for the calls of one party. */
export interface CallLimits {
  /** Calls in progress at once. */
  readonly calls: number;
  /** Bytes of requests that are still being received or handled. */
  readonly requestBytes: number;
  /** Sustained rate of new calls; calls above it wait. */
  readonly callsPerSecond: number;
  /** Calls that may start at once after a pause. */
  readonly burst: number;
}

/** Limits for the data that all nodes together have sent through wide windows, and that nobody has read yet. */
export interface UnreadLimits {
  /** Above this, all windows are narrow. */
  readonly narrowBytes: number;
  /** Above this, the connections that hold the most are closed. */
  readonly closeBytes: number;
}

export interface ServerLimits {
  /** Connections that have not finished their TLS handshake. Each costs about 50 KB. */
  readonly handshakes: ConnectionLimits & { readonly deadlineMs: number };
  /** Connections without a valid node certificate: joining nodes, and strangers. `deadlineMs` limits their lifetime. */
  readonly guests: ConnectionLimits & { readonly deadlineMs: number };
  /** Connections with a node certificate. */
  readonly nodes: ConnectionLimits;
  /** Per guest connection. */
  readonly guestCalls: CallLimits;
  /** Per node, over all its connections. */
  readonly nodeCalls: CallLimits;
  /** Streams of the other managers' etcds and engines. */
  readonly managerStreams: ConnectionLimits;
  /** Per manager, which also passes on the calls of the nodes that are connected to it. */
  readonly managerCalls: CallLimits;
  readonly unread: UnreadLimits;
}

/** A node uses one or two connections. The rest allows for connections that a network outage left behind. */
const nodeConnections = 16;

/** docs/reference/threats.md states these numbers. */
export const defaultLimits: ServerLimits = {
  // Several hundred nodes behind one NAT address may reconnect at once.
  handshakes: { total: 1_024, perParty: 512, deadlineMs: 10_000 },
  // A joining node needs its connection for a few seconds, and reconnects if it is closed.
  guests: { total: 512, perParty: 256, deadlineMs: 30_000 },
  nodes: { total: Number.POSITIVE_INFINITY, perParty: nodeConnections },
  // A certificate request is smaller than 1 KB.
  guestCalls: { calls: 4, requestBytes: 32 * 1024, callsPerSecond: 2, burst: 16 },
  // A node has one call per reader of `service logs`, of which there are up to 1,000, and a few others.
  nodeCalls: { calls: 1_100, requestBytes: 32 * 1024 * 1024, callsPerSecond: 50, burst: 1_200 },
  managerStreams: { total: Number.POSITIVE_INFINITY, perParty: 256 },
  managerCalls: { calls: 20_000, requestBytes: 256 * 1024 * 1024, callsPerSecond: 1_000, burst: 20_000 },
  unread: { narrowBytes: 32 * 1024 * 1024, closeBytes: 256 * 1024 * 1024 },
};

/** Parties without a certificate may use at most this share of the process's file descriptors. */
const strangersShare = 1 / 4;

/** @returns `limits` with fewer connections for strangers if the process may open only a few files. */
export function fitToDescriptors(limits: ServerLimits, descriptors = descriptorLimit()): ServerLimits {
  const scale = Math.min(1, (descriptors * strangersShare) / (limits.handshakes.total + limits.guests.total));
  const scaled = <T extends ConnectionLimits>(set: T): T => ({
    ...set,
    total: Math.max(1, Math.floor(set.total * scale)),
    perParty: Math.max(1, Math.floor(set.perParty * scale)),
  });
  return { ...limits, handshakes: scaled(limits.handshakes), guests: scaled(limits.guests) };
}
