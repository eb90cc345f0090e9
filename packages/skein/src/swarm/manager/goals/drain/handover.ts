/** Before a node is drained, its tasks with `start-first` are replaced as in an update of their service. */
import { durationMs } from '@bufbuild/protobuf/wkt';
import type { NodeDrain, Service, Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import { UpdateStatus_UpdateState as State, TaskState } from '../../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../../store/index.ts';
import { hasData, serviceName } from '../../data/data.ts';
import { startsFirst } from '../../data/update-defaults.ts';
import { isServing, isUsable, isWanted, setDesiredState } from '../../model/tasks.ts';
import { arrivalOf, startMs, type Wait } from '../../replacement/arrival.ts';
import { displaceTasks, isBehind, isUpdating } from '../../replacement/displace.ts';
import { setUpdateStatus } from '../index.ts';
import { nameOfSlot } from '../moves/plan.ts';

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
    if (free.length > 0 && (isUpdating(service) || !isBehind(tx, service))) found.set(service, free);
  }
  return found;
}

/** Begins the replacements that can begin. @returns the services for which it has, and what is awaited. */
export function handOver(tx: WriteTransaction, nodeId: string, drain: NodeDrain, now: number) {
  const [begun, waits]: [string[], Wait[]] = [[], []];
  for (const [service, tasks] of tasksToHandOver(tx, nodeId)) {
    const isOurs = drain.services.includes(service.id) && tasks.some(({ id }) => service.displacedTasks.includes(id));
    if (!isOurs && !isUpdating(service)) {
      displaceTasks(tx, service, tasks, 'drain in progress', now);
      begun.push(service.id);
    }
    const name = serviceName(service);
    const delay = service.spec?.update?.delay;
    const patienceMs = startMs + (delay ? durationMs(delay) : 0);
    const subject = `${name} ${tasks.length}`;
    const message = service.updateStatus?.message ?? '';
    if (isOurs && !isUpdating(service)) waits.push({ subject, message: `service ${name}: ${message}`, patienceMs: 0 });
    const troubles = tasks.flatMap((task) => arrivalOf(tx, nameOfSlot(task), nodeId, drain.begunMs) ?? []);
    waits.push(...troubles.filter((wait) => isOurs && wait.patienceMs < startMs));
    const why = isOurs || !isUpdating(service) ? 'its new tasks do not run yet' : 'its update has not ended';
    waits.push({ subject, message: `service ${name} still needs the node: ${why}`, patienceMs });
  }
  return { begun, wait: waits.sort((a, b) => a.patienceMs - b.patienceMs)[0] };
}

/** The tasks that still serve on the node stay, and their successors go. */
export function callOffHandover(tx: WriteTransaction, nodeId: string, services: readonly string[], now: number): void {
  for (const id of services) {
    const displaced = tx.get('service', id)?.displacedTasks ?? [];
    const tasks = tx.tasksByService(id);
    const staying = tasks.filter((task) => task.nodeId === nodeId && isServing(task) && displaced.includes(task.id));
    if (staying.length === 0) continue;
    for (const task of tasks)
      if (staying.some((old) => old.slot === task.slot && old !== task) && isWanted(task))
        setDesiredState(tx, task.id, task.nodeId === '' ? TaskState.REMOVE : TaskState.SHUTDOWN);
    setUpdateStatus(tx, id, State.COMPLETED, 'the drain has ended early', now);
  }
}
