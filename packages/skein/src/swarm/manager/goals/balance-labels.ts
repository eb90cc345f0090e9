/** Copies a service's `skein.balance.*` labels into its tasks, so that a change reaches their nodes and restarts no task. */
import { isDeepStrictEqual } from 'node:util';
import { clone } from '@bufbuild/protobuf';
import { type Service, TaskSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import type { Annotations } from '../../../base/swarmkit/gen/types_pb.js';
import { isBalanceLabel } from '../../spec/index.ts';
import type { WriteTransaction } from '../../store/index.ts';
import type { LoopTask } from '../model/loop.ts';
import { isAlive } from '../model/tasks.ts';

export const balanceLabels: LoopTask = {
  name: 'balance labels',
  notice: (events) =>
    events.some(
      ({ table, action, object, previous }) =>
        table === 'service' &&
        action === 'update' &&
        !isSame((object as Service).spec?.annotations, (previous as Service).spec?.annotations),
    ),
  run: ({ store, clock }) =>
    store.update((tx) => {
      for (const service of tx.list('service')) copyLabels(tx, service);
      return tx.isFull ? clock.date() : undefined;
    }),
};

function copyLabels(tx: WriteTransaction, { id, spec }: Service): void {
  for (const stored of tx.tasksByService(id)) {
    if (tx.isFull || !isAlive(stored) || isSame(stored.serviceAnnotations, spec?.annotations)) continue;
    const task = clone(TaskSchema, stored);
    if (!task.serviceAnnotations) continue;
    const others = Object.entries(task.serviceAnnotations.labels).filter(([key]) => !isBalanceLabel(key));
    task.serviceAnnotations.labels = { ...Object.fromEntries(others), ...balanceLabelsOf(spec?.annotations) };
    tx.update('task', task);
  }
}

const balanceLabelsOf = (annotations: Annotations | undefined): Record<string, string> =>
  Object.fromEntries(Object.entries(annotations?.labels ?? {}).filter(([key]) => isBalanceLabel(key)));

const isSame = (a: Annotations | undefined, b: Annotations | undefined): boolean =>
  isDeepStrictEqual(balanceLabelsOf(a), balanceLabelsOf(b));
