import { type Clock, delay, type Logger } from '../../../base/index.ts';
import { hostAuditMs, hostPollMs } from '../model/sessions.ts';
import type { RegisteredNode } from './sessions.ts';
import type { HostWitness } from './witness.ts';

/** A node whose host is watched. The object stays the same until the node has a new session. */
export type WatchedNode = Pick<RegisteredNode, 'nodeId' | 'address' | 'ping' | 'ended'>;

export interface HostWatchOptions {
  readonly witness: HostWitness;
  /** The nodes with a session, and those that a new leader expects, except the manager's own. */
  readonly nodes: () => readonly WatchedNode[];
  /** It changes with the data path. */
  readonly gossipAddress: (node: WatchedNode) => string;
  /** Time without an answer after which a host is gone. */
  readonly silenceMs: () => number;
  /** Called when a node's host is gone. */
  readonly gone: (nodeId: string) => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Detects hosts that are gone, as opposed to daemons that do not answer. A daemon may restart while its containers run,
 * so its heartbeats have a grace period. A host whose kernel does not answer runs nothing. A host is gone if the gossip
 * considers it dead and it does not answer this manager for a while.
 */
export class HostWatch {
  readonly #options: HostWatchOptions;
  readonly #stop = new AbortController();
  /** Start of each node's silence. BOUNDED by the nodes: only those of the last check are kept. */
  #silentSince = new Map<WatchedNode, number>();

  constructor(options: HostWatchOptions) {
    this.#options = options;
    void this.#run();
  }

  close(): void {
    this.#stop.abort();
  }

  async #run(): Promise<void> {
    const { logger } = this.#options;
    const { signal } = this.#stop;
    while (!signal.aborted) {
      await this.#pause();
      if (signal.aborted) return;
      try {
        await this.#look();
      } catch (error) {
        logger.error({ err: error }, 'failed to check lost hosts');
      }
    }
  }

  async #pause(): Promise<void> {
    const { clock, witness } = this.#options;
    const { signal } = this.#stop;
    if (witness.onLost === undefined || witness.lost().length > 0)
      return await delay(clock, hostPollMs, signal).catch(() => {});
    // The silence of a host that is lost again starts anew.
    this.#silentSince.clear();
    const news = new AbortController();
    const stopListening = witness.onLost(() => news.abort());
    await delay(clock, hostAuditMs, AbortSignal.any([signal, news.signal])).catch(() => {});
    stopListening();
  }

  async #look(): Promise<void> {
    const suspects = this.#suspects();
    const since = this.#silentSince;
    this.#silentSince = new Map();
    await Promise.all(suspects.map((node) => this.#ask(node, since.get(node))));
  }

  /**
   * A manager that loses more than half of the nodes at once is probably cut off itself. Then only heartbeats count.
   */
  #suspects(): readonly WatchedNode[] {
    const lost = new Set(this.#options.witness.lost());
    if (lost.size === 0) return [];
    const nodes = this.#options.nodes();
    const suspects = nodes.filter((node) => lost.has(this.#options.gossipAddress(node)));
    return suspects.length * 2 > nodes.length ? [] : suspects;
  }

  async #ask(node: WatchedNode, since: number | undefined): Promise<void> {
    const { clock, witness, gossipAddress, silenceMs, gone } = this.#options;
    const asked = clock.elapsed();
    const answers = await Promise.all([node.ping(), witness.answers(gossipAddress(node))]);
    if (answers.includes(true) || node.ended.aborted || this.#stop.signal.aborted) return;
    const silentSince = since ?? asked;
    if (clock.elapsed() - silentSince >= silenceMs()) gone(node.nodeId);
    else this.#silentSince.set(node, silentSince);
  }
}
