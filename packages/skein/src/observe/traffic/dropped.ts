/** Packets that the kernel has dropped since the daemon started, by network and reason. */
import { statSync } from 'node:fs';
import type { OverlayDriver } from '../../net/overlay/types.ts';
import { ingressSandboxId } from '../../net/sandbox/index.ts';
import type { Drop } from './kernel/losses.ts';
import type { CountedNetwork } from './kernel/ports.ts';

export interface DroppedPackets {
  /** Name of the network. */
  readonly network: string;
  /** The kernel's name, such as `NETFILTER_DROP`. */
  readonly reason: string;
  readonly packets: number;
}

/** A kernel has about a hundred reasons, of which few occur. */
const maximumSeries = 1_000;

/** @returns the inode of a network namespace; 0 if it is gone. */
export const inodeOf = (path: string): number => Number(statSync(path, { throwIfNoEntry: false })?.ino ?? 0);

export class Dropped {
  /** BOUNDED by `maximumSeries`. */
  readonly #packets = new Map<string, DroppedPackets>();

  list(): readonly DroppedPackets[] {
    return [...this.#packets.values()];
  }

  /**
   * Adds drops in the namespaces of overlay networks and of their containers. Others are left out.
   * @param waiting IDs of the networks where connections have waited. A rule drops their SYNs, but nothing is lost.
   */
  add(
    drops: readonly Drop[],
    overlay: Pick<OverlayDriver, 'containers'>,
    networks: readonly CountedNetwork[],
    nameOf: (networkId: string) => string,
    waiting: ReadonlySet<string>,
  ): void {
    if (drops.length === 0) return;
    const names = new Map<number, string>();
    const rooms = new Set<number>();
    for (const { containerId, networkNamespace, endpoints } of overlay.containers()) {
      const own = endpoints.find(({ network }) => !network.ingress) ?? endpoints[0];
      if (own !== undefined) names.set(inodeOf(networkNamespace), own.network.name);
      if (containerId === ingressSandboxId && waiting.has(own?.network.id ?? '')) rooms.add(inodeOf(networkNamespace));
    }
    for (const { id, namespace } of networks) if (namespace !== undefined) names.set(inodeOf(namespace), nameOf(id));
    for (const { id, namespace } of networks)
      if (namespace !== undefined && waiting.has(id)) rooms.add(inodeOf(namespace));
    for (const { reason, namespace, packets } of drops) {
      const network = names.get(namespace);
      if (network === undefined || (reason === 'NETFILTER_DROP' && rooms.has(namespace))) continue;
      const key = `${network} ${reason}`;
      const before = this.#packets.get(key);
      if (before === undefined && this.#packets.size >= maximumSeries) continue;
      this.#packets.set(key, { network, reason, packets: packets + (before?.packets ?? 0) });
    }
  }
}
