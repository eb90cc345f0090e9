import { Wakeup } from '../../base/index.ts';
import type { TaskStatus } from '../../base/swarmkit/gen/types_pb.js';

/** Statuses per call. The rest follows in the next one. */
const maxUpdatesPerCall = 500;

/** Sends a batch of statuses to the manager. */
export type SendStatuses = (updates: readonly { taskId: string; status: TaskStatus }[]) => Promise<unknown>;

/**
 * Sends the latest status of each task to the manager. Statuses that arrive during a call, or without a session, are
 * combined; older ones of a task are dropped.
 */
export class StatusReporter {
  /** BOUNDED by the number of tasks on this host. */
  readonly #pending = new Map<string, TaskStatus>();
  readonly #wakeup = new Wakeup();

  report(taskId: string, status: TaskStatus): void {
    this.#pending.set(taskId, status);
    this.#wakeup.notify();
  }

  /** Sends until `signal` aborts. @throws the error of `send`. Unsent statuses stay queued. */
  async run(send: SendStatuses, signal: AbortSignal): Promise<void> {
    if (this.#pending.size > 0) this.#wakeup.notify();
    while (await this.#wakeup.next(signal)) {
      while (this.#pending.size > 0 && !signal.aborted) await this.#sendBatch(send);
    }
  }

  async #sendBatch(send: SendStatuses): Promise<void> {
    const batch = [...this.#pending].slice(0, maxUpdatesPerCall).map(([taskId, status]) => ({ taskId, status }));
    await send(batch);
    for (const { taskId, status } of batch) {
      if (this.#pending.get(taskId) === status) this.#pending.delete(taskId);
    }
  }
}
