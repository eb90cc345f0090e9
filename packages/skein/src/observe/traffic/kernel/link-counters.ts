/** Counts for kernels that cannot run the programs: what each endpoint sends and gets, but not with whom. */
import type { NetworkNamespace } from '@skein/netlink';
import { type CountedNetwork, onPorts, type PairCount, type PortCounters, type Reading } from './ports.ts';
import { noCounts } from './records.ts';

/** Stands for all peers of an endpoint. */
export const anyPeer = '*';

type Volume = Readonly<Record<'bytes' | 'packets', number>>;

export class LinkCounters implements PortCounters {
  readonly knowsPeers = false;
  readonly #host: NetworkNamespace;
  /** By ID. BOUNDED by this host's networks. */
  readonly #networks = new Map<string, CountedNetwork>();
  /** `<alias> <whether received>` → its last value. BOUNDED by this host's endpoints. */
  #seen = new Map<string, Volume>();

  constructor(host: NetworkNamespace) {
    this.#host = host;
  }

  follow(wanted: CountedNetwork): void {
    this.#networks.set(wanted.id, wanted);
  }

  /** Needs nothing: `read` lists the links each time. */
  renew(): void {}

  retain(ids: ReadonlySet<string>): void {
    for (const id of this.#networks.keys()) if (!ids.has(id)) this.#networks.delete(id);
  }

  read(): Reading {
    const seen = new Map<string, Volume>();
    const pairs: PairCount[] = [];
    for (const { id, namespace, ports } of this.#networks.values()) {
      const wanted = new Set(ports);
      onPorts(this.#host, namespace, (_, { index, stats }, alias) => {
        if (!wanted.has(alias) || stats === undefined) return;
        // The host receives what the endpoint sends.
        const { rxBytes, rxPackets, txBytes, txPackets } = stats;
        const volumes = [
          { bytes: Number(rxBytes), packets: Number(rxPackets) },
          { bytes: Number(txBytes), packets: Number(txPackets) },
        ];
        for (const [place, volume] of volumes.entries()) {
          const received = place === 1;
          const before = this.#seen.get(`${alias} ${received}`) ?? volume;
          seen.set(`${alias} ${received}`, volume);
          const packets = volume.packets - before.packets;
          if (packets <= 0) continue;
          const key = {
            network: 0,
            port: index,
            peer: anyPeer,
            protocol: 'other',
            received,
            toServer: !received,
          } as const;
          const counts = { ...noCounts, bytes: volume.bytes - before.bytes, packets };
          pairs.push({ key, networkId: id, port: alias, total: noCounts, counts, ports: [] });
        }
      });
    }
    this.#seen = seen;
    return { pairs, rest: noCounts };
  }

  [Symbol.dispose](): void {
    this.#networks.clear();
  }
}
