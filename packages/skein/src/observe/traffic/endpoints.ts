/** Names for the addresses and ports of this host's networks. */
import { join } from 'node:path';
import type { Vacancy } from '../../net/balancer/index.ts';
import { decodeRecord, endpointTable } from '../../net/discovery/index.ts';
import { linkAlias, networkNamespaceName, plainAddress } from '../../net/links/index.ts';
import { subnetsOf } from '../../net/overlay/index.ts';
import type { LocalNetwork, OverlayDriver } from '../../net/overlay/types.ts';
import { ingressSandboxId } from '../../net/sandbox/index.ts';
import { anyPeer } from './kernel/link-counters.ts';
import type { CountedNetwork } from './kernel/ports.ts';

/** One side of a conversation. */
export type Party = {
  /** Name of the service or container; '' if this host does not know the address. */
  readonly name: string;
  /** `web.1`, or the container's name. */
  readonly task: string;
  /** ID of the task, which tells it from its successor. */
  readonly id?: string;
  /** Host name; '' for the outside. */
  readonly node: string;
  /** If there is no name. For the outside and for a former owner, only in counts of failures and losses. */
  readonly address?: string;
};

export const outside: Party = { name: 'outside', task: 'outside', node: '' };
/** docker_gwbridge, whose peers are all outside. */
export const gatewayId = 'gateway';

export interface EndpointSources {
  readonly overlay: Pick<OverlayDriver, 'networks' | 'containers' | 'gatewayNetwork'>;
  readonly namespaceDirectory: string;
  readonly hostname: string;
  /** The cluster's records in gossip. */
  readonly records: (
    table: string,
    networkId: string,
  ) => Iterable<{ readonly value: Uint8Array; readonly owner: string }>;
  /** @returns the host name of a node that gossip knows by this name. */
  readonly nodeName: (owner: string) => string;
}

/** @returns name and task of a container. A task's container is called `<service>.<slot>.<task ID>`. */
export function partyOf(containerName: string, node: string): Party {
  const [, service, slot, id] = /^(.+)\.([^.]+)\.([0-9a-z]{25})$/.exec(containerName) ?? [];
  const name = service ?? containerName;
  return { name, task: slot === undefined ? name : `${name}.${slot}`, node, ...(id && { id }) };
}

/** The names at one moment. */
export class Endpoints {
  readonly #sources: EndpointSources;
  readonly #vacancies: readonly Vacancy[];
  readonly #networks: ReadonlyMap<string, LocalNetwork>;
  /** By container ID. What the entrance to the routing mesh sends comes from the outside. */
  readonly #containers = new Map<string, Party>([[ingressSandboxId, outside]]);
  /** Alias → owner of this host's port. */
  readonly #ports = new Map<string, Party>();
  /** Network ID → address → party. Filled for networks with traffic. */
  readonly #addresses = new Map<string, ReadonlyMap<string, Party>>();
  /** Gossip's name → host name. */
  readonly #nodes = new Map<string, string>();

  constructor(sources: EndpointSources, vacancies: readonly Vacancy[] = []) {
    this.#vacancies = vacancies;
    this.#sources = sources;
    const networks = sources.overlay.networks();
    this.#networks = new Map(networks.map((each) => [each.network.id, each]));
    for (const { containerId, containerName } of sources.overlay.containers())
      if (containerId !== ingressSandboxId) this.#containers.set(containerId, partyOf(containerName, sources.hostname));
    for (const { network, endpoints } of networks)
      for (const { containerId } of endpoints) {
        const owner = this.#containers.get(containerId);
        if (owner !== undefined) this.#ports.set(linkAlias(network.id, containerId), owner);
      }
    for (const { containerId } of this.#gateways()) {
      const owner = this.#containers.get(containerId);
      if (owner !== undefined) this.#ports.set(linkAlias(gatewayId, containerId), owner);
    }
  }

