import { clone, create, equals } from '@bufbuild/protobuf';
import { timestampFromMs } from '@bufbuild/protobuf/wkt';
import { Backoff, type Clock, delay, errorText, type Logger, paces, RepeatedMessages } from '../../base/index.ts';
import { equalButStatus } from '../../base/swarmkit/equality.ts';
import {
  type AssignmentChange,
  AssignmentChange_AssignmentAction,
  type PolicyRules,
  type ProxyConfig,
  type ServiceListChange,
} from '../../base/swarmkit/gen/dispatcher_pb.js';
import { type Config, type Secret, type Task, TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { TaskState, type TaskStatus, TaskStatusSchema } from '../../base/swarmkit/gen/types_pb.js';
import type { TaskDatabase } from './task-database.ts';
import { TaskManager } from './task-manager.ts';
import type { Dependencies, Executor, TaskController, Unfit } from './types.ts';

export interface WorkerOptions {
  readonly executor: Executor;
  readonly database: TaskDatabase;
  readonly clock: Clock;
  readonly logger: Logger;
  /** A task has a new status. */
  readonly report: (taskId: string, status: TaskStatus) => void;
  /** This host started to manage a task. */
  readonly started: (manager: TaskManager) => void;
  /** IDs of tasks whose containers stopped with this host's former engine. */
  readonly handedOver?: ReadonlySet<string>;
}

/**
 * Makes this host's tasks match the manager's assignments. BOUNDED by the assignments: one entry per task, secret or
 * config.
 */
export class Worker implements Dependencies {
  readonly #options: WorkerOptions;
  readonly #managers = new Map<string, TaskManager>();
  /** Tasks for which the executor could not create a controller. They have a final status. */
  readonly #rejected = new Map<string, Task>();
  /**
   * Stored tasks whose containers had not started before the restart. They wait until the manager assigns them again. It
   * may have replaced them meanwhile, and it has their secrets and configs.
   */
  readonly #waiting = new Map<string, Task>();
  /** The last version of each assigned task that this process could store. */
  readonly #stored = new Map<string, Task>();
  readonly #removals = new Map<string, Promise<void>>();
  readonly #secrets = new Map<string, Secret>();
  readonly #configs = new Map<string, Config>();
  readonly #closing = new AbortController();
  readonly #failures: RepeatedMessages;

  constructor(options: WorkerOptions) {
    this.#options = options;
    this.#failures = new RepeatedMessages(options.logger);
  }

  get unfit(): Unfit | undefined {
    return this.#options.executor.fitness?.unfit;
  }

  /** The tasks of this host, and whether it is still removing others. */
  get present(): { ids: string[]; isRemoving: boolean } {
    return { ids: this.#taskIds(), isRemoving: this.#removals.size > 0 };
  }

  secret(id: string): Secret | undefined {
    return this.#secrets.get(id);
  }

  config(id: string): Config | undefined {
    return this.#configs.get(id);
  }

  /** Continues with the stored tasks: adopts running ones and removes those that are no longer assigned. */
  start(): void {
    for (const { task, assigned } of this.#options.database.tasks()) {
      if (assigned && this.#isAboutToStart(task)) this.#waiting.set(task.id, task);
      else if (assigned) this.#manage(task);
      else this.#remove(task, this.#makeController(task));
    }
  }

  managers(): TaskManager[] {
    return [...this.#managers.values()];
  }

  /** Applies the policy rules of a message. Its tasks must wait for that. */
  async setPolicy(rules: PolicyRules | undefined): Promise<void> {
    await this.#options.executor.setPolicy?.(rules);
  }

  setServices(change: ServiceListChange | undefined, isComplete: boolean): void {
    this.#options.executor.setServices?.(change, isComplete);
  }

  setProxy(config: ProxyConfig): void {
    this.#options.executor.setProxy?.(config);
  }

  /** Applies a COMPLETE message: it lists all assignments, and everything else is removed. Each session begins with one. */
  assign(changes: readonly AssignmentChange[]): void {
    const updates = changes.filter(({ action }) => action === AssignmentChange_AssignmentAction.UPDATE);
    this.#secrets.clear();
    this.#configs.clear();
    const listed = new Set<string>();
    for (const { assignment } of updates) {
      if (assignment?.item.case !== 'task') continue;
      listed.add(assignment.item.value.id);
      this.#reportIfMissed(assignment.item.value);
    }
    // Old tasks first, so a crash in between never leaves a task and its replacement both wanted.
    for (const id of this.#taskIds()) if (!listed.has(id)) this.#unassign(id);
    this.update(updates);
  }

  /** Applies an INCREMENTAL message: secrets and configs first, then tasks that stop, then the others. */
  update(changes: readonly AssignmentChange[]): void {
    for (const change of changes) this.#applyDependency(change);
    const starting: Task[] = [];
    for (const { action, assignment } of changes) {
      if (assignment?.item.case !== 'task') continue;
      const task = assignment.item.value;
      if (action === AssignmentChange_AssignmentAction.REMOVE) this.#unassign(task.id);
      else if (task.desiredState >= TaskState.SHUTDOWN) this.#assignTask(task);
      else starting.push(task);
    }
    for (const task of starting) this.#assignTask(task);
  }

  /** Stops managing the tasks. Their containers keep running. */
  async close(): Promise<void> {
    this.#closing.abort(new Error('worker closed'));
    await Promise.all([...this.#managers.values()].map((manager) => manager.close()));
    await Promise.all(this.#removals.values());
  }

  /** Shuts down and removes every task (`swarm leave`). @returns when all are removed or given up. */
  async removeAll(): Promise<void> {
    for (const id of this.#taskIds()) this.#unassign(id);
    await Promise.all(this.#removals.values());
  }

  /** Shuts every task down, and keeps its container. */
  stopAll(): void {
    for (const manager of this.#managers.values())
      manager.update({ ...manager.task, desiredState: TaskState.SHUTDOWN });
  }

  /** A leader may have died before it stored a report. Reporting all tasks would keep the next one busy for seconds. */
  #reportIfMissed({ id, status: stored }: Task): void {
    const own = (this.#managers.get(id)?.task ?? this.#rejected.get(id) ?? this.#waiting.get(id))?.status;
    if (own === undefined) return;
    const { appliedBy, appliedAt } = own;
    const isStored = stored !== undefined && equals(TaskStatusSchema, own, { ...stored, appliedBy, appliedAt });
    if (!isStored) this.#options.report(id, own);
  }

  #isAboutToStart(task: Task): boolean {
    const isWanted = task.desiredState < TaskState.SHUTDOWN && (task.status?.state ?? 0) < TaskState.RUNNING;
    return isWanted && task.spec?.runtime.case === 'container' && !this.#options.executor.hasStarted(task);
  }

  #taskIds(): string[] {
    return [...this.#managers.keys(), ...this.#rejected.keys(), ...this.#waiting.keys()];
  }

  #applyDependency({ action, assignment }: AssignmentChange): void {
    const item = assignment?.item;
    const removed = action === AssignmentChange_AssignmentAction.REMOVE;
    if (item?.case === 'secret') {
      if (removed) this.#secrets.delete(item.value.id);
      else this.#secrets.set(item.value.id, item.value);
    } else if (item?.case === 'config') {
      if (removed) this.#configs.delete(item.value.id);
      else this.#configs.set(item.value.id, item.value);
    }
  }

  /** A task of the former engine begins again. The manager ignores the states below the one that it knows. */
  #rewound(task: Task): Task {
    const isAlive = task.desiredState < TaskState.SHUTDOWN && (task.status?.state ?? 0) <= TaskState.RUNNING;
    if (!isAlive || !this.#options.handedOver?.has(task.id)) return task;
    return Object.assign(clone(TaskSchema, task), { status: create(TaskStatusSchema, { state: TaskState.ASSIGNED }) });
  }

  #assignTask(assigned: Task): void {
    const task = this.#rewound(assigned);
    const manager = this.#managers.get(task.id);
    const pending = this.#removals.get(task.id);
    if (manager === undefined && pending !== undefined) {
      void pending.then(() => this.#assignLater(task));
      return;
    }
    if (manager === undefined && this.#rejected.has(task.id)) return;
    // Each session repeats all tasks, and each write waits for the disk.
    const stored = this.#stored.get(task.id);
    if (stored !== undefined && equalButStatus(stored, task)) return;
    this.#stored.delete(task.id);
    const failure = this.#store(task.id, (database) => {
      database.putTask(task, task.status ?? create(TaskStatusSchema));
      this.#stored.set(task.id, task);
    });
    const waiting = this.#waiting.get(task.id);
    // After a crash, nobody would know the container of a task that is not stored.
    if (failure && !manager && !waiting && (task.status?.state ?? TaskState.NEW) <= TaskState.ASSIGNED) {
      this.#reject(task, new Error(`this node cannot store the task: ${errorText(failure)}`));
      return;
    }
    this.#waiting.delete(task.id);
    if (waiting?.status) this.#manage(resumed(task, waiting.status));
    else if (manager === undefined) this.#manage(task);
    else manager.update(task);
  }

  /** Assigns a task again after its removal has finished. */
  #assignLater(task: Task): void {
    if (this.#closing.signal.aborted) return;
    try {
      this.#assignTask(task);
    } catch (error) {
      this.#options.logger.error({ err: error, task: task.id }, 'could not assign the task again');
    }
  }

  #manage(task: Task): void {
    const controller = this.#makeController(task);
    if (controller instanceof Error) {
      this.#reject(task, controller);
      return;
    }
    const { clock, logger } = this.#options;
    const manager = new TaskManager({
      task,
      controller,
      clock,
      logger,
      failures: this.#failures,
      fitness: this.#options.executor.fitness,
      changed: ({ id }, status) => this.#changed(id, status),
    });
    this.#managers.set(task.id, manager);
    this.#options.started(manager);
  }

  #makeController(task: Task): TaskController | Error {
    try {
      return this.#options.executor.controller(task, this);
    } catch (error) {
      return error instanceof Error ? error : new Error(String(error));
    }
  }

  #reject(task: Task, error: Error): void {
    const rejected = clone(TaskSchema, task);
    const known = task.status ?? create(TaskStatusSchema);
    if (known.state <= TaskState.RUNNING) {
      rejected.status = create(TaskStatusSchema, {
        state: TaskState.REJECTED,
        message: 'resolving controller failed',
        err: errorText(error),
        timestamp: timestampFromMs(this.#options.clock.date()),
      });
      this.#changed(task.id, rejected.status);
    }
    this.#rejected.set(task.id, rejected);
  }

  #changed(taskId: string, status: TaskStatus): void {
    this.#store(taskId, (database) => database.putStatus(taskId, status));
    this.#options.report(taskId, status);
  }

  /**
   * Tasks have to stop and to report also when the disk is full: one of them may be filling it. After a restart, the step
   * is repeated, and the manager sends the assignments again. @returns why the change was not stored.
   */
  #store(taskId: string, change: (database: TaskDatabase) => void): unknown {
    try {
      change(this.#options.database);
      return undefined;
    } catch (error) {
      this.#options.logger.error({ err: error, task: taskId }, 'could not store the task');
      void this.#options.executor.fitness?.check();
      return error;
    }
  }

  #unassign(taskId: string): void {
    const manager = this.#managers.get(taskId);
    const rejected = this.#rejected.get(taskId);
    const waiting = this.#waiting.get(taskId);
    this.#managers.delete(taskId);
    this.#stored.delete(taskId);
    this.#rejected.delete(taskId);
    this.#waiting.delete(taskId);
    this.#store(taskId, (database) => database.unassign(taskId));
    if (manager !== undefined) this.#remove(manager.task, manager.controller, manager);
    else if (waiting !== undefined) this.#remove(waiting, this.#makeController(waiting));
    else if (rejected !== undefined) this.#store(taskId, (database) => database.delete(taskId));
  }

  #remove(task: Task, controller: TaskController | Error, manager?: TaskManager): void {
    const removed = this.#removeTask(task, controller, manager).finally(() => this.#removals.delete(task.id));
    this.#removals.set(task.id, removed);
  }

  /** Shuts the task down and removes it completely. Retries until that succeeds. Never rejects. */
  async #removeTask(task: Task, controller: TaskController | Error, manager?: TaskManager): Promise<void> {
    const { clock, logger, database } = this.#options;
    const signal = this.#closing.signal;
    if (!(controller instanceof Error))
      controller.update(Object.assign(clone(TaskSchema, task), { desiredState: TaskState.REMOVE }));
    await manager?.close();
    for (const backoff = new Backoff(paces.patient); !signal.aborted;) {
      const pauseMs = backoff.next();
      try {
        if (controller instanceof Error) throw controller;
        await controller.shutdown(signal);
        await controller.remove(signal);
        database.delete(task.id);
        return;
      } catch (error) {
        logger.warn(
          { task: task.id, error: errorText(error) },
          `cannot remove the task; next attempt in ${pauseMs} ms`,
        );
      }
      await delay(clock, pauseMs, signal).catch(() => {});
    }
  }
}

/** On a full disk, an earlier daemon may have reported the task's end without storing it. Such a task only cleans up. */
function resumed(task: Task, stored: TaskStatus): Task {
  const hasEnded = (task.status?.state ?? TaskState.NEW) > TaskState.RUNNING;
  const desiredState = hasEnded ? Math.max(task.desiredState, TaskState.SHUTDOWN) : task.desiredState;
  return Object.assign(clone(TaskSchema, task), { status: stored, desiredState });
}
