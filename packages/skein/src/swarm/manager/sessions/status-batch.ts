import { clone, equals } from '@bufbuild/protobuf';
import { timestampFromMs } from '@bufbuild/protobuf/wkt';
import { remarkKinds, stepKinds, waitAmong, wordsFor } from '../../../base/containers/task-waits.ts';
import type { Timer } from '../../../base/index.ts';
import { TaskState, type TaskStatus, TaskStatusSchema } from '../../../base/swarmkit/gen/types_pb.js';
import { storedWaits, waitsOf } from '../../../base/swarmkit/waits.ts';
import type { LoopContext } from '../model/loop.ts';
import { statusBatchMs } from '../model/sessions.ts';
import { isImageFirst } from '../replacement/image-orders.ts';

type StatusBatchOptions = LoopContext & { readonly managerId: string };

/**
 * Collects the statuses from agents and writes them together every 100 ms, to save disk writes. The first one after a pause is
 * written at once.
 */
export class StatusBatch {
  readonly #options: StatusBatchOptions;
  /** The latest reported status by task ID. BOUNDED by the number of tasks: only known tasks are accepted. */
  readonly #pending = new Map<string, TaskStatus>();
  #timer: Timer | undefined;
  #writtenAt = Number.NEGATIVE_INFINITY;

  constructor(options: StatusBatchOptions) {
    this.#options = options;
  }

  add(taskId: string, status: TaskStatus): void {
    this.#pending.set(taskId, status);
    this.#schedule();
  }

  #schedule(earliest = this.#writtenAt + statusBatchMs): void {
    const { clock, logger } = this.#options;
    this.#timer ??= clock.setTimeout(
      () => {
        try {
          this.flush();
        } catch (error) {
          logger.error({ err: error }, 'failed to write task statuses; retrying');
          this.#schedule(clock.elapsed() + statusBatchMs);
        }
      },
      Math.max(0, earliest - clock.elapsed()),
    );
  }

  /** Writes the pending statuses. Ignores deleted tasks, and states lower than the stored one. */
  flush(): void {
    this.#options.clock.clearTimeout(this.#timer);
    this.#timer = undefined;
    while (this.#pending.size > 0) this.#write();
  }

  /** Writes as many as fit into one transaction. */
  #write(): void {
    const { store, clock, logger, managerId } = this.#options;
    const written: string[] = [];
    const appliedAt = timestampFromMs(clock.date());
    store.update((transaction) => {
      for (const [taskId, reported] of this.#pending) {
        if (transaction.isFull) return;
        written.push(taskId);
        const task = transaction.get('task', taskId);
        const status = clone(TaskStatusSchema, reported);
        const waits = waitsOf(reported);
        // The scheduler's remark stays while the node reports no error.
        const isFine = reported.err === '' && reported.state <= TaskState.RUNNING;
        const remark = isFine ? waitAmong(waitsOf(task?.status), ...remarkKinds) : undefined;
        // Docker's clients show no message.
        const step = status.state < TaskState.RUNNING ? waitAmong(waits, ...stepKinds) : undefined;
        const shown = remark ?? (step && isImageFirst(transaction.get('service', task?.serviceId ?? '')) && step);
        status.err ||= shown ? wordsFor(shown) : '';
        status.waits = storedWaits(remark, ...waits);
        if (task === undefined || !isNews(task.status, status)) continue;
        transaction.update('task', { ...task, status: { ...status, appliedBy: managerId, appliedAt } });
        logger.debug({ task: taskId, state: reported.state, err: reported.err }, 'task status');
      }
    });
    for (const taskId of written) this.#pending.delete(taskId);
    this.#writtenAt = clock.elapsed();
  }
}

function isNews(stored: TaskStatus | undefined, reported: TaskStatus): boolean {
  if (stored === undefined) return true;
  if (reported.state !== stored.state) return reported.state > stored.state;
  const { appliedBy, appliedAt } = stored;
  return !equals(TaskStatusSchema, stored, Object.assign(clone(TaskStatusSchema, reported), { appliedBy, appliedAt }));
}
