/** networkdb's settings, times in ms (networkdb.go and cluster.go of libnetwork). */
export interface NetworkDBConfig {
  readonly gossipInterval: number;
  /** After a pause, wait this long for events to send together with the first one. Upstream waits for its next tick. */
  readonly gossipDelay: number;
  /** Peers of a network that each tick sends to. */
  readonly gossipNodes: number;
  readonly retransmitMult: number;
  /** If more relayed events than this are queued, events of bulk syncs are not relayed. */
  readonly maxRelayedOnSync: number;
  readonly bulkSyncInterval: number;
  /** How long to wait for the answer to a bulk sync. */
  readonly bulkSyncTimeout: number;
  /** A node that joins a network has this long to ask for entries before others ask it. */
  readonly newcomerDelay: number;
  /** About this many nodes ask a new node for its networks, if it does not announce any. */
  readonly newPeerAskers: number;
  /** A node that was declared dead by mistake syncs with at most this many peers. */
  readonly syncedOnReturn: number;
  /** Bulk syncs are split into messages of about this many bytes. */
  readonly bulkSyncChunk: number;
  /** Lifetime of a tombstone. */
  readonly reapEntry: number;
  /** How long a network is remembered after it was left. */
  readonly reapNetwork: number;
  /** How long a node is remembered after it failed or left. */
  readonly reapNode: number;
  /** How often to remove expired tombstones and own networks. */
  readonly reapInterval: number;
  /** How often to remove expired nodes and their networks. */
  readonly reapPeersInterval: number;
  /** One failed node is tried again in each interval. */
  readonly reconnectInterval: number;
  /** How often to check that a bootstrap address is a member. After a failed join, the check comes sooner. */
  readonly rejoinInterval: number;
  readonly rejoinRetry: number;
  readonly rejoinDuration: number;
  /** How long to wait until the news that this node leaves has been sent. */
  readonly leaveBroadcastTimeout: number;
  readonly leaveTimeout: number;
  /** The limits from here on are not upstream's. */
  /** Memory for the entries of one network, in bytes. */
  readonly maxBytesPerNetwork: number;
  /** Bytes of one value. A value that fits no frame would stop all bulk syncs. */
  readonly maxValueSize: number;
  /** Known nodes, including those that failed or left. */
  readonly maxPeers: number;
  /** Known (node, network) pairs for networks that this node is not on. */
  readonly maxAttachments: number;
  readonly maxQueuedEvents: number;
  readonly maxNetworks: number;
}

const SECOND = 1_000;
const MINUTE = 60 * SECOND;
const MIB = 1024 * 1024;

export const networkDBConfig: NetworkDBConfig = {
  gossipInterval: 200,
  gossipDelay: 20,
  gossipNodes: 3,
  retransmitMult: 4,
  maxRelayedOnSync: 500,
  bulkSyncInterval: 30 * SECOND,
  bulkSyncTimeout: 30 * SECOND,
  newcomerDelay: SECOND,
  newPeerAskers: 4,
  syncedOnReturn: 16,
  bulkSyncChunk: 4 * 1024 * 1024,
  reapEntry: 30 * MINUTE,
  reapNetwork: 30 * MINUTE + 25 * SECOND,
  reapNode: 24 * 60 * MINUTE,
  reapInterval: 5 * SECOND,
  reapPeersInterval: MINUTE,
  reconnectInterval: SECOND,
  rejoinInterval: MINUTE,
  rejoinRetry: SECOND,
  rejoinDuration: 10 * SECOND,
  leaveBroadcastTimeout: 5 * SECOND,
  leaveTimeout: SECOND,
  maxBytesPerNetwork: 128 * MIB,
  maxValueSize: MIB,
  maxPeers: 32_768,
  maxAttachments: 131_072,
  maxQueuedEvents: 8_192,
  maxNetworks: 4_096,
};
