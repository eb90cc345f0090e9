/**
 * Follows the peer records for this host's overlay networks, in a process other than the daemon. It takes the networks over as
 * the next daemon would. It removes nothing, and leaves the host's bridges and their rules alone.
 */
import { cpSync, rmSync } from 'node:fs';
import { NetworkNamespace } from '@skein/netlink';
import { EventBus, errorText, everyTick, type Logger, longestTimeoutMs } from '../../base/index.ts';
import type { RuleSet } from '../../base/policy/index.ts';
import { TableWatch } from '../nftables/index.ts';
import { placedEndpoints, renewContainer, withNetworks } from './container-plan.ts';
import type { FastPathMode } from './fast-path/index.ts';
import { LocalNetworks } from './local-networks.ts';
import { type OverlayHost, openOverlayHost, resyncIntervalMs } from './overlay-host.ts';
import { OverlayState, type StoredContainer } from './state.ts';
import type { ClusterAttachment, EncryptionKey, LocalNetwork, TunnelEnd } from './types.ts';

export interface KeeperOverlayOptions {
  /** Both as for the daemon's driver. The first one is only read. */
  readonly stateDirectory: string;
  readonly namespaceDirectory: string;
  /** Gets a copy of the state. Only the holder of the data root's lock may write to the original. */
  readonly copyDirectory: string;
  readonly fastPath: FastPathMode;
  readonly logger: Logger;
}

/** It works until its process ends. */
export class KeeperOverlay {
  readonly #host: OverlayHost;
  readonly #networks: LocalNetworks;
  readonly #containers: readonly StoredContainer[];

  /** Changes nothing in the kernel yet. @throws DamagedState */
  constructor({ stateDirectory, copyDirectory, ...options }: KeeperOverlayOptions) {
    rmSync(copyDirectory, { recursive: true, force: true });
    cpSync(stateDirectory, copyDirectory, { recursive: true });
    const state = new OverlayState(copyDirectory, options.logger);
    const tables = new TableWatch(options.logger);
    // Its gossip may be cut off, for example by new keys. So a missing record never proves that a peer is gone.
    const graceMs = longestTimeoutMs;
    this.#host = openOverlayHost({ ...options, namespace: NetworkNamespace.current(), state, tables, graceMs });
    this.#networks = new LocalNetworks(this.#host, new EventBus(), graceMs);
    this.#containers = [...state.containers.all().values()].filter(({ endpoints }) => endpoints.length > 0);
  }

  /** @returns the namespace that has the VTEP's address. */
  underlayOf(end: TunnelEnd): NetworkNamespace {
    return this.#host.underlay.namespaceOf(end);
  }

  /** @returns the containers that are on overlay networks. */
  containerIds(): string[] {
    return this.#containers.map(({ spec }) => spec.containerId);
  }

  /** Call it before `adopt`. Without rules, guarded networks admit no new client. */
  setRules(rules: RuleSet): void {
    this.#host.enforcement.rules = rules;
  }

  async adopt(keys: readonly EncryptionKey[]): Promise<void> {
    const { enforcement, encryption, logger } = this.#host;
    await enforcement.whileAdopting(async () => {
      for (const stored of this.#containers) {
        await this.#adopt(stored).catch((error: unknown) => {
          const { containerId } = stored.spec;
          logger.error({ containerId, error: errorText(error) }, 'cannot take over the endpoints of a container');
        });
      }
    });
    this.#networks.enforce();
    encryption.setKeys(keys);
  }

  /** Publishes this host's endpoints, and follows those of the others. */
  async joinCluster(attachment: ClusterAttachment): Promise<string[]> {
    const failures = await this.#networks.join(attachment);
    everyTick(resyncIntervalMs, () => {
      this.#networks.resynchronize();
      this.#host.encryption.resynchronize();
    });
    return failures;
  }

  networks(): LocalNetwork[] {
    return this.#networks.list();
  }

  async #adopt(stored: StoredContainer): Promise<void> {
    const networks = this.#host.state.networks.all();
    const spec = withNetworks(stored.spec, (network) => networks.get(network.id)?.network ?? network);
    using container = NetworkNamespace.open(spec.networkNamespace);
    for (const endpoint of placedEndpoints(renewContainer({ ...stored, spec }))) {
      const network = networks.get(endpoint.network.id);
      if (network === undefined) throw new Error(`network ${endpoint.network.name} has no record`);
      await this.#networks.adopt(network);
      await this.#networks.attach(container, spec, endpoint, true);
    }
  }
}
