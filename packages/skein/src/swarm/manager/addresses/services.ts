import { clone, create, equals } from '@bufbuild/protobuf';
import { RpcError } from '../../../base/index.ts';
import { listItems, skeinLabels } from '../../../base/labels/index.ts';
import { reservationFor } from '../../../base/network/reserved-names.ts';
import {
  type Endpoint,
  type Endpoint_VirtualIP,
  Endpoint_VirtualIPSchema,
  EndpointSchema,
  type Network,
  type Service,
  ServiceSchema,
} from '../../../base/swarmkit/gen/objects_pb.js';
import {
  EndpointSpec_ResolutionMode,
  EndpointSpecSchema,
  type ServiceSpec,
} from '../../../base/swarmkit/gen/specs_pb.js';
import type { NetworkAttachmentConfig } from '../../../base/swarmkit/gen/types_pb.js';
import { separatePorts } from '../../spec/index.ts';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import type { AddressBook } from './addresses.ts';
import { findIngress, isAddressOf, isOverlay, networkName, proxyNetworksOf } from './networks.ts';
import { allocatePorts, publishesThroughIngress } from './ports.ts';

/**
 * Label that requests specific virtual IPs, separated by commas: one per network and family. It is read when the
 * virtual IPs are allocated.
 */
export const virtualIpLabel = skeinLabels.virtualIp.key;

/** @returns the virtual IPs that a service's label requests. */
export function wantedVirtualIps(spec: ServiceSpec | undefined): string[] {
  return listItems(spec?.annotations?.labels[virtualIpLabel]);
}

/** @returns the networks of a service's tasks: from the task spec, or from the service spec of old clients. */
export function attachmentConfigs(spec: ServiceSpec | undefined): readonly NetworkAttachmentConfig[] {
  const ofTask = spec?.task?.networks ?? [];
  return ofTask.length > 0 ? ofTask : (spec?.networks ?? []);
}

/**
 * @returns the overlay networks of a service. The ingress network comes first if the service publishes ports through
 * it.
 */
function overlaysOf(tx: ReadTransaction, service: Service): Network[] {
  const networks: Network[] = [];
  if (publishesThroughIngress(service)) {
    const ingress = findIngress(tx);
    if (!ingress)
      throw new RpcError('FailedPrecondition', 'service needs ingress network, but no ingress network is present');
    networks.push(ingress);
  }
  for (const { target } of attachmentConfigs(service.spec)) {
    const network = tx.get('network', target);
    if (!network) throw new RpcError('NotFound', `network ${target} not found`);
    if (isOverlay(network) && !networks.some(({ id }) => id === network.id)) networks.push(network);
  }
  return [...networks, ...proxyNetworksOf(tx, service.spec?.task)];
}

/**
 * Allocates a service's endpoint: published ports, and one virtual IP per overlay network and family, IPv4 first. It
 * keeps what it has. @throws RpcError if a network is missing or full, or no port is left.
 */
export function allocateService(tx: WriteTransaction, service: Service, book: AddressBook): void {
  const endpoint = create(EndpointSchema, {
    spec: clone(EndpointSpecSchema, service.spec?.endpoint ?? create(EndpointSpecSchema)),
    ...separatePorts(allocatePorts(tx, service)),
    virtualIps: virtualIps(tx, service, book),
  });
  if (service.endpoint && equals(EndpointSchema, endpoint, service.endpoint)) return;
  for (const { networkId } of service.endpoint?.virtualIps ?? []) book.freeze(networkId);
  const changed = clone(ServiceSchema, service);
  changed.endpoint = endpoint;
  tx.update('service', changed);
}

function virtualIps(tx: ReadTransaction, service: Service, book: AddressBook): Endpoint_VirtualIP[] {
  if (service.spec?.endpoint?.mode === EndpointSpec_ResolutionMode.DNSRR) return [];
  const had = service.endpoint?.virtualIps ?? [];
  const take = (network: Network): Endpoint_VirtualIP[] => {
    const kept = had.filter(({ networkId }) => networkId === network.id);
    if (kept.length > 0) return kept;
    const wanted = chosenOn(network, service.spec);
    const addresses = book.take(network, 'virtual IP', { wanted });
    if (!addresses && wanted.length > 0)
      throw new RpcError(
        'FailedPrecondition',
        `virtual IP ${wanted.join(', ')} of network ${networkName(network)} is in use`,
      );
    if (!addresses) throw new RpcError('ResourceExhausted', book.describeFull(network));
    return addresses.map((addr) => create(Endpoint_VirtualIPSchema, { networkId: network.id, addr }));
  };
  const networks = overlaysOf(tx, service);
  if (networks.every(({ id }) => had.some(({ networkId }) => networkId === id))) return networks.flatMap(take);
  return book.allOrNothing(() => networks.flatMap(take));
}

/** @returns the virtual IPs that the service's label requests on a network, or else those that the network reserves for it. */
function chosenOn(network: Network, spec: ServiceSpec | undefined): string[] {
  const requested = wantedVirtualIps(spec).filter((address) => isAddressOf(network, address));
  if (requested.length > 0) return requested;
  const name = reservationFor(spec?.annotations?.name ?? '');
  return (network.ipam?.configs ?? []).flatMap(({ reserved }) => reserved[name] ?? []);
}

/** @returns whether a service's endpoint matches its spec. Its tasks can only be allocated then. */
export function isServiceAllocated(service: Service): service is Service & { endpoint: Endpoint } {
  const wanted = service.spec?.endpoint ?? create(EndpointSpecSchema);
  return service.endpoint?.spec !== undefined && equals(EndpointSpecSchema, wanted, service.endpoint.spec);
}
