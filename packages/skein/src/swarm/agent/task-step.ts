import { clone, create, equals } from '@bufbuild/protobuf';
import { timestampFromMs } from '@bufbuild/protobuf/wkt';
import { type PlainWait, stepKinds, wordsFor } from '../../base/containers/task-waits.ts';
import { errorText } from '../../base/index.ts';
import type { Task } from '../../base/swarmkit/gen/objects_pb.js';
import {
  ContainerStatusSchema,
  TaskState,
  type TaskStatus,
  TaskStatusSchema,
} from '../../base/swarmkit/gen/types_pb.js';
import { storedWaits } from '../../base/swarmkit/waits.ts';
import { ContainerFailure, type TaskController, TemporaryError } from './types.ts';

/** The result of one step. */
export interface StepOutcome {
  /** `moved`: continue at once. `paused`: wait until the task changes. `retry`: repeat the step later. */
  readonly kind: 'moved' | 'paused' | 'retry';
  readonly status: TaskStatus;
  /** Why the step is repeated. */
  readonly cause?: unknown;
}

/** Time limit for reading facts about a container. */
const factsTimeoutMs = 5_000;

/**
 * Runs the next step of a task (swarmkit agent/exec/controller.go: Do), in this order of states:
 *
 *     ≤ ASSIGNED → ACCEPTED → PREPARING → READY → STARTING → RUNNING → COMPLETE
 *
 * A task pauses when it reaches its desired state, but PREPARING, STARTING and RUNNING are always completed. A desired
 * state of SHUTDOWN or REMOVE stops the container. A fatal error leads to REJECTED before STARTING, and to FAILED from
 * then on.
 * @param now returns ms since the epoch. Called when the step ends; for RUNNING, that is when the container exits.
 * @returns the new status, whose state is never lower than the task's.
 */
export async function step(
  task: Task,
  controller: TaskController,
  signal: AbortSignal,
  now: () => number,
): Promise<StepOutcome> {
  const current = task.status ?? create(TaskStatusSchema);
  const move = transitionOf(current.state, task.desiredState, controller);
  if (move === undefined) return { kind: 'paused', status: current };
  let status: TaskStatus;
  try {
    await move.action(signal);
    status = Object.assign(clone(TaskStatusSchema, current), {
      state: move.to,
      message: move.message,
      err: '',
      waits: [],
    });
  } catch (error) {
    if (signal.aborted) return { kind: 'retry', status: current, cause: error };
    if (error instanceof TemporaryError) return { kind: 'retry', status: withError(current, error), cause: error };
    const state = current.state < TaskState.STARTING ? TaskState.REJECTED : TaskState.FAILED;
    const err = error instanceof ContainerFailure ? error.message : errorText(error);
    status = Object.assign(clone(TaskStatusSchema, current), { state, err, waits: [] });
  }
  if (status.state >= TaskState.STARTING && status.state !== TaskState.REJECTED) await addFacts(status, controller);
  if (!equals(TaskStatusSchema, status, current)) status.timestamp = timestampFromMs(now());
  return { kind: 'moved', status };
}

/** Adds the reason for a delay to the status. A repeated reason changes nothing. */
function withError(status: TaskStatus, error: TemporaryError): TaskStatus {
  return Object.assign(clone(TaskStatusSchema, status), { err: errorText(error), waits: storedWaits(error.wait) });
}

/** Adds the reason of a long step to dockerd's message, in place of an earlier one. */
export function withStep(status: TaskStatus, step: PlainWait | undefined): TaskStatus {
  const message = [status.message.split(': ')[0], step?.detail].filter(Boolean).join(': ');
  const others = status.waits.filter(({ kind }) => !stepKinds.some((each) => each === kind));
  return { ...status, message, waits: [...others, ...storedWaits(step)] };
}

interface Transition {
  readonly to: TaskState;
  readonly message: string;
  readonly action: (signal: AbortSignal) => Promise<void>;
}

const nothing = async () => {};

function transitionOf(state: TaskState, desired: TaskState, controller: TaskController): Transition | undefined {
  if (desired >= TaskState.SHUTDOWN) {
    if (state >= TaskState.COMPLETE) return undefined;
    return { to: TaskState.SHUTDOWN, message: 'shutdown', action: (signal) => controller.shutdown(signal) };
  }
  if (state > desired) return undefined;
  switch (state) {
    case TaskState.PREPARING:
      return { to: TaskState.READY, message: 'prepared', action: (signal) => controller.prepare(signal) };
    case TaskState.STARTING:
      return { to: TaskState.RUNNING, message: 'started', action: (signal) => controller.start(signal) };
    case TaskState.RUNNING:
      return { to: TaskState.COMPLETE, message: 'finished', action: (signal) => controller.wait(signal) };
    default:
      break;
  }
  if (state >= desired) return undefined;
  switch (state) {
    case TaskState.ACCEPTED:
      return { to: TaskState.PREPARING, message: 'preparing', action: nothing };
    case TaskState.READY:
      return { to: TaskState.STARTING, message: 'starting', action: nothing };
    default:
      return state <= TaskState.ASSIGNED ? { to: TaskState.ACCEPTED, message: 'accepted', action: nothing } : undefined;
  }
}

/** Adds container and ports if they are known. An error here does not change the state. */
export async function addFacts(status: TaskStatus, controller: TaskController): Promise<void> {
  const { lateness, ...facts } = (await withinTime(controller.containerFacts())) ?? {};
  if ('containerId' in facts) {
    status.container = create(ContainerStatusSchema, { ...facts, isLate: lateness !== undefined });
    if (status.state === TaskState.RUNNING) {
      const late = lateness ? ({ kind: 'late', detail: lateness } as const) : undefined;
      status.err = late ? wordsFor(late) : '';
      Object.assign(status, withStep({ ...status, waits: storedWaits(late) }, await controller.waitsFor?.()));
    }
  }
  const ports = await withinTime(controller.portStatus());
  if (ports !== undefined) status.portStatus = ports;
}

async function withinTime<T>(promise: Promise<T | undefined>): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<undefined>((resolve) => {
    timer = setTimeout(() => resolve(undefined), factsTimeoutMs);
  });
  try {
    return await Promise.race([promise.catch(() => undefined), timeout]);
  } finally {
    clearTimeout(timer);
  }
}
