/** Tells where a task's successor will fit once the task has stopped. */
import { create } from '@bufbuild/protobuf';
import { proxyName } from '../../../base/labels/index.ts';
import {
  type Network,
  NetworkAttachmentSchema,
  type Node,
  type Service,
  type Task,
} from '../../../base/swarmkit/gen/objects_pb.js';
import { EndpointSpec_ResolutionMode as ResolutionMode } from '../../../base/swarmkit/gen/specs_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import {
  type AddressBook,
  attachedNetworks,
  attachmentConfigs,
  findIngress,
  isServiceAllocated,
  networkName,
  overlayNetworks,
  publishesThroughIngress,
} from '../addresses/index.ts';
import { isMovable } from '../data/data.ts';
import { startsFirst } from '../data/update-defaults.ts';
import { isStopping, isWanted, newTask, setStatus } from '../model/tasks.ts';
import { Simulation } from '../placement/simulation.ts';

export type Forecast = { readonly node: Node } | { readonly reason: string };

export interface Question {
  readonly tx: ReadTransaction;
  readonly book: AddressBook;
  /** With the successor's spec. */
  readonly service: Service;
  readonly old: Task;
  /** The successors of other tasks that still run. Each has the node that was forecast for it. */
  readonly planned: readonly Task[];
  readonly now: number;
}

/** @returns the task that would replace `old`, as it is on a node. */
export function successorOf({ tx, service, old, now }: Omit<Question, 'book' | 'planned'>): Task {
  const task = newTask({ cluster: undefined, service, slot: old.slot, nodeId: '', start: 'now', now });
  setStatus(task, now, TaskState.ASSIGNED, '');
  const networks = [
    ...(publishesThroughIngress(service) ? [findIngress(tx)] : []),
    ...attachmentConfigs(service.spec).map(({ target }) => tx.get('network', target)),
    ...(service.spec?.task?.https ? [tx.findByName('network', proxyName)] : []),
  ].flatMap((network) => (network ? create(NetworkAttachmentSchema, { network }) : []));
  return { ...task, endpoint: service.endpoint, networks };
}

/** @param isUsable false for a node that the successor gets only if its data is there. */
export function forecast(question: Question, nodes: readonly Node[], isUsable: (node: Node) => boolean): Forecast {
  const { tx, book, service, old, planned, now } = question;
  const next = successorOf(question);
  const simulation = new Simulation(tx, now, { nodes: [...nodes], book: () => book });
  const coming = [...planned, ...tx.unassignedTasks().filter(isWanted)];
  for (const load of simulation.loads) {
    const { id } = load.node;
    for (const task of tx.tasksByNode(id)) if (isStopping(task)) load.remove(task.id);
    for (const task of coming) if (task.preparedNode === id) load.put({ ...task, status: next.status });
    // A successor on the node of its predecessor takes that one's place.
    for (const task of tx.tasksByNode(id))
      if (planned.some((each) => each.preparedNode === id && isSameSlot(each, task))) load.remove(task.id);
  }
  const free = simulation.loads.filter(({ node }) => isUsable(node));
  const beside = startsFirst(tx, service) ? simulation.choose(next, free) : undefined;
  for (const load of simulation.loads) load.remove(old.id);
  const slot = { service, slot: old.slot, spec: next.spec };
  const withData = isMovable(service) ? simulation.place(slot, undefined, next) : undefined;
  const choice = withData ?? (beside && 'load' in beside ? beside : simulation.choose(next, free));
  if ('isAsking' in choice) return { reason: 'the nodes have not told about their volumes' };
  if ('reason' in choice) return { reason: choice.reason + demandsIn(choice.reason, next) };
  const { node } = choice.load;
  const reason = addressObstacle(question, next, node);
  return reason ? { reason } : { node };
}

/** The scheduler speaks in Docker's words, which name no value. */
function demandsIn(reason: string, { spec }: Task): string {
  const { constraints = [], platforms = [] } = spec?.placement ?? {};
  const { memoryBytes, nanoCpus } = spec?.resources?.reservations ?? {};
  const reserved = [
    memoryBytes ? `${Number(memoryBytes) / 2 ** 20} MiB` : [],
    nanoCpus ? `${Number(nanoCpus) / 1e9} CPUs` : [],
  ].flat();
  const demands = [
    reason.includes('scheduling constraints') ? constraints : [],
    reason.includes('unsupported platform') ? platforms.map(({ os, architecture }) => `${os}/${architecture}`) : [],
    reason.includes('insufficient resources') ? reserved : [],
  ].flat();
  return demands.length > 0 ? `: the service asks for ${demands.join(', ')}` : '';
}

const isSameSlot = (a: Task, b: Task): boolean => a.serviceId === b.serviceId && a.slot === b.slot;

function addressObstacle({ book, service, old, tx }: Question, next: Task, node: Node): string | undefined {
  const stored = tx.get('service', service.id) ?? service;
  const lacksVirtualIp = ({ id }: Network): boolean =>
    service === stored &&
    service.spec?.endpoint?.mode !== ResolutionMode.DNSRR &&
    !service.endpoint?.virtualIps.some(({ networkId }) => networkId === id);
  for (const network of overlayNetworks(next)) {
    // The old task leaves its address to its successor.
    const isNew = !overlayNetworks(old).some(({ id }) => id === network.id);
    const needed = [isNew, !attachedNetworks(node).has(network.id), lacksVirtualIp(network)].filter(Boolean).length;
    if (book.free(network) < BigInt(needed)) return book.describeFull(network);
    if (lacksVirtualIp(network)) return `the service has no virtual IP on network ${networkName(network)}`;
  }
  return isServiceAllocated(stored) ? undefined : 'the service has not got its published ports';
}
