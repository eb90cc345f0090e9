/** The state of containers' networks on disk. It is written before anything is created, so that a killed daemon leaves nothing unknown. */
import * as z from 'zod';
import type { Logger } from '../../base/index.ts';
import { Collection } from '../../base/state/index.ts';
import type { ContainerNetworkSpec, NetworkPlace, NodeEndpoint, PublishedPort } from './types.ts';

export interface SandboxRecord {
  spec: ContainerNetworkSpec;
  /** Network ID (or `gateway`) → interface number. It does not change while the container runs. */
  positions: Readonly<Record<string, number>>;
  /** The endpoints on node networks, by network ID. */
  bridgeEndpoints: Readonly<Record<string, NodeEndpoint>>;
  /** Open ports. */
  ports: readonly PublishedPort[];
}

/** The file has the scoped ports in a member of their own. */
interface StoredRecord extends SandboxRecord {
  readonly scopedPorts?: readonly PublishedPort[];
}

export const isScoped = ({ scopedIndex }: PublishedPort): boolean => scopedIndex !== undefined;

function stored(record: SandboxRecord): StoredRecord {
  const scopedPorts = record.ports.filter(isScoped);
  return scopedPorts.length === 0
    ? record
    : { ...record, ports: record.ports.filter((port) => !isScoped(port)), scopedPorts };
}

const loaded = ({ scopedPorts = [], ...record }: StoredRecord): SandboxRecord => ({
  ...record,
  ports: [...record.ports, ...scopedPorts],
});

/** A container on a network of this host. */
export interface ConnectedContainer {
  readonly containerId: string;
  readonly name: string;
  readonly endpoint: NodeEndpoint;
}

/** Key of docker_gwbridge in `positions`. */
export const gatewayKey = 'gateway';

/** Members that every record has. */
const recordShape = z.looseObject({
  spec: z.looseObject({ containerId: z.string(), networks: z.array(z.looseObject({ kind: z.string() })) }),
  positions: z.record(z.string(), z.number()),
  bridgeEndpoints: z.record(z.string(), z.looseObject({ id: z.string(), address: z.string() })),
  ports: z.array(z.looseObject({ hostPort: z.number() })),
  scopedPorts: z.array(z.looseObject({ hostPort: z.number() })).optional(),
});

export const sandboxRecords = (directory: string) => ({ directory, shape: recordShape });

export class SandboxRecords {
  readonly #store: Collection<StoredRecord>;
  /** By container ID. BOUNDED by the containers of this host. */
  readonly #records: Map<string, SandboxRecord>;

  constructor(directory: string, logger: Logger) {
    this.#store = new Collection(directory, logger, recordShape);
    this.#records = new Map([...this.#store.all()].map(([id, record]) => [id, loaded(record)]));
  }

  all(): SandboxRecord[] {
    return [...this.#records.values()];
  }

  get(containerId: string): SandboxRecord | undefined {
    return this.#records.get(containerId);
  }

  /** @returns the containers on a network of this host. */
  onNodeNetwork(networkId: string): ConnectedContainer[] {
    return this.all().flatMap(({ spec: { containerId, containerName: name }, bridgeEndpoints }) => {
      const endpoint = bridgeEndpoints[networkId];
      return endpoint ? [{ containerId, name, endpoint }] : [];
    });
  }

  save(record: SandboxRecord): void {
    const { containerId } = record.spec;
    this.#records.set(containerId, record);
    this.#store.put(containerId, stored(record));
  }

  delete(containerId: string): void {
    this.#records.delete(containerId);
    this.#store.delete(containerId);
  }
}

export const networkIdOf = (place: NetworkPlace): string =>
  place.kind === 'bridge' ? place.networkId : place.network.id;
