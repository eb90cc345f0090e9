/**
 * Config-only networks: named settings, from which other networks are created. Each host of a swarm has its own under the
 * same name, for example with its own parent link and address range.
 */
import { type Logger, newHexId, SkeinError } from '../../../base/index.ts';
import { Collection } from '../../../base/state/index.ts';
import { configNetworkShape } from './records.ts';
import type { NetworkConfig } from './types.ts';

export interface ConfigNetwork extends NetworkConfig {
  readonly id: string;
  readonly name: string;
  /** RFC 3339. */
  readonly created: string;
}

export class ConfigNetworks {
  readonly #store: Collection<ConfigNetwork>;
  /** By ID. BOUNDED by what users create. */
  readonly #networks: Map<string, ConfigNetwork>;

  constructor(stateDirectory: string, logger: Logger) {
    this.#store = new Collection(stateDirectory, logger, configNetworkShape);
    this.#networks = this.#store.all();
  }

  list(): ConfigNetwork[] {
    return [...this.#networks.values()];
  }

  /** @throws SkeinError NotFound in Docker's words. */
  get(name: string): ConfigNetwork {
    const found = this.list().find((network) => network.name === name);
    if (found) return found;
    throw new SkeinError('NotFound', `configuration network "${name}" does not exist`);
  }

  create(name: string, config: NetworkConfig): ConfigNetwork {
    const network = { ...config, id: newHexId(), name, created: new Date().toISOString() };
    this.#store.put(network.id, network);
    this.#networks.set(network.id, network);
    return network;
  }

  remove(id: string): void {
    this.#store.delete(id);
    this.#networks.delete(id);
  }
}
