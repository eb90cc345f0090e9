import { once, setMaxListeners } from 'node:events';
import { create } from '@bufbuild/protobuf';
import { TimestampSchema } from '@bufbuild/protobuf/wkt';
import { newObjectId, printable, RpcError, Wakeup } from '../../../../base/index.ts';
import {
  type LogMessage,
  type LogSelector,
  type LogSubscriptionOptions,
  type SubscriptionMessage,
  SubscriptionMessageSchema,
} from '../../../../base/swarmkit/gen/logbroker_pb.js';
import type { Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../../base/swarmkit/gen/types_pb.js';
import { splitSeconds, timestampNanoseconds } from '../../../../base/time/timestamps.ts';
import type { ReadTransaction } from '../../../store/types.ts';
import { type LogFilter, Progress } from './progress.ts';

/** With this much in the queue, nodes wait until the reader catches up. */
const maxQueued = { batches: 64, bytes: 1024 * 1024 } as const;

/** Nodes word these errors themselves. */
const maxErrors = { count: 10, length: 500 } as const;

const everyLine: LogFilter = () => true;

/** One reader of logs, with the nodes that have not finished and their queued messages. */
export class Subscription {
  readonly message: SubscriptionMessage;
  readonly #selector: LogSelector;
  /** Nodes that still have logs to send. BOUNDED by the number of nodes. */
  readonly #nodes = new Set<string>();
  /** All nodes that ever matched, so each is asked once. */
  readonly #asked = new Set<string>();
  /** What a follower has got from each node. BOUNDED by the number of nodes. */
  readonly #progress = new Map<string, Progress>();
  readonly #unscheduled = new Set<string>();
  readonly #errors: string[] = [];
  /** BOUNDED by maxQueued and one batch. */
  readonly #queue: (readonly LogMessage[])[] = [];
  #queuedBytes = 0;
  readonly #arrived = new Wakeup();
  readonly #space = new EventTarget();

  constructor(selector: LogSelector, options: LogSubscriptionOptions) {
    this.#selector = selector;
    // The calls of all nodes may wait for space.
    setMaxListeners(0, this.#space);
    this.message = create(SubscriptionMessageSchema, { id: newObjectId(), selector, options });
  }

  get id(): string {
    return this.message.id;
  }

  get follow(): boolean {
    return this.message.options?.follow ?? false;
  }

  contains(nodeId: string): boolean {
    return this.#nodes.has(nodeId);
  }

  /** @returns the message for a node. One that was asked before is asked for what the follower lacks. */
  announce(nodeId: string, now: bigint): SubscriptionMessage {
    const { options } = this.message;
    if (!options?.follow) return this.message;
    const progress = this.#progress.get(nodeId);
    const tail = options.tail < 0n ? Number(-options.tail - 1n) : undefined;
    if (progress === undefined) this.#progress.set(nodeId, new Progress(tail, now));
    const time = progress?.resumeTime();
    if (time === undefined) return this.message;
    const isEarly = options.since !== undefined && time < timestampNanoseconds(options.since);
    const since = isEarly ? options.since : create(TimestampSchema, splitSeconds(time));
    return { ...this.message, options: { ...options, tail: 0n, since } };
  }

  /** @returns the filter for one PublishLogs call of a node, which drops the lines that a follower has got. */
  newFilter(nodeId: string): LogFilter {
    return this.#progress.get(nodeId)?.newFilter() ?? everyLine;
  }

  forget({ id, nodeId }: Task): void {
    this.#progress.get(nodeId)?.forget(id);
  }

  /** Finds the nodes of all matching tasks. @returns the new ones. */
  match(transaction: ReadTransaction): string[] {
    const byId = this.#selector.taskIds.flatMap((id) => transaction.get('task', id) ?? []);
    const byService = this.#selector.serviceIds.flatMap((id) => transaction.tasksByService(id));
    const started = byService.filter((task) => this.follow || (task.status?.state ?? 0) >= TaskState.STARTING);
    return [...byId, ...started].flatMap((task) => this.add(task));
  }

  matches(task: Task): boolean {
    return this.#selector.taskIds.includes(task.id) || this.#selector.serviceIds.includes(task.serviceId);
  }

  /** Adds a matching task. @returns its node if that was not asked before. */
  add(task: Task): string[] {
    if (task.nodeId === '') {
      this.#unscheduled.add(task.id);
      return [];
    }
    this.#unscheduled.delete(task.id);
    if (this.#asked.has(task.nodeId)) return [];
    this.#asked.add(task.nodeId);
    this.#nodes.add(task.nodeId);
    return [task.nodeId];
  }

  /** The node has sent everything, or failed. A follower ignores this, because the node may return. */
  done(nodeId: string, error?: string): void {
    if (this.follow) return;
    if (error !== undefined && this.#nodes.has(nodeId)) this.#errors.push(error);
    this.#nodes.delete(nodeId);
    this.#arrived.notify();
  }

  /** A node has lost a task's log. A follower ends now, because that log will not return. */
  fail(nodeId: string, error: string): void {
    if (!this.#nodes.has(nodeId) || this.#errors.length >= maxErrors.count) return;
    this.#errors.push(printable(error.slice(0, maxErrors.length)));
    this.#arrived.notify();
  }

  /** Queues log messages for the reader. Waits while the queue is full. */
  async push(offered: readonly LogMessage[], signal: AbortSignal, isNew = everyLine): Promise<void> {
    while (this.#isFull() && !signal.aborted && !this.message.close)
      await once(this.#space, 'free', { signal }).catch(() => {});
    if (signal.aborted || this.message.close) return;
    // The filter runs after the wait, because it counts its lines as delivered.
    const messages = offered.filter(isNew);
    if (messages.length === 0) return;
    this.#queue.push(messages);
    this.#queuedBytes += sizeOf(messages);
    this.#arrived.notify();
  }

  /**
   * @returns the messages until all nodes have finished or `signal` aborts. @throws RpcError with the missing parts.
   */
  async *read(signal: AbortSignal): AsyncGenerator<LogMessage> {
    for (;;) {
      for (let batch = this.#queue.shift(); batch !== undefined; batch = this.#queue.shift()) {
        this.#queuedBytes -= sizeOf(batch);
        this.#space.dispatchEvent(new Event('free'));
        yield* batch;
        if (signal.aborted) return;
      }
      if (this.follow ? this.#errors.length > 0 : this.#nodes.size === 0) break;
      if (!(await this.#arrived.next(signal))) return;
    }
    const reasons = [...this.#errors, ...[...this.#unscheduled].map((id) => `task ${id} has not been scheduled`)];
    if (reasons.length > 0) {
      const reasonText = reasons.join(', ');
      throw new RpcError(
        'Unknown',
        `warning: incomplete log stream. some logs could not be retrieved for the following reasons: ${reasonText}`,
      );
    }
  }

  close(): void {
    this.message.close = true;
    this.#queue.length = 0;
    this.#queuedBytes = 0;
    this.#space.dispatchEvent(new Event('free'));
  }

  #isFull(): boolean {
    return this.#queue.length >= maxQueued.batches || this.#queuedBytes >= maxQueued.bytes;
  }
}

function sizeOf(messages: readonly LogMessage[]): number {
  return messages.reduce((sum, { data }) => sum + data.length, 0);
}
