/** Before a node is drained, its tasks with `start-first` are replaced as in an update of their service. */

import type { Service, Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../../store/index.ts';
import { hasData, serviceName } from '../../data/data.ts';
import { nameOfSlot } from '../../data/slots.ts';
import { startsFirst } from '../../data/update-defaults.ts';
import { defineCause, Pace } from '../../model/replacement.ts';
import { isServing, isUpdating, isUsable } from '../../model/tasks.ts';
import { arrivalOf, startMs, type Wait } from '../../replacement/arrival.ts';
import { callOff, enqueue, failureOf, hasStalled } from '../../replacement/queue.ts';
import { pacingOf } from '../../replacement/turns.ts';

const drain = defineCause({ name: 'drain', rank: 15, pace: Pace.QUEUE, prepares: true, leaves: true });

/**
 * @returns the node's tasks that should serve until others do, by service. Those of a paused update are left out: replacing them in
 * this way would continue that update.
 */
export function tasksToHandOver(tx: ReadTransaction, nodeId: string): Map<Service, Task[]> {
  const tasks = isUsable(tx.get('node', nodeId)) ? tx.tasksByNode(nodeId).filter(isServing) : [];
  const found = new Map<Service, Task[]>();
  for (const [id, own] of Map.groupBy(tasks, ({ serviceId }) => serviceId)) {
    const service = tx.get('service', id);
    if (service?.spec?.mode.case !== 'replicated' || !startsFirst(tx, service, 'update')) continue;
    const free = own.filter((task) => !hasData(tx, task));
    if (free.length > 0 && !hasStalled(tx, service)) found.set(service, free);
  }
  return found;
}

/** Queues the tasks. @returns what is awaited. */
export function handOver(tx: WriteTransaction, nodeId: string, now: number): Wait | undefined {
  const services = [...tasksToHandOver(tx, nodeId)];
  const [message] = tx.tasksByNode(nodeId).flatMap((task) => failureOf(task) ?? []);
  if (message !== undefined && services.length > 0) return { subject: 'a failure', message, patienceMs: 0 };
  const waits = services.map(([service, tasks]): Wait => {
    enqueue(tx, service, tasks, drain, now);
    const arrivals = tasks.flatMap((task) => arrivalOf(tx, nameOfSlot(task), nodeId, now) ?? []);
    const why = isUpdating(service) ? 'its update has not ended' : 'its new tasks do not run yet';
    return {
      subject: `${serviceName(service)} ${tasks.length}`,
      message:
        arrivals.find(({ patienceMs }) => patienceMs < startMs)?.message ??
        `service ${serviceName(service)} still needs the node: ${why}`,
      patienceMs: startMs + pacingOf(service).delayMs,
    };
  });
  return waits[0];
}

export const callOffHandover = (tx: WriteTransaction, nodeId: string): void =>
  callOff(tx, tx.tasksByNode(nodeId), drain);
