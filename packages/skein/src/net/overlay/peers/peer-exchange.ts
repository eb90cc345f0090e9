/** Publishes this host's endpoints in NetworkDB's `overlay_peer_table`, and reads those of other hosts. */
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { GOSSIP_PORT, type NetworkDB, NetworkDBError, parseAddress, type TableChange } from '@skein/gossip';
import { familyOf } from '@skein/netlink';
import { errorText, type Logger, unlessAborted } from '../../../base/index.ts';
import type { Member } from '../../../base/policy/index.ts';
import { PeerRecordSchema } from '../gen/overlay_pb.js';
import type { StoredEndpoint } from '../state.ts';
import { type Peer, peerOfRecord } from './peers.ts';

/** The table in gossip that maps endpoints to VTEPs (libnetwork drivers/overlay). */
export const peerTable = 'overlay_peer_table';
/** Containers of a lost host may still be running. NetworkDB also keeps failed nodes for 24 hours. */
const keepUnreachableMs = 24 * 60 * 60 * 1000;
/** Time for a restarted daemon to publish its records again under its new node name. */
const keepLeftMs = 60_000;
/** A host that does not answer delays a container's start by this much. */
const spreadTimeoutMs = 1000;

/** A change of an endpoint on another host. */
export type PeerChange =
  | { readonly type: 'present'; readonly endpointId: string; readonly peer: Peer }
  | { readonly type: 'gone'; readonly endpointId: string }
  /** Its host was lost. The record stays for `keepMs`. */
  | { readonly type: 'lost'; readonly endpointId: string; readonly keepMs: number };

/** The published fields of an endpoint, with addresses in CIDR notation. */
export type PublishedPeer = Pick<StoredEndpoint, 'id' | 'address' | 'ipv6Address' | 'mac'>;

/** The fields about this host that every published endpoint carries. */
export interface OwnHost {
  readonly vtep: string;
  readonly takesLargeSegments: boolean;
}

export class PeerExchange {
  readonly #gossip: NetworkDB;
  readonly #own: OwnHost;
  readonly #logger: Logger;
  readonly #onChange: (networkId: string, change: PeerChange) => void;
  /** Network ID → endpoint ID → its published record. BOUNDED by this host's endpoints. */
  readonly #published = new Map<string, Map<string, Uint8Array>>();
  /** Network ID → its first synchronization. BOUNDED by this host's networks. */
  readonly #joined = new Map<string, Promise<void>>();
  /** VTEPs of the other address family that were logged. BOUNDED by the cluster's hosts. */
  readonly #outOfReach = new Set<string>();
  readonly #unwatch: () => void;

  constructor(
    gossip: NetworkDB,
    own: OwnHost,
    logger: Logger,
    onChange: (networkId: string, change: PeerChange) => void,
  ) {
    this.#gossip = gossip;
    this.#own = own;
    this.#logger = logger;
    this.#onChange = onChange;
    this.#unwatch = gossip.watch(peerTable, undefined, (change) => this.#take(change));
  }

