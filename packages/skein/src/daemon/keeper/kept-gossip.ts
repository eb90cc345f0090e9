/** The gossip of a host that has no agent. It lets tasks that start elsewhere reach this host's containers. */
import { lanConfig, type NetworkDB, type TableChange } from '@skein/gossip';
import { delay, type Logger, systemClock } from '../../base/index.ts';
import { createGossip } from '../../net/cluster/gossip.ts';
import { type IdleState, type KeptRecord, newKeeperName, publishKept } from '../../net/discovery/kept-records.ts';
import { decodeRecord, endpointTable } from '../../net/discovery/records.ts';
import { RememberedNames } from '../../net/discovery/remembered.ts';
import { plainAddress } from '../../net/links/index.ts';
import { decodePeer, peerTable } from '../../net/overlay/peers/peer-exchange.ts';
import type { OverlayDriver } from '../../net/overlay/types.ts';
import { monotonicMs, type StoredPlace } from './place.ts';

/** A silent host delays the first records by this much, in milliseconds. */
export const syncTimeoutMs = 2_000;

export interface KeptGossipOptions {
  readonly place: StoredPlace;
  readonly overlay: Pick<OverlayDriver, 'underlayOf' | 'joinCluster' | 'networks'>;
  /** As `RememberedNames` writes it. */
  readonly namesFile: string;
  /** Undefined if the daemon is away. */
  readonly swarmState?: IdleState;
  readonly logger: Logger;
}

/** The caller starts `gossip`, finds its peers, and closes it. */
export class KeptGossip {
  readonly gossip: NetworkDB;
  readonly #options: KeptGossipOptions;
  readonly #vtep: string;
  /** By network and address, because endpoint IDs change with each daemon. */
  readonly #records: ReadonlyMap<string, KeptRecord['record'] | undefined>;
  /** IDs of endpoints whose address another host has now. BOUNDED by this host's endpoints. */
  readonly #yielded = new Set<string>();
  readonly #yieldsAtMs: number;
  /** Undefined after news from other hosts. */
  #published: { readonly serving: ReadonlySet<string>; readonly yields: boolean } | undefined;

  constructor(options: KeptGossipOptions) {
    const { place, overlay, namesFile, swarmState, logger } = options;
    this.#options = options;
    this.#vtep = plainAddress(place.addresses.dataPath);
    const underlay = overlay.underlayOf({ vtep: this.#vtep, dataPathPort: place.dataPathPort });
    this.gossip = createGossip(place, { nodeName: newKeeperName(swarmState), underlay, logger });
    // The newest record comes last.
    this.#records = new Map(
      new RememberedNames(namesFile, logger).entries().map(({ networkId, value }) => {
        const record = decodeRecord(value);
        return [`${networkId} ${record?.endpointIp}`, record];
      }),
    );
    this.#yieldsAtMs = place.isRestarting ? place.writtenMs + lanConfig.restartSuspicion : 0;
  }

  /** Publishes this host's endpoints, and follows those of the others. */
  async joinNetworks(signal?: AbortSignal): Promise<void> {
    const [{ place, overlay }, { gossip }] = [this.#options, this];
    // Without the others' records, a replaced task would get traffic again for a moment.
    const synced = Promise.all(overlay.networks().map(({ network }) => gossip.joinNetwork(network.id)));
    await overlay.joinCluster({ ...place.ends, gossip, publishedVtep: this.#vtep, isResumed: true });
    gossip.watch(peerTable, undefined, (change) => this.#yieldTo(change));
    gossip.watch(undefined, undefined, ({ owner, table }) => {
      if (owner !== gossip.nodeName || table !== endpointTable) this.#published = undefined;
    });
    await Promise.race([synced, delay(systemClock, syncTimeoutMs, signal)]);
    // The others then also bridge the time from this gossip to the next one.
    if (monotonicMs() < this.#yieldsAtMs) void gossip.announceRestart();
  }

  /** Call it regularly. @param serving IDs of the containers whose names belong in the gossip. */
  publishNames(serving: ReadonlySet<string>): void {
    const yields = monotonicMs() >= this.#yieldsAtMs;
    if (this.#published?.yields === yields && this.#published.serving.symmetricDifference(serving).size === 0) return;
    this.#published = { serving, yields };
    for (const { network, endpoints } of this.#options.overlay.networks()) {
      const own = endpoints.flatMap(({ containerId, endpoint: { id, address } }): KeptRecord[] => {
        const record = this.#records.get(`${network.id} ${plainAddress(address)}`);
        return record && serving.has(containerId) && !this.#yielded.has(id) ? [{ endpointId: id, record }] : [];
      });
      publishKept(this.gossip, network.id, own, yields);
    }
  }

  /** After `node rm`, the managers give this host's addresses to others. Its old records must not compete with theirs. */
  #yieldTo({ type, networkId, value }: TableChange): void {
    const { gossip } = this;
    const peer = type === 'delete' ? undefined : decodePeer(value);
    if (peer === undefined || peer.vtep === this.#vtep) return;
    for (const { key, value: own, owner } of [...gossip.entries(peerTable, networkId)]) {
      if (owner !== gossip.nodeName || decodePeer(own)?.address !== peer.address) continue;
      this.#yielded.add(key);
      gossip.deleteEntry(peerTable, networkId, key);
    }
  }
}
