import { clone, create } from '@bufbuild/protobuf';
import { RpcError } from '../../../base/index.ts';
import {
  EndpointSchema,
  type Network,
  type NetworkAttachment,
  NetworkAttachmentSchema,
  type Node,
  type Task,
} from '../../../base/swarmkit/gen/objects_pb.js';
import { type NetworkAttachmentConfig, TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import { allPorts } from '../../spec/index.ts';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { aliasesOn } from '../model/service-names.ts';
import { isOnNode, isWanted, setStatus } from '../model/tasks.ts';
import type { AddressBook } from './addresses.ts';
import { findIngress, isOverlay, networkName, proxyNetworksOf } from './networks.ts';
import { isIngressPort } from './ports.ts';
import { attachmentConfigs, isServiceAllocated } from './services.ts';

/** Status message of a task that has addresses and waits for a node (swarmkit manager/allocator). */
const allocatedMessage = 'pending task scheduling';

/**
 * Allocates a new task's endpoint and addresses and makes it PENDING. @throws RpcError with the reason if that is not
 * possible now. The task is unchanged then.
 */
export function allocateTask(tx: WriteTransaction, stored: Task, now: number, book: AddressBook): void {
  const task = { ...stored };
  const service = task.serviceId === '' ? undefined : tx.get('service', task.serviceId);
  if (service) {
    if (!isServiceAllocated(service)) throw new RpcError('Unavailable', 'the service has no endpoint yet');
    task.endpoint = clone(EndpointSchema, service.endpoint);
  }
  const configs = task.spec?.networks.length ? task.spec.networks : attachmentConfigs(service?.spec);
  const wanted: { network: Network; config?: NetworkAttachmentConfig }[] = [];
  if (allPorts(task.endpoint).some(isIngressPort)) {
    const ingress = findIngress(tx);
    if (!ingress)
      throw new RpcError('FailedPrecondition', 'service needs ingress network, but no ingress network is present');
    wanted.push({ network: ingress });
  }
  for (const config of configs) {
    const network = tx.get('network', config.target);
    if (!network) throw new RpcError('NotFound', `network ${config.target} not found`);
    wanted.push({ network, config });
  }
  for (const network of proxyNetworksOf(tx, task.spec)) wanted.push({ network });
  task.networks = book.allOrNothing(() => wanted.map(({ network, config }) => attachmentOf(tx, network, config, book)));
  for (const each of task.networks)
    each.aliases = aliasesOn(each.network?.id ?? '', each.aliases, task.serviceAnnotations);
  setStatus(task, now, TaskState.PENDING, allocatedMessage);
  tx.update('task', task);
}

function attachmentOf(
  tx: ReadTransaction,
  network: Network,
  config: NetworkAttachmentConfig | undefined,
  book: AddressBook,
): NetworkAttachment {
  return create(NetworkAttachmentSchema, {
    network,
    aliases: config?.aliases ?? [],
    driverAttachmentOpts: config?.driverAttachmentOpts ?? {},
    addresses: isOverlay(network) ? [...chooseAddresses(tx, network, config?.addresses ?? [], book)] : [],
  });
}

/** If no node is on the network yet, one address is kept for the load balancer of the task's future node. */
function chooseAddresses(
  tx: ReadTransaction,
  network: Network,
  wanted: readonly string[],
  book: AddressBook,
): readonly string[] {
  if (wanted.length > 0) {
    const exact = book.take(network, 'task', { wanted });
    if (exact) return exact;
    const what = wanted.length === 1 ? `address ${wanted[0]}` : `an address of ${wanted.join(', ')}`;
    throw new RpcError(
      'FailedPrecondition',
      `${what} of network ${networkName(network)} is in use or outside its subnet`,
    );
  }
  const hasNode = tx.networksInUse('node').includes(network.id);
  const addresses = book.take(network, 'task', { spare: hasNode ? 0 : 1 });
  if (!addresses) throw new RpcError('ResourceExhausted', book.describeFull(network));
  return addresses;
}

/** @returns the networks of tasks that will soon have a node. Tasks that wait because of an error do not count. */
export function awaitedNetworks(tx: ReadTransaction): Set<string> {
  const onTheWay = tx.unassignedTasks().filter((task) => isWanted(task) && task.status?.err === '');
  return new Set(
    onTheWay.flatMap(({ serviceId, spec }) =>
      (spec?.networks.length ? spec.networks : attachmentConfigs(tx.get('service', serviceId)?.spec)).map(
        ({ target }) => target,
      ),
    ),
  );
}

/** Cached by node object: the store replaces the object when the node changes. */
const networksOf = new WeakMap<Node, ReadonlyMap<string, Network>>();

/** @returns the networks that a node is attached to, by ID, as the node was told about them. */
export function attachedNetworks(node: Node): ReadonlyMap<string, Network> {
  return networksOf.getOrInsertComputed(
    node,
    () => new Map(node.attachments.flatMap(({ network }) => (network ? [[network.id, network]] : []))),
  );
}

/** @returns a task's overlay networks. */
export function overlayNetworks(task: Task): Network[] {
  return task.networks.flatMap(({ network }) => (network && isOverlay(network) ? [network] : []));
}

/**
 * Gives a node one IPv4 load-balancer address on the ingress network and on each overlay network of its tasks.
 * Addresses on other networks are released, unless a task may come soon (`isAwaited`). So a service whose only task
 * restarts does not make its node leave and rejoin the network.
 * @returns `full`: the first network that has no address left. `lingers`: whether an address is only kept for such a task.
 */
export function allocateNode(
  tx: WriteTransaction,
  node: Node,
  isAwaited: (networkId: string) => boolean,
  book: AddressBook,
): { full: Network | undefined; lingers: boolean } {
  const wanted = new Set<string>();
  const ingress = findIngress(tx);
  if (ingress) wanted.add(ingress.id);
  for (const { id } of tx.tasksByNode(node.id).filter(isOnNode).flatMap(overlayNetworks)) wanted.add(id);
  const kept: NetworkAttachment[] = [];
  let lingers = false;
  for (const attachment of node.attachments) {
    const id = attachment.network?.id ?? '';
    if (wanted.has(id) || isAwaited(id)) {
      kept.push(attachment);
      lingers ||= !wanted.has(id);
    } else book.freeze(id);
  }
  return { full: attach(tx, node, kept, wanted, book), lingers };
}

/**
 * Gives a node load-balancer addresses for a task that was just scheduled there. The scheduler has checked that they
 * are available.
 */
export function allocateNodeFor(tx: WriteTransaction, node: Node, task: Task, book: AddressBook): void {
  attach(tx, node, node.attachments, new Set(overlayNetworks(task).map(({ id }) => id)), book);
}

/**
 * Attaches the node to `networkIds` and keeps only the `kept` ones of its other attachments.
 * @returns the first network that has no address left.
 */
function attach(
  tx: WriteTransaction,
  node: Node,
  kept: readonly NetworkAttachment[],
  networkIds: ReadonlySet<string>,
  book: AddressBook,
): Network | undefined {
  const added: NetworkAttachment[] = [];
  let full: Network | undefined;
  for (const id of networkIds.difference(attachedNetworks(node))) {
    const network = tx.get('network', id);
    if (!network) continue;
    const address = book.takeForNode(network);
    if (address) added.push(create(NetworkAttachmentSchema, { network, addresses: [address] }));
    else full ??= network;
  }
  // The store copies its input, so unchanged parts need no copy here.
  if (added.length > 0 || kept.length < node.attachments.length)
    tx.update('node', { ...node, attachments: [...kept, ...added] });
  return full;
}
