/**
 * State that the kernel does not hold: each container's endpoints with their IDs and addresses, and the networks as the manager
 * defines them. Each has a JSON file, which is written before the kernel objects and removed after them. So the next daemon
 * knows everything that a killed one leaves.
 */
import { join } from 'node:path';
import * as z from 'zod';
import type { Logger } from '../../base/index.ts';
import { Collection } from '../../base/state/index.ts';
import type { NetworkConfig, NodeSubnet } from '../local/index.ts';
import type { Ipv6Subnet, OverlayContainerSpec, OverlayNetwork, TunnelEnds } from './types.ts';

/** An endpoint as it was created. */
export interface StoredEndpoint {
  /** Endpoint ID, the key of a gossip record. It changes with each start of the daemon. */
  readonly id: string;
  /** CIDR. */
  readonly address: string;
  /** CIDR. */
  readonly ipv6Address?: string | undefined;
  readonly mac: string;
  /** Name of the veth's end on the bridge. It never changes. */
  readonly portName: string;
}

export interface StoredContainer {
  readonly spec: OverlayContainerSpec;
  /** In the order of `spec.endpoints`. */
  readonly endpoints: readonly StoredEndpoint[];
  readonly gateway: StoredEndpoint | undefined;
}

export interface StoredNetwork extends TunnelEnds {
  readonly network: OverlayNetwork;
  /** ISO 8601. */
  readonly created: string;
  readonly loadBalancer: StoredEndpoint | undefined;
}

export interface StoredGateway extends NodeSubnet {
  readonly id: string;
  /** The user has created the network, so it stays when the node leaves its swarm. */
  readonly prepared?: Pick<NetworkConfig, 'labels' | 'options'> | undefined;
  /** Undefined if the host has no IPv6. */
  readonly ipv6?: Ipv6Subnet | undefined;
  readonly created: string;
}

/** The key that encrypts, as this host saw it. */
export interface StoredKeyUse {
  /** Decimal, because JSON has no 64-bit numbers. */
  readonly lamportTime: string;
  /** Since when it encrypts; ISO 8601. */
  readonly since: string;
}

export const espShape = z.record(z.string(), z.enum(['off', 'accepts', 'sends', 'only'])).optional();

/** The fields that every version of these files has. */
const endpointShape = z.looseObject({ id: z.string(), address: z.string(), mac: z.string(), portName: z.string() });
const networkShape = z.looseObject({
  id: z.string(),
  name: z.string(),
  subnets: z.array(z.looseObject({ subnet: z.string(), gateway: z.string(), vni: z.number() })),
});
const shapes = {
  container: z.looseObject({
    spec: z.looseObject({
      containerId: z.string(),
      networkNamespace: z.string(),
      endpoints: z.array(z.looseObject({ network: networkShape, address: z.string() })),
    }),
    endpoints: z.array(endpointShape),
    gateway: endpointShape.optional(),
  }),
  network: z.looseObject({
    network: networkShape,
    created: z.string(),
    vtep: z.string(),
    dataPathPort: z.number(),
    spare: z
      .looseObject({ vtep: z.string(), dataPathPort: z.number(), vteps: z.record(z.string(), z.string()) })
      .optional(),
    esp: espShape,
    loadBalancer: endpointShape.optional(),
  }),
  keyUse: z.looseObject({ lamportTime: z.string(), since: z.string() }),
  gateway: z.looseObject({ id: z.string(), subnet: z.string(), gateway: z.string(), created: z.string() }),
} as const;

/** The records that running containers depend on. */
export const overlayRecords = (directory: string) => ({
  containers: { directory: join(directory, 'sandboxes'), shape: shapes.container },
  networks: { directory: join(directory, 'networks'), shape: shapes.network },
  gateway: { directory: join(directory, 'gateway'), shape: shapes.gateway },
});

/** Every reader gives an endpoint a new ID. */
const withoutId = (endpoint: StoredEndpoint | undefined) => endpoint && { ...endpoint, id: '' };

/** Readers take a network from its own record. */
const lastingOf = ({ spec, endpoints, gateway }: StoredContainer) => ({
  spec: { ...spec, endpoints: spec.endpoints.map((endpoint) => ({ ...endpoint, network: endpoint.network.id })) },
  endpoints: endpoints.map(withoutId),
  gateway: withoutId(gateway),
});

export class OverlayState {
  readonly containers: Collection<StoredContainer>;
  readonly networks: Collection<StoredNetwork>;
  readonly gateway: Collection<StoredGateway>;
  readonly keyUse: Collection<StoredKeyUse>;

  constructor(directory: string, logger: Logger) {
    const { containers, networks, gateway } = overlayRecords(directory);
    this.containers = new Collection(containers.directory, logger, containers.shape, { lasting: lastingOf });
    this.networks = new Collection(networks.directory, logger, networks.shape, {
      lasting: (each) => ({ ...each, loadBalancer: withoutId(each.loadBalancer) }),
    });
    this.gateway = new Collection(gateway.directory, logger, gateway.shape);
    this.keyUse = new Collection(join(directory, 'encryption'), logger, shapes.keyUse, { isReplaceable: true });
  }
}
