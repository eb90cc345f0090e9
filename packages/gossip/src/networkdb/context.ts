import {
  type Clock,
  Counters,
  type Logger,
  type Random,
  silentLogger,
  systemClock,
  systemRandom,
} from '../runtime/index.ts';
import { type GossipCodec, protobufCodec } from './codec.ts';
import { type NetworkDBConfig, networkDBConfig } from './config.ts';
import { LamportClock } from './lamport.ts';
import type { NetworkDBOptions } from './options.ts';
import type { OwnNetwork } from './own-network.ts';
import { PeerTable } from './peers.ts';
import { TableStore } from './tables.ts';
import { Watchers } from './watch.ts';

/** `reapAt` of an entry that is not deleted. */
export const NEVER = Number.POSITIVE_INFINITY;
const NODE_NAME_BYTES = 6;

/** The state that the parts of a NetworkDB share, and the environment they run in. */
export interface Context {
  /** This node's name. */
  readonly self: string;
  readonly config: NetworkDBConfig;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly codec: GossipCodec;
  /** Refused input, by cause. */
  readonly drops: Counters;
  /** Table events received, by network. */
  readonly received: Counters;
  /** Orders node events, network events and push/pulls. */
  readonly networkClock: LamportClock;
  /** Orders table events and bulk syncs. */
  readonly tableClock: LamportClock;
  /** Networks that this node is on, or left recently. BOUNDED by config.maxNetworks. */
  readonly networks: Map<string, OwnNetwork>;
  readonly peers: PeerTable;
  readonly store: TableStore;
  readonly watchers: Watchers;
  /** BOUNDED by the callers of `NetworkDB.onSender`. */
  readonly senderListeners: Set<(name: string, host: string) => void>;
  /** Networks that this node is on. */
  attached(): Iterable<OwnNetwork>;
}

export function newContext(options: NetworkDBOptions): Context {
  const { clock = systemClock, random = systemRandom, logger = silentLogger, codec = protobufCodec } = options;
  const self = options.nodeName ?? Buffer.from(random.bytes(NODE_NAME_BYTES)).toString('hex');
  const config = { ...networkDBConfig, ...options.config };
  const drops = new Counters();
  const networks = new Map<string, OwnNetwork>();
  const peers = new PeerTable({ self, config, clock, drops, isOwnNetwork: (networkId) => networks.has(networkId) });
  const watchers = new Watchers(logger);
  const store = new TableStore({
    self,
    config,
    isReachable: (owner) => peers.isReachable(owner),
    emit: (change) => watchers.emit(change),
  });
  return {
    self,
    config,
    clock,
    random,
    logger,
    codec,
    drops,
    received: new Counters(),
    networkClock: new LamportClock(clock),
    tableClock: new LamportClock(clock),
    networks,
    peers,
    store,
    watchers,
    senderListeners: new Set(),
    *attached() {
      for (const network of networks.values()) if (!network.leaving) yield network;
    },
  };
}
