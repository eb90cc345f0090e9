/** The requests of `skein cluster reboot`. */
import type { ReadTransaction } from '../../store/index.ts';
import { dataOf, followsVolumesDefault, policyOf, serviceName, slotSpecOf } from '../data/data.ts';
import { callOffVacating, planVacating, vacate } from '../goals/drain/index.ts';
import { isOnNode, isWanted } from '../model/tasks.ts';
import { find } from './lookup.ts';
import type { ControlOptions } from './options.ts';
import type { VacateRequests } from './types.ts';

export function vacateControl({ store, now = Date.now }: ControlOptions): VacateRequests {
  return {
    plan: (reference) =>
      store.view((tx) => {
        const { id } = find(tx, 'node', reference);
        const plan = planVacating(tx, id, now());
        return { ...plan, Obstacles: [...dataAtRisk(tx, id), ...plan.Obstacles] };
      }),
    step: (reference) =>
      store.update((tx) => {
        const { id } = find(tx, 'node', reference);
        const step = vacate(tx, id, 'careful', now());
        return { ...step, Obstacles: [...dataAtRisk(tx, id), ...step.Obstacles] };
      }),
    cancel: (reference) => store.update((tx) => callOffVacating(tx, find(tx, 'node', reference).id)),
  };
}

/** A task that does not wait for its host starts elsewhere without its data. Only the service's own label accepts that. */
function dataAtRisk(tx: ReadTransaction, nodeId: string): string[] {
  const services = tx.tasksByNode(nodeId).flatMap((task) => {
    const slot = isWanted(task) && isOnNode(task) ? slotSpecOf(tx, task) : undefined;
    if (!slot || policyOf(tx, slot.service) !== 'follow' || !followsVolumesDefault(tx, slot.service)) return [];
    return dataOf(tx, slot).length > 0 && tx.list('node').length > 1 ? serviceName(slot.service) : [];
  });
  return [...new Set(services)].map(
    (name) =>
      `${name} could start on another node with empty volumes: run "skein swarm update --volumes wait", or accept that with the service's label skein.volumes=follow`,
  );
}
