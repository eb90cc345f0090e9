import { create } from '@bufbuild/protobuf';
import { durationMs } from '@bufbuild/protobuf/wkt';
import { type RebalanceQueue, RebalanceQueueSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction, StoreEvent, WriteTransaction } from '../../../store/index.ts';
import type { LoopContext, LoopTask } from '../../model/loop.ts';
import { Simulation } from '../../placement/simulation.ts';
import { startMs } from '../../replacement/arrival.ts';
import { displaceTasks, isUpdating } from '../../replacement/displace.ts';
import { callOffHandover } from '../drain/index.ts';
import { planMoves } from './plan.ts';

export const rebalancingMessage = 'rebalancing in progress';

export const queueOf = (tx: ReadTransaction): RebalanceQueue =>
  tx.list('cluster')[0]?.rebalancing ?? create(RebalanceQueueSchema);

export function storeQueue(
  tx: WriteTransaction,
  queue: Parameters<typeof create<typeof RebalanceQueueSchema>>[1],
): void {
  for (const cluster of tx.list('cluster'))
    tx.update('cluster', { ...cluster, rebalancing: create(RebalanceQueueSchema, queue) });
}

/** The loop that moves the queued tasks one at a time. The first move that fails ends the queue. */
export class Rebalancer implements LoopTask {
  readonly name = 'rebalancer';
  readonly #context: LoopContext;

  constructor(context: LoopContext) {
    this.#context = context;
  }

  notice(events: readonly StoreEvent[]): boolean {
    return events.some(({ table }) => table === 'cluster' || table === 'service') && this.#hasMoves();
  }

  run(): number | undefined {
    const { store, clock } = this.#context;
    return this.#hasMoves() ? store.update((tx) => step(tx, clock.date())) : undefined;
  }

  #hasMoves(): boolean {
    return this.#context.store.view(queueOf).moves.length > 0;
  }
}

/** Each change of the queue leads to another step. @returns when the present move is given up. */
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
    const { tasks, obstacle } = planMoves(tx, new Simulation(tx, now), service, move.taskId);
    if (obstacle) return fail(obstacle);
    if (tasks.length === 0) return proceed();
    displaceTasks(tx, service, tasks, rebalancingMessage, now);
    return void storeQueue(tx, { moves, begunMs: now });
  }
  const message = service.updateStatus?.message ?? '';
  if (!isUpdating(service)) return service.displacedTasks.includes(move.taskId) ? fail(message) : proceed();
  const { delay, monitor } = service.spec?.update ?? {};
  const deadline = begunMs + startMs + (delay ? durationMs(delay) : 0) + (monitor ? durationMs(monitor) : 0);
  if (now < deadline) return deadline;
  callOffHandover(tx, tx.get('task', move.taskId)?.nodeId ?? '', [service.id], now);
  return fail(`its successor does not run after ${Math.round((now - begunMs) / 60_000)} minutes (${message})`);
}
