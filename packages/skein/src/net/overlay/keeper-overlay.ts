/**
 * Follows the peer records for this host's overlay networks, in a process other than the daemon. It takes the networks over as
 * the next daemon would. It removes nothing, and leaves the host's bridges and their rules alone.
 */
import { cpSync, rmSync } from 'node:fs';
import type { NetworkDB, TableChange } from '@skein/gossip';
import { NetworkNamespace } from '@skein/netlink';
import { EventBus, errorText, everyTick, type Logger, longestTimeoutMs } from '../../base/index.ts';
import type { RuleSet } from '../../base/policy/index.ts';
import { plainAddress } from '../links/index.ts';
import { TableWatch } from '../nftables/index.ts';
import { placedEndpoints, renewContainer, withNetworks } from './container-plan.ts';
import type { FastPathMode } from './fast-path/index.ts';
import { LocalNetworks } from './local-networks.ts';
import { type OverlayHost, openOverlayHost, resyncIntervalMs } from './overlay-host.ts';
import { decodePeer, peerTable } from './peers/peer-exchange.ts';
import { OverlayState, type StoredContainer } from './state.ts';
import type { ClusterAttachment, EncryptionKey, TunnelEnd } from './types.ts';

export interface KeeperOverlayOptions {
  /** Both as for the daemon's driver. The first one is only read. */
  readonly stateDirectory: string;
  readonly namespaceDirectory: string;
  /** Gets a copy of the state. Only the holder of the data root's lock may write to the original. */
  readonly copyDirectory: string;
  readonly fastPath: FastPathMode;
  readonly logger: Logger;
}

/** An endpoint of a container of this host. */
export interface KeptEndpoint {
  readonly id: string;
  readonly containerId: string;
  readonly networkId: string;
  /** Plain address. */
  readonly address: string;
}

/** It works until its process ends. */
export class KeeperOverlay {
  readonly #host: OverlayHost;
  readonly #networks: LocalNetworks;
  readonly #containers: readonly StoredContainer[];
  /** IDs of endpoints whose address another host has now. BOUNDED by this host's endpoints. */
  readonly #yielded = new Set<string>();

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
  async join(attachment: ClusterAttachment): Promise<void> {
    const { gossip, publishedVtep: vtep = attachment.vtep } = attachment;
    await this.#networks.join(attachment);
    gossip.watch(peerTable, undefined, (change) => this.#yieldTo(change, gossip, vtep));
    everyTick(resyncIntervalMs, () => {
      this.#networks.resynchronize();
      this.#host.encryption.resynchronize();
    });
  }

  networkIds(): string[] {
    return this.#networks.ids();
  }

  /** @returns the endpoints that still have their address. */
  endpoints(): KeptEndpoint[] {
    return this.#networks.list().flatMap(({ network, endpoints }) =>
      endpoints
        .filter(({ endpoint }) => !this.#yielded.has(endpoint.id))
        .map(({ containerId, endpoint: { id, address } }) => {
          return { id, containerId, networkId: network.id, address: plainAddress(address) };
        }),
    );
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

  /** After `node rm`, the managers give this host's addresses to others. Its old records must not compete with theirs. */
  #yieldTo({ type, networkId, value }: TableChange, gossip: NetworkDB, ownVtep: string): void {
    const peer = type === 'delete' ? undefined : decodePeer(value);
    if (peer === undefined || peer.vtep === ownVtep) return;
    for (const { key, value: own, owner } of [...gossip.entries(peerTable, networkId)]) {
      if (owner !== gossip.nodeName || decodePeer(own)?.address !== peer.address) continue;
      this.#yielded.add(key);
      gossip.deleteEntry(peerTable, networkId, key);
    }
  }
}
