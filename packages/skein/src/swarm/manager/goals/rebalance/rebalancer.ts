import { create } from '@bufbuild/protobuf';
import { type RebalanceQueue, RebalanceQueueSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../../store/index.ts';
import type { LoopTask } from '../../model/loop.ts';
import { defineCause, isQueued, Pace } from '../../model/replacement.ts';
import { isServing, isUpdating } from '../../model/tasks.ts';
import { DryRun } from '../../placement/dry-run.ts';
import { startMs } from '../../replacement/arrival.ts';
import { enqueue, failureOf } from '../../replacement/queue.ts';
import { planMoves } from './plan.ts';

export const rebalancing = defineCause({
  name: 'rebalancing',
  rank: 10,
  pace: Pace.QUEUE,
  prepares: true,
  leaves: true,
});

export const queueOf = (tx: ReadTransaction): RebalanceQueue =>
  tx.rows('rebalancing')[0] ?? create(RebalanceQueueSchema);

export function storeQueue(
  tx: WriteTransaction,
  queue: Parameters<typeof create<typeof RebalanceQueueSchema>>[1],
): void {
  tx.setRows('rebalancing', [create(RebalanceQueueSchema, queue)]);
}

/** The loop that moves the queued tasks one at a time. The first move that fails ends the queue. */
export const rebalancer: LoopTask = {
  name: 'rebalancer',
  notice: (events, { store }) =>
    events.some(({ table }) => ['rebalancing', 'service', 'task'].includes(table)) && store.view(hasMoves),
  run: ({ store, clock }) => (store.view(hasMoves) ? store.update((tx) => step(tx, clock.date())) : undefined),
};

const hasMoves = (tx: ReadTransaction): boolean => queueOf(tx).moves.length > 0;

/** Each change of the queue leads to another step. @returns when to look again. */
function step(tx: WriteTransaction, now: number): number | undefined {
  const { moves, begunMs } = queueOf(tx);
  const [move, ...later] = moves;
  const service = move && tx.get('service', move.serviceId);
  const proceed = (): undefined => void storeQueue(tx, { moves: later });
  if (!move || !service) return proceed();
  const fail = (why: string): undefined => {
    const rest = later.length > 0 ? `. These tasks have not moved: ${later.map(({ name }) => name).join(', ')}` : '';
    storeQueue(tx, { error: `cannot move ${move.name}: ${why}${rest}` });
  };
  if (begunMs === 0) {
    // The task may have ended since the request, or have lost its better node.
    const { tasks, obstacle } = planMoves(tx, new DryRun(tx, now), service, move.taskId);
    if (obstacle) return fail(obstacle);
    if (tasks.length === 0) return proceed();
    enqueue(tx, service, tasks, rebalancing, now);
    return void storeQueue(tx, { moves, begunMs: now });
  }
  const task = tx.get('task', move.taskId);
  const failure = task && failureOf(task);
  if (failure !== undefined) return fail(failure);
  // The queue has its own limits. An update that has overtaken the move has none.
  if (task && isQueued(task)) return undefined;
  if (isUpdating(service) && now < begunMs + startMs) return begunMs + startMs;
  return task && isServing(task) ? fail('its service or its node has changed meanwhile: try again') : proceed();
}
