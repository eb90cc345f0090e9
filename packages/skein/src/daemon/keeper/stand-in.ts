/**
 * The daemon does its keeper's job in the gossip while its swarm node is locked, or fails to start. The keeper's own process
 * cannot go on, because only one process may change the overlay networks.
 */
import { Backoff, delay, errorText, hasCode, type Logger, paces, systemClock } from '../../base/index.ts';
import { keysFor } from '../../net/cluster/cluster-keys.ts';
import type { IdleState } from '../../net/discovery/index.ts';
import type { OverlayDriver } from '../../net/overlay/types.ts';
import type { ContainerRuntime } from '../../runtime/container/types.ts';
import type { StandIn } from '../../swarm/node/index.ts';
import { KeptGossip, syncTimeoutMs } from './kept-gossip.ts';
import type { StoredPlace } from './place.ts';

/** Pause between two looks at the containers and at the records of other hosts, in milliseconds. */
const checkIntervalMs = 250;

export interface GossipStandInOptions {
  readonly places: { read(): StoredPlace | undefined };
  readonly overlay: OverlayDriver;
  readonly runtime: Pick<ContainerRuntime, 'state'>;
  readonly namesFile: string;
  readonly logger: Logger;
}

export class GossipStandIn implements StandIn, AsyncDisposable {
  readonly #options: GossipStandInOptions;
  #current: { readonly state: IdleState; readonly ending: AbortController } | undefined;
  #ended = Promise.resolve();

  constructor(options: GossipStandInOptions) {
    this.#options = options;
  }

  begin(state: IdleState): void {
    if (this.#current?.state === state) return;
    const ending = new AbortController();
    this.#ended = this.end().then(() => this.#keepTrying(state, ending.signal));
    this.#current = { state, ending };
  }

  end(): Promise<void> {
    this.#current?.ending.abort();
    this.#current = undefined;
    return this.#ended;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.end();
  }

  async #keepTrying(state: IdleState, signal: AbortSignal): Promise<void> {
    // A host that has rebooted has no place, and no tasks.
    const place = this.#options.places.read();
    for (const backoff = new Backoff(paces.patient); place !== undefined && !signal.aborted;) {
      await this.#follow(place, state, signal).catch((error: unknown) => {
        if (signal.aborted) return;
        this.#options.logger.warn({ error: errorText(error) }, 'cannot keep the tasks in the gossip: trying again');
      });
      await delay(systemClock, backoff.next(), signal).catch(() => undefined);
    }
  }

  /** Runs until `signal` aborts. */
  async #follow(place: StoredPlace, swarmState: IdleState, signal: AbortSignal): Promise<never> {
    const { overlay, logger } = this.#options;
    const kept = new KeptGossip({ ...this.#options, place, swarmState });
    await using gossip = kept.gossip;
    await gossip.start();
    await overlay.setEncryptionKeys(keysFor('networking:ipsec', place.keys));
    const hosts = [...new Set([...place.managers, ...(place.resumption?.peers ?? [])])];
    if (hosts.length > 0) {
      const found = gossip
        .bootstrap(hosts)
        .catch((err: unknown) => signal.aborted || logger.warn({ err, hosts }, 'no host answers gossip yet; retrying'));
      await Promise.race([found, delay(systemClock, syncTimeoutMs, signal)]);
    }
    await kept.joinNetworks(signal);
    logger.info({ nodeName: gossip.nodeName }, 'the tasks stay in the gossip until the swarm node starts');
    for (; ; await delay(systemClock, checkIntervalMs, signal))
      kept.publishNames(new Set(overlay.containers().flatMap(({ containerId: id }) => (this.#serves(id) ? id : []))));
  }

  #serves(containerId: string): boolean {
    try {
      const { Running, Health } = this.#options.runtime.state(containerId);
      return Running && Health?.Status !== 'unhealthy';
    } catch (error) {
      // The entrance of the routing mesh has no container.
      if (hasCode(error, 'NotFound')) return false;
      throw error;
    }
  }
}