  /** Joins the network's gossip, without waiting for the first synchronization. */
  join(networkId: string): void {
    if (this.#published.has(networkId)) return;
    this.#published.set(networkId, new Map());
    const joined = this.#gossip.joinNetwork(networkId).catch((error) => {
      this.#logger.warn({ networkId, error: errorText(error) }, 'the first synchronization of a network failed');
    });
    this.#joined.set(networkId, joined);
  }

  leave(networkId: string): void {
    if (!this.#published.delete(networkId)) return;
    this.#joined.delete(networkId);
    this.#gossip.leaveNetwork(networkId);
  }

  /** Publishes an endpoint of this host. Idempotent. */
  publish(networkId: string, { id, address, ipv6Address = '', mac }: PublishedPeer, member?: Member): void {
    const records = this.#published.get(networkId);
    if (records === undefined) return;
    const record = create(PeerRecordSchema, {
      endpointIp: address,
      endpointMac: mac,
      tunnelEndpointIp: this.#own.vtep,
      endpointIpv6: ipv6Address,
      takesLargeSegments: this.#own.takesLargeSegments,
      ...(member && { memberName: member.name, memberStack: member.stack, isStandalone: member.standalone }),
    });
    const value = toBinary(PeerRecordSchema, record);
    const before = records.get(id);
    if (before === undefined || Buffer.compare(before, value) !== 0)
      this.#gossip.setEntry(peerTable, networkId, id, value);
    records.set(id, value);
  }

  /** Waits until the network's other hosts have the endpoint's record, and this host has theirs. Never rejects. */
  async spread(networkId: string, endpointId: string): Promise<void> {
    if (!this.#published.get(networkId)?.has(endpointId)) return;
    const exchanges = [this.#joined.get(networkId), this.#gossip.sendEntry(peerTable, networkId, endpointId)];
    try {
      await unlessAborted(Promise.all(exchanges), AbortSignal.timeout(spreadTimeoutMs));
    } catch (error) {
      this.#logger.info({ networkId, error: errorText(error) }, 'some hosts will learn of an endpoint only by gossip');
    }
  }

  withdraw(networkId: string, endpointId: string): void {
    if (!this.#published.get(networkId)?.delete(endpointId)) return;
    try {
      this.#gossip.deleteEntry(peerTable, networkId, endpointId);
    } catch (error) {
      // It is gone already.
      const isGone = error instanceof NetworkDBError && (error.code === 'not-found' || error.code === 'not-attached');
      if (!isGone) throw error;
    }
  }

  /** @returns the nodes on the network, with this one first. */
  nodes(networkId: string): { name: string; address: string }[] {
    const addresses = new Map(
      this.#gossip.peers().map(({ name, address }) => [name, parseAddress(address, GOSSIP_PORT).host]),
    );
    const others = this.#gossip.networkPeers(networkId).map((name) => ({ name, address: addresses.get(name) ?? '' }));
    return [{ name: this.#gossip.nodeName, address: this.#gossip.address.host }, ...others];
  }

  /** Stops reading. Published records stay. */
  close(): void {
    this.#unwatch();
  }

  #take({ type, networkId, key: endpointId, value, owner, reason }: TableChange): void {
    if (owner === this.#gossip.nodeName) return;
    if (type === 'delete') {
      if (reason === 'unreachable') this.#onChange(networkId, { type: 'lost', endpointId, keepMs: keepUnreachableMs });
      else if (reason === 'left') this.#onChange(networkId, { type: 'lost', endpointId, keepMs: keepLeftMs });
      else this.#onChange(networkId, { type: 'gone', endpointId });
      return;
    }
    const peer = decodePeer(value);
    if (peer === undefined) this.#logger.warn({ networkId, endpointId }, 'unreadable peer record');
    else if (this.#isOutOfReach(peer)) {
      this.#onChange(networkId, { type: 'gone', endpointId });
      return;
    }
    this.#onChange(
      networkId,
      peer === undefined ? { type: 'gone', endpointId } : { type: 'present', endpointId, peer },
    );
  }

  /** A tunnel connects only VTEPs of the same address family. */
  #isOutOfReach({ vtep }: Peer): boolean {
    const [own, other] = [familyOf(this.#own.vtep), familyOf(vtep)];
    if (own === other) return false;
    if (!this.#outOfReach.has(vtep)) {
      this.#outOfReach.add(vtep);
      this.#logger.error(
        { vtep, ownVtep: this.#own.vtep },
        `cannot reach containers behind ${vtep}: it is an ${other} address, and the data path address of this node is ${own}; ` +
          'all nodes of a swarm must join with a --data-path-addr of the same family',
      );
    }
    return true;
  }
}

/** @returns the endpoint that a record describes, or undefined if the record is invalid. Other nodes write it. */
export function decodePeer(value: Uint8Array): Peer | undefined {
  try {
    return peerOfRecord(fromBinary(PeerRecordSchema, value));
  } catch {
    // It is not a protobuf message.
    return undefined;
  }
}
