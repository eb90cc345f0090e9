/** A node's side of shared pulls: gets a registry's image from the node that the leader names, or else from the registry. */
import * as z from 'zod';
import { type Clock, errorText, type Logger, SerialQueue, systemClock } from '../../base/index.ts';
import type { BlobSource, Images, PullPeers, PullProgress } from '../../runtime/container/index.ts';
import type { NodeChannels } from '../../swarm/rpc/index.ts';
import { askLeader, type LeaderOptions } from './ask-leader.ts';
import { loginOf } from './entitlements.ts';
import { NodeSource } from './node-source.ts';
import { maximumSources, sourceQuestion } from './protocol.ts';

export interface ClusterPullsOptions {
  readonly queries: LeaderOptions['queries'] & Pick<NodeChannels, 'open'>;
  /** A task may pull before the swarm node has opened. */
  readonly swarm: () => LeaderOptions['swarm'] | undefined;
  readonly images: Pick<Images, 'pull'>;
  readonly logger: Logger;
  readonly clock?: Clock;
}

export class ClusterPulls implements Pick<Images, 'pull'> {
  readonly #options: ClusterPullsOptions;

  constructor(options: ClusterPullsOptions) {
    this.#options = options;
  }

  /** @param image has a tag or a digest. */
  async *pull(image: string, options: Parameters<Images['pull']>[1]): AsyncGenerator<PullProgress> {
    using peers = new Peers(this.#options, loginOf(image, options.auth), options.signal);
    yield* this.#options.images.pull(image, { ...options, peers });
  }
}

/** The sources of one pull. */
class Peers implements PullPeers, Disposable {
  readonly login: string;
  readonly #options: ClusterPullsOptions;
  readonly #ending = new AbortController();
  readonly #signal: AbortSignal;
  readonly #turns = new SerialQueue('the source of a pull');
  readonly #failed: string[] = [];
  #source: NodeSource | undefined;
  #usesRegistry = false;

  constructor(options: ClusterPullsOptions, login: string, signal: AbortSignal | undefined) {
    this.#options = options;
    this.login = login;
    this.#signal = AbortSignal.any([this.#ending.signal, ...(signal ? [signal] : [])]);
  }

  attempt<T>(name: string, use: (source: BlobSource) => Promise<T>): Promise<T | undefined> {
    return this.#turns.run(async () => {
      while (!this.#usesRegistry) {
        this.#source ??= await this.#next(name);
        const source = this.#source;
        if (source === undefined) break;
        try {
          return await use(source);
        } catch (error) {
          this.#signal.throwIfAborted();
          const fields = { image: name, node: source.nodeId, error: errorText(source.failure ?? error) };
          this.#options.logger.info(fields, 'could not get an image from another node');
          source[Symbol.dispose]();
          this.#source = undefined;
          this.#failed.push(source.nodeId);
          // Only one source may use up the patience.
          if (source.isSlow || this.#failed.length >= maximumSources) break;
        }
      }
      this.#usesRegistry = true;
      return undefined;
    });
  }

  [Symbol.dispose](): void {
    this.#ending.abort();
  }

  async #next(name: string): Promise<NodeSource | undefined> {
    const { queries, logger, clock = systemClock } = this.#options;
    const swarm = this.#options.swarm();
    if (swarm === undefined) return undefined;
    const image = { name, login: this.login };
    try {
      const answer = await askLeader({ queries, swarm }, sourceQuestion, { image, failed: this.#failed }, this.#signal);
      const nodeId = z.string().nullable().parse(answer);
      if (nodeId === null) return undefined;
      logger.info({ image: name, node: nodeId }, 'getting an image from another node');
      return new NodeSource(queries, nodeId, image, clock, this.#signal);
    } catch (error) {
      this.#signal.throwIfAborted();
      logger.debug({ image: name, error: errorText(error) }, 'no node was named as the source of an image');
      return undefined;
    }
  }
}
