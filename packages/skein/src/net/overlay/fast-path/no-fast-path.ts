/** With the fast path off, this detaches the programs of an earlier daemon. */
import { detachFromLink, type NetworkNamespace, RouteSocket } from '@skein/netlink';
import { errorText, type Logger } from '../../../base/index.ts';
import { gateName } from '../../links/index.ts';
import { programNames } from './programs.ts';
import type { FastPath, NetworkPlan } from './types.ts';
import { defaultLargestSegment, underlayLink } from './underlay-link.ts';

const direction = 'ingress';

export class NoFastPath implements FastPath {
  readonly status: string;
  readonly takesLargeSegments = false;
  readonly #host: NetworkNamespace;
  /** IDs of networks without attached programs. BOUNDED by the networks of this host's containers. */
  readonly #cleared = new Set<string>();
  readonly #logger: Logger;
  readonly #detach: typeof detachFromLink;
  #hasLogged = false;

  /** @param reason why the fast path is off. */
  constructor(host: NetworkNamespace, logger: Logger, reason: string, detach = detachFromLink) {
    this.status = `off (${reason})`;
    this.#host = host;
    this.#logger = logger;
    this.#detach = detach;
  }

  reconcile(overlay: NetworkNamespace, plan: NetworkPlan): void {
    if (this.#cleared.has(plan.networkId)) return;
    this.#try(() => {
      this.#clear(overlay, plan);
      this.#cleared.add(plan.networkId);
    });
  }

  largestSegment(): number {
    return defaultLargestSegment;
  }

  change(): boolean {
    return true;
  }

  wrongEntries(): readonly string[] {
    return [];
  }

  hosts(): readonly string[] {
    return [];
  }

  #clear(overlay: NetworkNamespace, { vtep }: NetworkPlan): void {
    using route = RouteSocket.open(overlay);
    const links = route.links.list().filter(({ kind }) => kind === 'veth');
    // Detach first. Otherwise the programs would send packets to a gate that is gone.
    for (const { index } of links) this.#detach({ namespace: overlay, index, direction }, programNames.send);
    this.#leave(vtep);
    for (const { name, index } of links) if (name === gateName) route.links.delete(index);
  }

  forget(networkId: string): void {
    this.#cleared.delete(networkId);
  }

  release(vtep: string): void {
    this.#try(() => this.#leave(vtep));
  }

  #leave(vtep: string): void {
    const index = underlayLink(this.#host, vtep);
    if (index !== undefined) this.#detach({ namespace: this.#host, index, direction }, programNames.receive);
  }

  /** Logs the first failure only. A daemon without the permission to query programs has not attached any. */
  #try(detach: () => void): void {
    try {
      detach();
    } catch (error) {
      if (this.#hasLogged) return;
      this.#hasLogged = true;
      this.#logger.warn(
        { error: errorText(error) },
        'cannot find out whether an earlier daemon left programs of the fast path',
      );
    }
  }

  [Symbol.dispose](): void {}
}
