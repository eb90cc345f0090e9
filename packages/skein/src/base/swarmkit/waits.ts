/** The typed reasons beside the words of a status. */
import { create } from '@bufbuild/protobuf';
import { setbackInWords, waitsInWords } from '../containers/older-words.ts';
import { type Wait, waitAmong, wordsFor } from '../containers/task-waits.ts';
import { TaskState, type TaskStatus, type TaskWait, TaskWaitSchema, type UpdateStatus } from './gen/types_pb.js';

export const storedWaits = (...waits: readonly (Wait | undefined)[]): TaskWait[] =>
  waits.flatMap((wait) =>
    wait ? create(TaskWaitSchema, wait.kind === 'no-node' ? { ...wait, refusals: [...wait.refusals] } : wait) : [],
  );

/** A daemon of 0.5.0 passes the field on unread, also when it changes the words. @returns those that the words still have. */
export const currentWaits = ({ waits, err, message }: TaskStatus): TaskWait[] =>
  waits.filter((wait) => `${err}\n${message}`.includes(wordsFor(wait as Wait)));

export function waitsOf(status: TaskStatus | undefined): readonly Wait[] {
  if (!status || status.state > TaskState.RUNNING) return [];
  const typed = currentWaits(status) as Wait[];
  return typed.length > 0 ? typed : waitsInWords(status.err, status.message);
}

/** @param detail what the successor of a running task lacks, if anything. It follows the task's own error. */
export function withSuccessorWait(status: TaskStatus, detail: string | undefined): TaskStatus {
  const waits = waitsOf(status);
  const former = waitAmong(waits, 'successor');
  const own = former ? status.err.replace(wordsFor(former), '').replace(/; $/, '') : status.err;
  const next = detail ? ({ kind: 'successor', detail } as const) : undefined;
  const err = [own, next && wordsFor(next)].filter(Boolean).join('; ');
  return { ...status, err, waits: storedWaits(...waits.filter((wait) => wait !== former), next) };
}

export type Setback = Pick<UpdateStatus, 'rollbackCause' | 'lackedSuccessor'>;

/** @returns what has ended an update. */
export function setbackOf(status: UpdateStatus | undefined): Setback {
  const { message = '', rollbackCause = '', lackedSuccessor = false } = status ?? {};
  const isTyped = (rollbackCause !== '' || lackedSuccessor) && message.includes(rollbackCause);
  return isTyped ? { rollbackCause, lackedSuccessor } : setbackInWords(message);
}
