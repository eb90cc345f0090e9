/** The record of a replacement, which the task that leaves carries (docs/adr/0037-replacement.md). */
import { create, type MessageInitShape } from '@bufbuild/protobuf';
import {
  type Replacement_Cause as Cause,
  Replacement_CauseSchema as CauseSchema,
  Replacement_Order as Order,
  Replacement_Pace as Pace,
  Replacement_Phase as Phase,
  type Replacement,
  ReplacementSchema,
  type Task,
} from '../../../base/swarmkit/gen/objects_pb.js';
import type { WriteTransaction } from '../../store/index.ts';

export { type Cause, Order, Pace, Phase };

export type Leaving = Task & { readonly replacement: Replacement };

export const defineCause = (rules: MessageInitShape<typeof CauseSchema>): Cause => create(CauseSchema, rules);

export const isLeaving = (task: Task): task is Leaving => (task.replacement?.phase ?? Phase.DONE) < Phase.DONE;
export const paceOf = ({ replacement }: Task): Pace => replacement?.cause?.pace ?? Pace.AT_ONCE;
export const isQueued = (task: Task): boolean => isLeaving(task) && paceOf(task) === Pace.QUEUE;

/** @returns whether the replacement is open, and has its successor. */
export const hasBegun = (task: Task): boolean => isLeaving(task) && task.replacement.phase > Phase.PREPARE;

/** @returns whether the task has a successor although it works, and has the present spec. */
export const isDisplaced = (task: Task): boolean => isQueued(task) && hasBegun(task);

/** @returns whether a cause with a higher rank is about to replace the task. */
export const isOutranked = (task: Task, { rank }: Cause): boolean =>
  isLeaving(task) && !hasBegun(task) && (task.replacement.cause?.rank ?? 0) > rank;

/** Changes the task's record, or begins one if `change` has another cause. An unchanged record is not written. */
export function record(
  tx: WriteTransaction,
  id: string,
  now: number,
  change: { readonly phase: Phase; readonly cause?: Cause; readonly next?: string; readonly error?: string },
): void {
  const task = tx.get('task', id);
  if (!task) return;
  const stored = isLeaving(task) ? task.replacement : undefined;
  const before = change.cause && change.cause.name !== stored?.cause?.name ? undefined : stored;
  const { phase, cause = before?.cause, next = phase > Phase.PREPARE ? before?.next : '', error = '' } = change;
  if (before?.phase === phase && before.next === next && before.sinceMs <= now) return;
  // Somebody may have set the clock back.
  const sinceMs = before?.phase === phase ? Math.min(before.sinceMs, now) : now;
  if (cause)
    tx.update('task', { ...task, replacement: create(ReplacementSchema, { cause, phase, sinceMs, next, error }) });
}

export function dropRecord(tx: WriteTransaction, id: string): void {
  const task = tx.get('task', id);
  if (task?.replacement) tx.update('task', { ...task, replacement: undefined });
}
