import { type LogMessage, LogStream } from '../../../../base/swarmkit/gen/logbroker_pb.js';
import { timestampNanoseconds } from '../../../../base/time/timestamps.ts';

export type LogFilter = (message: LogMessage) => boolean;

/** A place in one stream of a task: a time in nanoseconds, and the number of lines with that time so far. */
interface Position {
  readonly time: bigint;
  readonly count: number;
}

/** One PublishLogs call, with its positions by task and stream. */
type Call = Map<string, Map<LogStream, Position>>;

interface Delivered {
  readonly firstTime: bigint;
  lastTime: bigint;
  lines: number;
  /** The call that delivered the last line. */
  call: Call;
  readonly streams: Map<LogStream, Position & { readonly call: Call }>;
}

/** Remembers which lines of one node a follower has got, so that it can resume after the node lost its session. */
export class Progress {
  readonly #tail: number | undefined;
  readonly #began: bigint;
  /** BOUNDED by the node's tasks: `forget` removes deleted ones. */
  readonly #tasks = new Map<string, Delivered>();

  /** @param began when the node was first asked, in nanoseconds. */
  constructor(tail: number | undefined, began: bigint) {
    this.#tail = tail;
    this.#began = began;
  }

  /** @returns the `since` that replaces `tail` in another request; undefined if the first request still fits. */
  resumeTime(): bigint | undefined {
    if (this.#tail === undefined) return undefined;
    const times = [...this.#tasks.values()].flatMap(({ streams }) => [...streams.values()].map(({ time }) => time));
    if (times.length === 0) return this.#tail === 0 ? this.#began : undefined;
    return times.sort((one, other) => Number(one - other))[0];
  }

  /** @returns a filter for one PublishLogs call. Each line that it accepts counts as delivered. */
  newFilter(): LogFilter {
    const call: Call = new Map();
    return ({ context, stream: reported, timestamp }) => {
      if (context === undefined || timestamp === undefined) return true;
      const stream = reported === LogStream.STDERR ? reported : LogStream.STDOUT;
      if (!call.has(context.taskId)) this.#prune(call);
      const time = timestampNanoseconds(timestamp);
      const position = advance(call, context.taskId, stream, time);
      const task = this.#tasks.get(context.taskId) ?? newTask(time, call);
      if (!this.#isNew(task, stream, position, call)) return false;
      task.streams.set(stream, { ...position, call });
      task.lastTime = time;
      task.lines += 1;
      task.call = call;
      this.#tasks.set(context.taskId, task);
      return true;
    };
  }

  forget(taskId: string): void {
    this.#tasks.delete(taskId);
  }

  #prune(call: Call): void {
    for (const taskId of call.keys()) if (!this.#tasks.has(taskId)) call.delete(taskId);
  }

  /** A call that has caught up is not compared by time any more, because the node's clock may go back. */
  #isNew(task: Delivered, stream: LogStream, { time, count }: Position, call: Call): boolean {
    const last = task.streams.get(stream);
    if (last === undefined) return task.call === call || this.#tail === undefined || time >= task.firstTime;
    if (last.call === call) return true;
    if (time !== last.time) return time > last.time;
    return count > last.count && !this.#endedTail(task, time);
  }

  /** `tail` may begin among lines with one time. Their count is then too low, although the last of them was delivered. */
  #endedTail({ firstTime, lastTime, lines }: Delivered, time: bigint): boolean {
    if (!this.#tail || time !== firstTime) return false;
    return lines === this.#tail || lastTime !== firstTime;
  }
}

function newTask(time: bigint, call: Call): Delivered {
  return { firstTime: time, lastTime: time, lines: 0, call, streams: new Map() };
}

function advance(call: Call, taskId: string, stream: LogStream, time: bigint): Position {
  const streams = call.get(taskId) ?? new Map<LogStream, Position>();
  const before = streams.get(stream);
  const position = { time, count: before?.time === time ? before.count + 1 : 1 };
  call.set(taskId, streams.set(stream, position));
  return position;
}