  /** @returns the networks with their ports, for counting. */
  counted(): CountedNetwork[] {
    const overlays = [...this.#networks.values()].map(
      ({ network, endpoints }): CountedNetwork => ({
        id: network.id,
        namespace: join(this.#sources.namespaceDirectory, networkNamespaceName(network.id)),
        subnets: subnetsOf(network),
        bothWays: false,
        ports: endpoints.map(({ containerId }) => linkAlias(network.id, containerId)),
      }),
    );
    const ports = this.#gateways().map(({ containerId }) => linkAlias(gatewayId, containerId));
    return [...overlays, { id: gatewayId, namespace: undefined, subnets: [], bothWays: true, ports }];
  }

  networkName(networkId: string): string {
    return this.#networks.get(networkId)?.network.name ?? (networkId === gatewayId ? 'docker_gwbridge' : networkId);
  }

  /** @returns a container of this host. */
  container(containerId: string): Party | undefined {
    return this.#containers.get(containerId);
  }

  owner(port: string): Party | undefined {
    return this.#ports.get(port);
  }

  /** @param address '' for the outside, or `anyPeer`. */
  at(networkId: string, address: string): Party {
    if (address === '' || networkId === gatewayId) return outside;
    if (address === anyPeer) return { name: 'any', task: 'any', node: '' };
    const addresses = this.#addresses.get(networkId) ?? this.#read(networkId);
    this.#addresses.set(networkId, addresses);
    const known = addresses.get(address);
    if (known !== undefined) return known;
    // Addresses without a name on the ingress network are the entrances of other nodes.
    if (this.#networks.get(networkId)?.network.ingress) return outside;
    return { name: '', task: '', node: '', address };
  }

  /** @returns the tasks on this host's networks whose nodes say where they listen. */
  listeningTasks(): (NamedAddress & { readonly networkId: string })[] {
    return [...this.#networks.keys()].flatMap((networkId) =>
      [...this.#sources.records(endpointTable, networkId)].flatMap(({ value }) => {
        const record = decoded(value);
        return record && (record.warmsUp || record.openPorts.length > 0) ? { ...record, networkId } : [];
      }),
    );
  }

  /** The containers on docker_gwbridge. What the mesh forwards is counted on the ingress network. */
  #gateways() {
    const all = this.#sources.overlay.gatewayNetwork()?.endpoints ?? [];
    return all.filter(({ containerId }) => containerId !== ingressSandboxId);
  }

  #nodeName(owner: string): string {
    const name = this.#nodes.get(owner) ?? this.#sources.nodeName(owner);
    this.#nodes.set(owner, name);
    return name;
  }

  #read(networkId: string): ReadonlyMap<string, Party> {
    const found = new Map<string, Party>();
    // A virtual IP without tasks has no record in gossip.
    for (const { networkId: id, key, service } of this.#vacancies)
      if (id === networkId) found.set(key, { name: service, task: service, node: '' });
    for (const { value, owner } of this.#sources.records(endpointTable, networkId)) {
      const record = decoded(value);
      if (record === undefined) continue;
      const { name, service, address, virtualIp } = record;
      found.set(address, { ...partyOf(name, this.#nodeName(owner)), ...(service && { name: service }) });
      // Sockets whose connections nftables balances have the virtual IP as their destination.
      if (virtualIp !== '') found.set(virtualIp, { name: service, task: service, node: '' });
    }
    // Tasks of this host have no record until they are healthy.
    const { endpoints = [] } = this.#networks.get(networkId) ?? {};
    for (const { containerId, containerName, endpoint } of endpoints)
      found.set(
        plainAddress(endpoint.address),
        containerId === ingressSandboxId ? outside : partyOf(containerName, this.#sources.hostname),
      );
    return found;
  }
}

interface NamedAddress {
  readonly name: string;
  readonly service: string;
  readonly address: string;
  readonly virtualIp: string;
  readonly warmsUp: boolean;
  readonly openPorts: readonly number[];
}

/** Gossip keeps the bytes of a record until it changes. */
const cache = new WeakMap<Uint8Array, NamedAddress>();

function decoded(value: Uint8Array): NamedAddress | undefined {
  const known = cache.get(value);
  if (known !== undefined) return known;
  const record = decodeRecord(value);
  if (record === undefined || record.name === '') return undefined;
  const { name, serviceName: service, endpointIp: address, virtualIp, warmsUp, openPorts } = record;
  const result = { name, service, address, warmsUp, openPorts, virtualIp: virtualIp === '<nil>' ? '' : virtualIp };
  cache.set(value, result);
  return result;
}
