/** Tells where a task's successor will fit once the task has stopped. */
import { isRefusedBy, type Wait, wordsFor } from '../../../base/containers/task-waits.ts';
import type { Network, Node, Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { EndpointSpec_ResolutionMode as ResolutionMode } from '../../../base/swarmkit/gen/specs_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import {
  type AddressBook,
  attachedNetworks,
  isServiceAllocated,
  networkName,
  overlayNetworks,
} from '../addresses/index.ts';
import { isMovable } from '../data/data.ts';
import { startsFirst } from '../data/update-defaults.ts';
import { isSameSlot, isStopping, isWanted } from '../model/tasks.ts';
import { DryRun } from '../placement/dry-run.ts';
import { place } from '../placement/place.ts';
import { nextTask } from '../placement/planned.ts';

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

/** @param isUsable false for a node that the successor gets only if its data is there. */
export function forecast(question: Question, nodes: readonly Node[], isUsable: (node: Node) => boolean): Forecast {
  const { tx, book, service, old, planned, now } = question;
  const next = { ...nextTask(tx, service, old.slot, now), nodeId: isMovable(service) ? '' : old.nodeId };
  const dryRun = new DryRun(tx, now, { nodes, services: [service], book });
  const coming = [...planned, ...tx.unassignedTasks().filter(isWanted)];
  for (const load of dryRun.loads) {
    const { id } = load.node;
    for (const task of tx.tasksByNode(id)) if (isStopping(task)) load.remove(task.id);
    for (const task of coming) if (task.preparedNode === id) load.put({ ...task, status: next.status });
    // A successor on the node of its predecessor takes that one's place.
    for (const task of tx.tasksByNode(id))
      if (planned.some((each) => each.preparedNode === id && isSameSlot(each, task))) load.remove(task.id);
  }
  const request = { task: next, among: dryRun.loads.filter(({ node }) => isUsable(node)) };
  const beside = startsFirst(tx, service) ? place(dryRun, request) : undefined;
  dryRun.stop(old);
  const choice = beside && 'load' in beside ? beside : place(dryRun, request);
  if ('ask' in choice) return { reason: 'the nodes have not told about their volumes' };
  if ('wait' in choice) return { reason: wordsFor(choice.wait) + demandsIn(choice.wait, next) };
  const { node } = choice.load;
  const reason = addressObstacle(question, next, node);
  return reason ? { reason } : { node };
}

/** The scheduler speaks in Docker's words, which name no value. */
function demandsIn(wait: Wait, { spec }: Task): string {
  const { constraints = [], platforms = [] } = spec?.placement ?? {};
  const { memoryBytes, nanoCpus } = spec?.resources?.reservations ?? {};
  const reserved = [
    memoryBytes ? `${Number(memoryBytes) / 2 ** 20} MiB` : [],
    nanoCpus ? `${Number(nanoCpus) / 1e9} CPUs` : [],
  ].flat();
  const demands = [
    isRefusedBy(wait, 'constraints') ? constraints : [],
    isRefusedBy(wait, 'platform') ? platforms.map(({ os, architecture }) => `${os}/${architecture}`) : [],
    isRefusedBy(wait, 'resources') ? reserved : [],
  ].flat();
  return demands.length > 0 ? `: the service asks for ${demands.join(', ')}` : '';
}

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
