import { clone, create, equals } from '@bufbuild/protobuf';
import { errorText, KeyedQueue, type Logger } from '../../base/index.ts';
import type { Task } from '../../base/swarmkit/gen/objects_pb.js';
import { EndpointSpecSchema, type TaskSpec, TaskSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import { TaskState } from '../../base/swarmkit/gen/types_pb.js';
import type { ContainerRuntime, RunningContainer } from '../../runtime/container/types.ts';
import { TemporaryError } from '../../swarm/agent/types.ts';
import { mustWaitFor } from '../../swarm/spec/index.ts';
import { containerIdOf, slotOf, swarmLabels, taskLabel } from './names.ts';

/**
 * Prevents two tasks of the same slot from running at once on this host: both would write to the same volumes. It checks
 * the containers themselves, and so includes those of an earlier daemon and of tasks that no manager knows.
 *
 * The only exception is an update with `start-first`, unless the task has to be the only writer of a volume. Such a task also
 * waits for the stopping writers of other slots.
 */
export class ExclusiveSlots {
  readonly #runtime: Pick<ContainerRuntime, 'running' | 'stop' | 'volumes'>;
  readonly #logger: Logger;
  /** The tasks that this host manages, by container ID. BOUNDED by the assignments and unfinished removals. */
  readonly #tasks = new Map<string, Task>();
  /** Running containers that no manager will have stopped. BOUNDED by the containers on this host. */
  readonly #leftovers = new Map<string, { isStopping: boolean; failure: string }>();
  readonly #starts = new KeyedQueue();

  constructor(runtime: Pick<ContainerRuntime, 'running' | 'stop' | 'volumes'>, logger: Logger) {
    this.#runtime = runtime;
    this.#logger = logger;
  }

  /** Registers a task or its new desired state. The task's controller stops its container. */
  manage(task: Task): void {
    this.#tasks.set(containerIdOf(task.id), task);
  }

  /** Forgets a task whose container has been removed. */
  forget(task: Task): void {
    this.#tasks.delete(containerIdOf(task.id));
  }

  /** @returns whether the container of a task runs that this host does not manage. */
  hasUnknownTasks(): boolean {
    return this.#runtime.running().some(({ id, labels }) => taskLabel.taskId in labels && !this.#tasks.has(id));
  }

  /**
   * Runs `start`, which starts the task's container, unless another container of its slot runs.
   * @param kept the anonymous volumes that the slot keeps. @throws TemporaryError that names the other task.
   */
  async start(task: Task, kept: readonly string[], signal: AbortSignal, start: () => Promise<void>): Promise<void> {
    const slot = slotOf(swarmLabels(task));
    await this.#starts.run(slot, async () => {
      signal.throwIfAborted();
      for (const other of this.#runtime.running()) {
        if (other.id === containerIdOf(task.id) || other.labels[taskLabel.taskId] === undefined) continue;
        if (slotOf(other.labels) === slot) this.#mustNotPrecede(other, task, kept);
        this.#mustNotWrite(other, task);
      }
      await start();
    });
  }

  /** @returns the containers of the tasks that stop, or that `task` waits to replace. */
  leaving(task: Task): string[] {
    const slot = slotOf(swarmLabels(task));
    const isReplaced = (other: Task): boolean =>
      task.desiredState === TaskState.READY && slotOf(swarmLabels(other)) === slot;
    return [...this.#tasks].flatMap(([id, other]) =>
      other.id !== task.id && (!isWanted(other) || isReplaced(other)) ? id : [],
    );
  }

  /** @throws TemporaryError while `other` has to stop first. */
  #mustNotPrecede(other: RunningContainer, task: Task, kept: readonly string[]): void {
    const known = this.#tasks.get(other.id);
    const mayOverlap = !task.expectedVolumes.some(({ isExclusive }) => isExclusive);
    const startsFirst = known !== undefined && mayOverlap && isWanted(known) && isUpdateOf(task, known);
    // The manager does not know such a volume of a global service, so it would never stop the other task.
    if (startsFirst && !kept.some((name) => this.#runtime.volumes.users(name).includes(other.id))) return;
    const failure = known && !startsFirst ? '' : this.#stopLeftover(other.id);
    const id = other.labels[taskLabel.taskId] ?? '';
    throw new TemporaryError(
      `waiting for task ${id} of the same slot to stop on this node${failure && `: ${failure}`}`,
    );
  }

  /** @throws TemporaryError while `other` has to release a volume first. */
  #mustNotWrite(other: RunningContainer, task: Task): void {
    const busy = task.expectedVolumes.find(
      (own) =>
        this.#runtime.volumes.users(own.volume).includes(other.id) && mustWaitFor(task, own, this.#tasks.get(other.id)),
    );
    if (busy)
      throw new TemporaryError(
        `waiting for task ${other.labels[taskLabel.taskId]} to stop: it writes to volume ${busy.volume}`,
      );
  }

  /** Begins to stop a container that no manager will have stopped. @returns why the last attempt failed, '' if none did. */
  #stopLeftover(id: string): string {
    const leftover = this.#leftovers.get(id) ?? { isStopping: false, failure: '' };
    if (leftover.isStopping) return leftover.failure;
    leftover.isStopping = true;
    this.#leftovers.set(id, leftover);
    this.#logger.warn({ container: id }, 'stopping a container that is in the way of the next task of its slot');
    this.#runtime.stop(id).then(
      () => this.#leftovers.delete(id),
      (error: unknown) => Object.assign(leftover, { isStopping: false, failure: errorText(error) }),
    );
    return leftover.failure;
  }
}

function isWanted({ desiredState }: Task): boolean {
  return desiredState <= TaskState.COMPLETE;
}

/**
 * @returns whether a task was created by an update of the other one's service. Its version does not tell, as scaling
 * changes that too. Placement and registry credentials do not matter, because they replace no running task.
 */
function isUpdateOf(task: Task, other: Task): boolean {
  const endpointOf = ({ endpoint }: Task) => endpoint?.spec ?? create(EndpointSpecSchema);
  return (
    !equals(TaskSpecSchema, withoutPlacement(task), withoutPlacement(other)) ||
    !equals(EndpointSpecSchema, endpointOf(task), endpointOf(other))
  );
}

function withoutPlacement({ spec }: Task): TaskSpec {
  const copy = clone(TaskSpecSchema, spec ?? create(TaskSpecSchema));
  copy.placement = undefined;
  if (copy.runtime.case === 'container') copy.runtime.value.pullOptions = undefined;
  return copy;
}
