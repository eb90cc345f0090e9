/** Opens this host's end of the cluster's gossip, for the daemon or for its keeper. */
import {
  type Logger as GossipLogger,
  NetworkDB,
  type NetworkDBOptions,
  type SocketFactory,
  systemClock,
} from '@skein/gossip';
import { dialTcpIn, type NetworkNamespace, tcpServerIn, udpSocketIn } from '@skein/netlink';
import { errorText, type Logger, towardsTick } from '../../base/index.ts';
import type { SessionMessage } from '../../base/swarmkit/gen/dispatcher_pb.js';
import type { TunnelEnds } from '../overlay/types.ts';
import { type ClusterKey, keysFor } from './cluster-keys.ts';

/** TCP and UDP port of the gossip on every node (libnetwork networkdb). */
export const gossipPort = 7946;

/** The addresses of this host in the cluster. */
export interface ClusterAddresses {
  /** Gossip listens here. */
  readonly bind: string;
  /** Other nodes reach it here. */
  readonly advertise: string;
  /** VTEP address. */
  readonly dataPath: string;
}

/** This host's offers to other nodes beside gossip, on the same port. */
export type GossipAnnouncement = Pick<NetworkDBOptions, 'meta' | 'acceptTls'>;

/** Everything that another process needs to take this host's place in the gossip. */
export interface GossipPlace {
  readonly addresses: ClusterAddresses;
  readonly dataPathPort: number;
  readonly usesTunnel: boolean;
  /** Those of the networks. While the data path changes, they may send on another path than the gossip. */
  readonly ends: TunnelEnds;
  readonly keys: readonly ClusterKey[];
  /** Hosts of the other managers. */
  readonly managers: readonly string[];
  readonly meta: string;
  /** The daemon has announced its restart. */
  readonly isRestarting: boolean;
  /** For the next daemon. Releases up to 0.4.0 leave none. */
  readonly resumption?: Resumption | undefined;
}

/** With these settings and the keys, a restarted daemon resumes the gossip: it joins without a leader. */
export interface Resumption {
  /** The node, the managers and the data path, as the leader sent them last. */
  readonly message: SessionMessage;
  /** Hosts of some other nodes, because all managers may be down. */
  readonly peers: readonly string[];
}

/** Keeps this host's place in the gossip for the next process. Neither method throws. */
export interface PlaceStore {
  read(): GossipPlace | undefined;
  /** @param place undefined when the host leaves the swarm. */
  write(place: GossipPlace | undefined): void;
}

/** @returns all keys of the gossip, and the one that encrypts. */
export function gossipKeys(keys: readonly ClusterKey[]): { keys: Uint8Array[]; primary: Uint8Array } {
  const [previous, current, next] = keysFor('networking:gossip', keys);
  return { keys: [current.key, previous.key, next.key], primary: current.key };
}

/** @returns a gossip that is not started yet. @param options.underlay has the addresses, if WireGuard is used. */
export function createGossip(
  { addresses, usesTunnel, keys, meta }: GossipPlace,
  options: Pick<GossipAnnouncement, 'acceptTls'> & { nodeName: string; underlay: NetworkNamespace; logger: Logger },
): NetworkDB {
  const { nodeName, underlay, acceptTls, logger } = options;
  return new NetworkDB({
    nodeName,
    bindAddress: addresses.bind,
    advertiseAddress: addresses.advertise,
    ...(usesTunnel && { sockets: socketsIn(underlay) }),
    port: gossipPort,
    clock: { ...systemClock, shorten: towardsTick },
    ...gossipKeys(keys),
    logger: gossipLogger(logger),
    meta,
    ...(acceptTls && { acceptTls }),
  });
}

/** Opens the gossip's sockets in another namespace. */
const socketsIn = (namespace: NetworkNamespace): SocketFactory => ({
  bindUdp: ({ host: address, port }) => udpSocketIn(namespace, { address, port }),
  listenTcp: ({ host: address, port }) => tcpServerIn(namespace, { address, port }),
  connectTcp: ({ host: address, port }) => dialTcpIn(namespace, { address, port }),
});

/** Adapts the argument order to pino's, and turns errors into text. */
function gossipLogger(logger: Logger): GossipLogger {
  const log =
    (level: 'debug' | 'info' | 'warn') =>
    (message: string, detail: { readonly error?: unknown } = {}): void => {
      const { error, ...rest } = detail;
      logger[level](error === undefined ? rest : { ...rest, error: errorText(error) }, message);
    };
  return { debug: log('debug'), info: log('info'), warn: log('warn') };
}
