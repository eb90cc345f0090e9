/** Opens and closes the scoped ports of mode `host` as this node's addresses and labels change. */
import { isDeepStrictEqual } from 'node:util';
import { errorText, KeyedQueue, type Logger } from '../../base/index.ts';
import type { LoadBalancer } from '../balancer/types.ts';
import type { PublishedPorts } from './published-ports.ts';
import type { SandboxRecord } from './records.ts';

export interface ScopeFollowerOptions {
  readonly records: { get(containerId: string): SandboxRecord | undefined; save(record: SandboxRecord): void };
  readonly ports: PublishedPorts;
  readonly scopes: LoadBalancer['scopes'];
  readonly logger: Logger;
}

export class ScopeFollower implements Disposable {
  readonly #options: ScopeFollowerOptions;
  /** BOUNDED by the containers of this host. */
  readonly #following = new Set<string>();
  /** Changes the ports of one container at a time. */
  readonly #changes = new KeyedQueue();
  readonly #unwatch: () => void;

  constructor(options: ScopeFollowerOptions) {
    this.#options = options;
    this.#unwatch = options.scopes.onChange(() => this.#updateAll());
  }

  /** Opens the container's ports, and keeps them up to date. @returns why ports could not be opened, which is also logged. */
  follow(containerId: string): Promise<unknown[]> {
    this.#following.add(containerId);
    return this.#update(containerId);
  }

  /** Waits for a change that is under way, because it may still reserve ports. */
  async forget(containerId: string): Promise<void> {
    if (this.#following.delete(containerId)) await this.#changes.run(containerId, async () => undefined);
  }

  [Symbol.dispose](): void {
    this.#unwatch();
    this.#following.clear();
  }

  #updateAll(): void {
    for (const containerId of this.#following) {
      this.#update(containerId).catch((error: unknown) => {
        this.#options.logger.error({ containerId, error: errorText(error) }, "cannot update a task's published ports");
      });
    }
  }

  #update(containerId: string): Promise<unknown[]> {
    const { records, logger } = this.#options;
    return this.#changes.run(containerId, async () => {
      const before = records.get(containerId);
      if (before === undefined || !this.#following.has(containerId)) return [];
      const { ports, errors } = await this.#options.ports.followScopes(before);
      if (!isDeepStrictEqual(ports, before.ports)) records.save({ ...(records.get(containerId) ?? before), ports });
      this.#options.ports.apply();
      const container = before.spec.containerName;
      for (const error of errors) logger.error({ container, error: errorText(error) }, 'cannot publish port');
      return errors;
    });
  }
}
