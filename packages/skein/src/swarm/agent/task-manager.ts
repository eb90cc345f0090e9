import { clone, equals } from '@bufbuild/protobuf';
import { withoutOutput } from '../../base/containers/evidence.ts';
import { type Clock, delay, errorText, type Logger, type RepeatedMessages, Wakeup } from '../../base/index.ts';
import type { Task } from '../../base/swarmkit/gen/objects_pb.js';
import { TaskState, type TaskStatus, TaskStatusSchema } from '../../base/swarmkit/gen/types_pb.js';
import { addFacts, type StepOutcome, step, withStep } from './task-step.ts';
import type { Fitness, TaskController } from './types.ts';

/** Pause before a step is retried after a temporary error (swarmkit agent/task.go). */
const retryPauseMs = 1_000;
/** How often a long step says what it waits for. Each change is written to the store. */
const explainMs = 2_000;

export interface TaskManagerOptions {
  /** The task, with its status on this host. */
  readonly task: Task;
  readonly controller: TaskController;
  readonly clock: Clock;
  readonly logger: Logger;
  /** For failures, which repeat with each new task of a slot. */
  readonly failures: RepeatedMessages;
  readonly fitness?: Fitness | undefined;
  /** Called with each new status, in order. Must store it before returning. */
  readonly changed: (task: Task, status: TaskStatus) => void;
}

/** Moves one task through its states. It owns the task's status on this host. */
export class TaskManager {
  readonly controller: TaskController;
  readonly #options: TaskManagerOptions;
  readonly #wakeup = new Wakeup();
  readonly #closing = new AbortController();
  readonly #running: Promise<void>;
  #task: Task;
  #operation = new AbortController();

  constructor(options: TaskManagerOptions) {
    this.#options = options;
    this.#task = options.task;
    this.controller = options.controller;
    this.#running = this.#run();
  }

  get task(): Task {
    return this.#task;
  }

  /**
   * Takes an update from the manager. The status in it is ignored, and so is a desired state lower than before. If the
   * task is to stop, the current step is interrupted.
   */
  update(task: Task): void {
    if (task.desiredState < this.#task.desiredState) return;
    const next = { ...task, status: this.#task.status };
    const stops = next.desiredState >= TaskState.SHUTDOWN && this.#task.desiredState < TaskState.SHUTDOWN;
    this.#task = next;
    this.controller.update(next);
    if (stops) this.#operation.abort(new Error('the task must shut down'));
    this.#wakeup.notify();
  }

  /** Stops, but leaves the container as it is. */
  async close(): Promise<void> {
    this.#closing.abort(new Error('task manager closed'));
    await this.#running;
  }

  async #run(): Promise<void> {
    const { clock, logger } = this.#options;
    while (!this.#closing.signal.aborted) {
      this.#operation = new AbortController();
      const signal = AbortSignal.any([this.#operation.signal, this.#closing.signal]);
      this.#wakeup.reset();
      const outcome = await this.#step(signal);
      if (outcome.kind === 'moved')
        this.#moved(this.#hasNotStarted(outcome.status) ? await this.#explained(outcome.status) : outcome.status);
      if (outcome.kind === 'paused') await this.#wakeup.next(this.#closing.signal);
      if (outcome.kind === 'retry' && !signal.aborted) {
        if (outcome.status.err !== (this.#task.status?.err ?? '')) {
          logger.info({ task: this.#task.id, reason: errorText(outcome.cause) }, 'task step will be retried');
          this.#moved(outcome.status);
        }
        await delay(clock, retryPauseMs, signal).catch(() => {});
      }
    }
  }

  /** Runs a step, and says in the status what it waits for. */
  async #step(signal: AbortSignal): Promise<StepOutcome> {
    const { clock, logger } = this.#options;
    const { status } = this.#task;
    const plain = status && withStep(status, undefined);
    const ended = new AbortController();
    const explain = async (before: TaskStatus): Promise<void> => {
      for (;;) {
        await delay(clock, explainMs, ended.signal);
        const next = withStep(before, await this.controller.waitsFor?.());
        if (!ended.signal.aborted && next.message !== this.#task.status?.message) this.#moved(next);
      }
    };
    const warn = (error: unknown): void => {
      if (!ended.signal.aborted)
        logger.warn({ task: this.#task.id, error: errorText(error) }, 'cannot tell what a task waits for');
    };
    if (plain?.state === TaskState.PREPARING || plain?.state === TaskState.STARTING) explain(plain).catch(warn);
    if (plain?.state === TaskState.RUNNING && this.#task.desiredState === TaskState.RUNNING)
      this.controller.follow?.(ended.signal, () => this.#refresh(ended.signal)).catch(warn);
    try {
      return await step({ ...this.#task, status: plain }, this.controller, signal, () => clock.date());
    } finally {
      ended.abort();
    }
  }

  /** Reports the facts of a running task again if they have changed. */
  async #refresh(ended: AbortSignal): Promise<void> {
    const before = this.#task.status;
    if (before === undefined) return;
    const status = clone(TaskStatusSchema, before);
    await addFacts(status, this.controller);
    if (!ended.aborted && !equals(TaskStatusSchema, status, before)) this.#moved(status);
  }

  #hasNotStarted({ state }: TaskStatus): boolean {
    return (
      (state === TaskState.FAILED || state === TaskState.REJECTED) && this.#task.status?.state !== TaskState.RUNNING
    );
  }

  /** The host may be the reason why a task does not start. The next heartbeat then keeps other tasks away. */
  async #explained(status: TaskStatus): Promise<TaskStatus> {
    const unfit = await this.#options.fitness?.check();
    return unfit ? { ...status, err: `${status.err} (this node cannot start tasks: ${unfit.subject})` } : status;
  }

  #moved(status: TaskStatus): void {
    const task = { ...this.#task, status };
    this.#task = task;
    this.#options.logger.debug(
      { task: task.id, state: status.state, message: status.message, err: status.err },
      'task',
    );
    this.#logFailure(status);
    this.#options.changed(task, status);
  }

  #logFailure({ state, err }: TaskStatus): void {
    if (state !== TaskState.FAILED && state !== TaskState.REJECTED) return;
    const { id, serviceAnnotations, slot, nodeId } = this.#task;
    const task = `${serviceAnnotations?.name ?? ''}.${slot || nodeId}`;
    const outcome = state === TaskState.FAILED ? 'failed' : 'was rejected';
    const reason = withoutOutput(err);
    this.#options.failures.warn(`${task} ${reason}`, { task, id, reason }, `a task ${outcome}`);
  }
}
