/** Counts the restarts of a slot. The count of deleted tasks is kept in one that stays, so a new leader has it too. */
import { clone, create } from '@bufbuild/protobuf';
import { durationMs } from '@bufbuild/protobuf/wkt';
import { DeletedAttemptsSchema, type Task, TaskSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { WriteTransaction } from '../../store/index.ts';
import { byAge } from '../data/slots.ts';
import { createdMs, versionOf } from '../model/tasks.ts';

const windowMs = ({ spec }: Task): number => (spec?.restart?.window ? durationMs(spec.restart.window) : 0);

/** @returns those of a slot's tasks that count towards the same limit as `task`. */
const seriesOf = (tasks: readonly Task[], task: Task): Task[] =>
  tasks.filter(
    (other) =>
      other.desiredState < TaskState.REMOVE &&
      versionOf(other) === versionOf(task) &&
      other.jobIteration?.index === task.jobIteration?.index,
  );

/** @returns how many tasks these stand for. */
const countOf = (tasks: readonly Task[]): number =>
  tasks.reduce((sum, { deletedAttempts }) => sum + 1 + Number(deletedAttempts?.count ?? 0n), 0);

/** @returns when the tasks that these stand for were created, if that was after `since`. */
const timesOf = (tasks: readonly Task[], since: number): number[] =>
  tasks
    .flatMap((task) => [...(task.deletedAttempts?.created ?? []).map(Number), createdMs(task)])
    .filter((time) => time > since);

/** @returns how often a slot was restarted with the spec of `task`, within the window of its restart policy. */
export function restartsOf(tasks: readonly Task[], task: Task, now: number): number {
  const series = seriesOf(tasks, task);
  // The first task is no restart.
  const restarts = Math.max(countOf(series) - 1, 0);
  return windowMs(task) === 0 ? restarts : Math.min(restarts, timesOf(series, now - windowMs(task)).length);
}

/** Lets the oldest task that a slot keeps of each series stand for the deleted ones. */
export function keepAttempts(tx: WriteTransaction, kept: readonly Task[], deleted: readonly Task[], now: number): void {
  let left = deleted;
  for (const stored of kept.filter(({ desiredState }) => desiredState < TaskState.REMOVE).sort(byAge)) {
    const limit = Number(stored.spec?.restart?.maxAttempts ?? 0n);
    const gone = limit > 0 ? seriesOf(left, stored) : [];
    if (gone.length === 0) continue;
    left = left.filter((task) => !gone.includes(task));
    const earlier = stored.deletedAttempts ?? create(DeletedAttemptsSchema);
    const since = windowMs(stored) === 0 ? Infinity : now - windowMs(stored);
    const times = [...earlier.created.map(Number).filter((time) => time > since), ...timesOf(gone, since)];
    const task = clone(TaskSchema, stored);
    task.deletedAttempts = create(DeletedAttemptsSchema, {
      count: earlier.count + BigInt(countOf(gone)),
      created: times
        .sort((a, b) => a - b)
        .slice(-limit)
        .map(BigInt),
    });
    tx.update('task', task);
  }
}
