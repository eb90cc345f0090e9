/** Connects standalone containers to networks and disconnects them, whether they run or not. */
import { invalid, SkeinError } from '../../base/index.ts';
import { type ContainerNetwork, defaultNetworkName } from '../../net/sandbox/index.ts';
import type { EndpointRequest } from '../../net/sandbox/types.ts';
import type { Announce } from './network-events.ts';
import type { Networking } from './networking.ts';
import type { NetworkMode, NetworkRecord, StandaloneRecord } from './record.ts';
import type { Register } from './register.ts';
import type { Starter } from './starter.ts';
import type { StandaloneCreate } from './types.ts';

interface ConnectionParts {
  readonly register: Register;
  readonly networking: Pick<Networking, 'release'>;
  readonly announce: Announce;
  readonly starter: Pick<Starter, 'updateNetwork'>;
  readonly network: Pick<ContainerNetwork, 'nodeNetworks' | 'canonicalNetwork' | 'isUp'>;
}

const anyEndpoint: EndpointRequest = { aliases: [], ipv4Address: '', mac: '' };

export class Connections {
  readonly #parts: ConnectionParts;

  constructor(parts: ConnectionParts) {
    this.#parts = parts;
  }

  connect(record: StandaloneRecord, target: string, request: EndpointRequest): Promise<void> {
    const { register, network: containers } = this.#parts;
    const network = containers.canonicalNetwork(target);
    return register.inOrder(record.containerId, async () => {
      refuseSharedNamespace(record);
      const present = record.networks.find((each) => isOn(each, network));
      if (present) {
        throw new SkeinError(
          'PermissionDenied',
          `endpoint with name ${record.name} already exists in network ${present.networkName || network}`,
        );
      }
      const added = this.placeOf(network, request);
      record.networks.push(added);
      register.save(record);
      if (!containers.isUp(record.containerId)) return;
      try {
        await this.#parts.starter.updateNetwork(record);
      } catch (error) {
        await this.#leave(record, [added]);
        throw error;
      }
      this.#parts.announce('connect', record, [added]);
    });
  }

  disconnect(record: StandaloneRecord, target: string): Promise<void> {
    const { register, network: containers } = this.#parts;
    const network = containers.canonicalNetwork(target);
    const id = record.containerId;
    return register.inOrder(id, async () => {
      const found = record.networks.find((each) => isOn(each, network));
      if (!found)
        throw new SkeinError(
          'Unknown',
          `container ${id} is not connected to network ${this.placeOf(network, anyEndpoint).networkName || network}`,
        );
      await this.#leave(record, [found]);
      this.#parts.announce('disconnect', record, [found]);
    });
  }

  /** Disconnects the container from the swarm's networks. One that is not running keeps them, as with dockerd. */
  leaveSwarm(record: StandaloneRecord): Promise<void> {
    return this.#parts.register.inOrder(record.containerId, async () => {
      const attached = record.networks.filter(({ attachment }) => attachment !== undefined);
      if (attached.length > 0) await this.#leave(record, attached);
    });
  }

  async #leave(record: StandaloneRecord, networks: readonly NetworkRecord[]): Promise<void> {
    const { register, networking, starter, network: containers } = this.#parts;
    record.networks = record.networks.filter((each) => !networks.includes(each));
    register.save(record);
    if (containers.isUp(record.containerId)) await starter.updateNetwork(record);
    for (const network of networks) networking.release(network);
  }

  /** @returns the record of a network that the container will be on. It has no address there yet. */
  placeOf(wanted: string, request: EndpointRequest): NetworkRecord {
    const { network } = this.#parts;
    const target = network.canonicalNetwork(wanted);
    const bridge = network
      .nodeNetworks()
      .find(({ id, name, isOfSwarm }) => !isOfSwarm && (id === target || name === target));
    return { target, networkId: bridge?.id ?? '', networkName: bridge?.name ?? '', request };
  }
}

function isOn(network: NetworkRecord, target: string): boolean {
  return [network.target, network.networkId, network.networkName].includes(target);
}

function refuseSharedNamespace({ mode }: StandaloneRecord): void {
  if (mode.kind === 'none') {
    throw invalid('container cannot be connected to multiple networks with one of the networks in private (none) mode');
  }
  if (mode.kind === 'own') return;
  throw invalid(
    'container sharing network namespace with another container or host cannot be connected to any other network',
  );
}

/** @returns the networks of a new container. The first one is that of `--network`. */
export function networksOf(mode: NetworkMode, request: StandaloneCreate): Map<string, EndpointRequest> {
  if (mode.kind !== 'own') return new Map();
  const named = request.hostConfig.NetworkMode ?? 'default';
  const first = named === 'default' || named === '' ? defaultNetworkName : named;
  const others = [...request.networks].filter(([target]) => target !== 'default' && target !== first);
  const wanted = request.networks.get(first) ?? request.networks.get('default') ?? anyEndpoint;
  return new Map([[first, wanted], ...others]);
}
