import type { Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../../base/swarmkit/gen/types_pb.js';
import type { WriteTransaction } from '../../../store/index.ts';
import { isPresent } from '../../data/slots.ts';
import { isUnfinished, isWanted, setDesiredState, templateOf } from '../../model/tasks.ts';
import { createTask } from '../../replacement/expected-ports.ts';

/** Stops the tasks, and gives each slot a new one, whatever its restart policy says. The scheduler decides when it starts. */
export function replaceTasks(tx: WriteTransaction, tasks: readonly Task[], now: number): void {
  for (const { id, serviceId, slot } of tasks.filter(isWanted)) {
    const [service, old] = [tx.get('service', serviceId), tx.get('task', id)];
    setDesiredState(tx, id, TaskState.SHUTDOWN);
    if (!service || !old || !isPresent(service, old)) continue;
    const hasSuccessor = tx
      .tasksByService(serviceId)
      .some((other) => other.slot === slot && isWanted(other) && isPresent(service, other));
    if (hasSuccessor) continue;
    createTask(tx, { service: templateOf(service, old, isUnfinished(service)), slot, nodeId: '', start: 'now', now });
  }
}
