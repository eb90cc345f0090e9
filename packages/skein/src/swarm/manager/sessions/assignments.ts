import { create } from '@bufbuild/protobuf';
import { equalButStatus } from '../../../base/swarmkit/equality.ts';
import {
  type Assignment,
  type AssignmentChange,
  AssignmentChange_AssignmentAction,
  AssignmentChangeSchema,
} from '../../../base/swarmkit/gen/dispatcher_pb.js';
import { ConfigSchema, SecretSchema, type Task, TaskSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { ResourceType, TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/types.ts';
import { stateOf } from '../model/tasks.ts';

type Item = NonNullable<Assignment['item']>;
type DependencyKind = 'secret' | 'config';

/**
 * The assignments of one node, and the changes since the last message (swarmkit manager/dispatcher/assignments.go). A
 * secret or config is sent with the first task that needs it, and removed with the last. BOUNDED by the node's tasks
 * and their references.
 */
export class AssignmentSet {
  readonly #tasks = new Map<string, Task>();
  /** The tasks that use each dependency, by `kind/id`. */
  readonly #users = new Map<string, Set<string>>();
  readonly #changes = new Map<string, AssignmentChange>();
  readonly #withheld = new Set<string>();
  readonly #withholds: (task: Task) => boolean;

  /** @param withholds whether a task that was not sent yet has to wait for `retryWithheld`. */
  constructor(withholds = (_task: Task): boolean => false) {
    this.#withholds = withholds;
  }

  get changeCount(): number {
    return this.#changes.size;
  }

  /** @returns the changes since the last call. The receiver sorts them. */
  takeChanges(): AssignmentChange[] {
    const changes = [...this.#changes.values()];
    this.#changes.clear();
    return changes;
  }

  /** Adds a created or changed task of the node. */
  update(task: Task, transaction: ReadTransaction): void {
    const state = stateOf(task);
    if (state < TaskState.ASSIGNED) return;
    const known = this.#tasks.get(task.id);
    if (known === undefined && this.#withholds(task)) {
      this.#withheld.add(task.id);
      return;
    }
    this.#withheld.delete(task.id);
    this.#tasks.set(task.id, task);
    if (known === undefined) {
      if (state <= TaskState.RUNNING) this.#acquire(task, transaction);
    } else if (state > TaskState.ASSIGNED && equalButStatus(known, task)) {
      if (state > TaskState.RUNNING) this.#release(task);
      return;
    }
    this.#change(`task/${task.id}`, AssignmentChange_AssignmentAction.UPDATE, { case: 'task', value: task });
  }

  retryWithheld(transaction: ReadTransaction): void {
    for (const id of [...this.#withheld]) {
      const task = transaction.get('task', id);
      if (task) this.update(task, transaction);
    }
  }

  /** Removes a deleted task of the node. */
  remove(taskId: string): void {
    this.#withheld.delete(taskId);
    const task = this.#tasks.get(taskId);
    if (task === undefined) return;
    this.#tasks.delete(taskId);
    const item: Item = { case: 'task', value: create(TaskSchema, { id: taskId }) };
    this.#change(`task/${taskId}`, AssignmentChange_AssignmentAction.REMOVE, item);
    this.#release(task);
  }

  #acquire(task: Task, transaction: ReadTransaction): void {
    for (const { kind, id } of dependenciesOf(task)) {
      const key = `${kind}/${id}`;
      const users = this.#users.get(key) ?? new Set();
      if (users.size === 0) {
        const item = readDependency(transaction, kind, id);
        if (item === undefined) continue;
        this.#change(key, AssignmentChange_AssignmentAction.UPDATE, item);
      }
      this.#users.set(key, users.add(task.id));
    }
  }

  #release(task: Task): void {
    for (const { kind, id } of dependenciesOf(task)) {
      const key = `${kind}/${id}`;
      const users = this.#users.get(key);
      if (users?.delete(task.id) !== true || users.size > 0) continue;
      this.#users.delete(key);
      const item: Item =
        kind === 'secret'
          ? { case: 'secret', value: create(SecretSchema, { id }) }
          : { case: 'config', value: create(ConfigSchema, { id }) };
      this.#change(key, AssignmentChange_AssignmentAction.REMOVE, item);
    }
  }

  #change(key: string, action: AssignmentChange_AssignmentAction, item: Item): void {
    this.#changes.set(key, create(AssignmentChangeSchema, { action, assignment: { item } }));
  }
}

/** Secrets from drivers are not in the store and are skipped. The task then fails with the secret's name. */
function readDependency(transaction: ReadTransaction, kind: DependencyKind, id: string): Item | undefined {
  if (kind === 'config') {
    const value = transaction.get('config', id);
    return value && { case: 'config', value };
  }
  const value = transaction.get('secret', id);
  return value === undefined || value.spec?.driver !== undefined ? undefined : { case: 'secret', value };
}

/** The container and `resource_references` may both name a dependency. */
function* dependenciesOf({ spec }: Task): Generator<{ kind: DependencyKind; id: string }> {
  if (spec?.runtime.case === 'container') {
    for (const { secretId } of spec.runtime.value.secrets) yield { kind: 'secret', id: secretId };
    for (const { configId } of spec.runtime.value.configs) yield { kind: 'config', id: configId };
  }
  for (const { resourceId, resourceType } of spec?.resourceReferences ?? []) {
    if (resourceType === ResourceType.SECRET) yield { kind: 'secret', id: resourceId };
    if (resourceType === ResourceType.CONFIG) yield { kind: 'config', id: resourceId };
  }
}
