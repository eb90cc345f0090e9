/** Users' requests about rebalancing. */

import type { Rebalancing } from '../../../base/engine-api/index.ts';
import { SkeinError } from '../../../base/index.ts';
import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { nodeName } from '../data/claims.ts';
import { serviceName } from '../data/data.ts';
import { nameOfSlot } from '../data/slots.ts';
import { isReplicated, planMoves, queueOf, storeQueue } from '../goals/rebalance/index.ts';
import { DryRun } from '../placement/dry-run.ts';
import { pausesService } from '../replacement/queue.ts';
import { find } from './lookup.ts';
import type { ControlOptions } from './options.ts';
import type { Control } from './types.ts';

export function rebalanceControl({
  store,
  now = Date.now,
}: ControlOptions): Pick<Control, 'rebalance' | 'rebalanceProgress'> {
  return {
    rebalance: (references, isDryRun) =>
      store.update((tx) => {
        const left = queueOf(tx).moves.map(({ name }) => name);
        if (left.length > 0 && !isDryRun)
          throw new SkeinError(
            'Conflict',
            `another rebalancing still has to move ${left.join(', ')}: wait for its end`,
          );
        const named = [...new Set(references.map((reference) => find(tx, 'service', reference)))];
        const isSpared = (service: Service): boolean => named.length === 0 && isSingle(service);
        const services = named.length > 0 ? named : tx.list('service').filter(isReplicated);
        const dryRun = new DryRun(tx, now());
        const result: Rebalancing = { Tasks: [], Skipped: [], IsQueued: true };
        const queued: Task[] = [];
        // Spared services come last, so that no real move counts on theirs.
        for (const service of services.toSorted((a, b) => Number(isSpared(a)) - Number(isSpared(b)))) {
          const { tasks, obstacle } = planMoves(tx, dryRun, service);
          const Reason = obstacle ?? (tasks.length > 0 && isSpared(service) ? singleReplica : undefined);
          if (Reason) result.Skipped.push({ Service: serviceName(service), Reason });
          if (Reason || tasks.length === 0) continue;
          const Pauses = pausesService(tx, service);
          result.Tasks.push(...tasks.map((task) => ({ ...nameOfSlot(task), Node: nodeName(tx, task.nodeId), Pauses })));
          queued.push(...tasks);
        }
        const moves = queued.map((task) => ({
          taskId: task.id,
          serviceId: task.serviceId,
          name: nameOfSlot(task).Name,
        }));
        if (moves.length > 0 && !isDryRun) storeQueue(tx, { moves });
        return result;
      }),
    rebalanceProgress() {
      const { moves, error } = store.view(queueOf);
      return { Left: moves.map(({ name }) => name), Error: error };
    },
  };
}

const singleReplica = 'it has one replica, which moves only if you name the service';
const isSingle = ({ spec }: Service): boolean => spec?.mode.case === 'replicated' && spec.mode.value.replicas === 1n;
