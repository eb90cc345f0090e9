import { randomInteger, sleep, type Timer } from '../runtime/index.ts';
import { formatAddress, parseAddress } from '../wire/index.ts';
import type { BulkSyncer } from './bulk-sync.ts';
import type { ClusterLink } from './cluster-link.ts';
import type { Context } from './context.ts';

/** Of `rejoinInterval`. A restarted node has to be back well within the minute for which its former records count. */
const SHARE_AFTER_FAILURE = 1 / 12;

/**
 * Keeps the cluster connected: joins the bootstrap addresses when none is a member, and tries failed peers until they
 * return.
 */
export class Rejoiner {
  readonly #context: Context;
  readonly #link: ClusterLink;
  readonly #bulk: BulkSyncer;
  readonly #stop = new AbortController();
  /** The addresses of the last `bootstrap`. */
  #bootstrap: string[] = [];
  #rejoinTimer: Timer | undefined;
  #reconnectTimer: Timer | undefined;

  constructor(context: Context, link: ClusterLink, bulk: BulkSyncer) {
    this.#context = context;
    this.#link = link;
    this.#bulk = bulk;
  }

  /** Joins the cluster; retries for up to config.rejoinDuration. Resolves to whether an address has answered. */
  async bootstrap(addresses: readonly string[]): Promise<boolean> {
    const { address } = this.#link.memberlist.self;
    const own = formatAddress(address);
    const wanted = addresses.map((text) => formatAddress(parseAddress(text, address.port)));
    this.#bootstrap = [...new Set(wanted)].filter((text) => text !== own);
    this.#schedule();
    return this.#join();
  }

  async #join(): Promise<boolean> {
    const { clock, config, logger } = this.#context;
    const until = clock.now() + config.rejoinDuration;
    for (;;) {
      if (this.#bootstrap.length === 0 || this.#stop.signal.aborted) return false;
      try {
        // The count is not needed, so a dead address causes no delay.
        await this.#link.memberlist.join(this.#bootstrap, undefined, 0);
        if (!this.#stop.signal.aborted) this.#link.announceNode('join');
        return true;
      } catch (error) {
        if (this.#stop.signal.aborted) return false;
        if (clock.now() + config.rejoinRetry > until) {
          logger.warn('could not join any bootstrap address', { addresses: this.#bootstrap, error });
          this.#schedule(config.rejoinInterval * SHARE_AFTER_FAILURE);
          return false;
        }
      }
      await sleep(clock, config.rejoinRetry, this.#stop.signal);
    }
  }

  #schedule(delay = this.#context.config.rejoinInterval): void {
    const { clock } = this.#context;
    if (this.#stop.signal.aborted) return;
    if (this.#rejoinTimer) clock.clearTimeout(this.#rejoinTimer);
    this.#rejoinTimer = clock.setTimeout(() => {
      this.#schedule();
      if (this.#isCutOff()) void this.#join();
    }, delay);
  }

  #isCutOff(): boolean {
    const { peers } = this.#context;
    return this.#bootstrap.length > 0 && !this.#bootstrap.some((address) => peers.isAliveAt(address));
  }

  /** Call it when a peer has failed. */
  peerFailed(): void {
    const { clock, config, peers } = this.#context;
    if (this.#reconnectTimer || this.#stop.signal.aborted) return;
    this.#reconnectTimer = clock.setTimeout(() => {
      void this.#reconnect().then(() => {
        this.#reconnectTimer = undefined;
        if (peers.failed().length > 0) this.peerFailed();
      });
    }, config.reconnectInterval);
  }

  async #reconnect(): Promise<void> {
    const { random, peers, logger } = this.#context;
    const failed = peers.failed();
    const peer = failed[randomInteger(random, failed.length)];
    if (!peer) return;
    try {
      await this.#link.memberlist.join([formatAddress(peer.address)]);
      if (this.#stop.signal.aborted) return;
      this.#link.announceNode('join');
      void this.#bulk.request(peer, this.#bulk.common(peer));
    } catch (error) {
      logger.debug('a failed peer still does not answer', { peer: peer.name, error });
    }
  }

  close(): void {
    this.#stop.abort();
    for (const timer of [this.#rejoinTimer, this.#reconnectTimer]) if (timer) this.#context.clock.clearTimeout(timer);
  }
}
