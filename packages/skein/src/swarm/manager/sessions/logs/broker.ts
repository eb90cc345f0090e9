import { create } from '@bufbuild/protobuf';
import type { Timestamp } from '@bufbuild/protobuf/wkt';
import type { HandlerContext, ServiceImpl } from '@connectrpc/connect';
import { RpcError, rpcInvalid, Wakeup } from '../../../../base/index.ts';
import {
  type LogBroker as LogBrokerService,
  type LogMessage,
  LogSelectorSchema,
  LogStream,
  LogSubscriptionOptionsSchema,
  type PublishLogsMessage,
  type SubscriptionMessage,
} from '../../../../base/swarmkit/gen/logbroker_pb.js';
import { nowNanoseconds, splitSeconds } from '../../../../base/time/timestamps.ts';
import type { Store } from '../../../store/types.ts';
import { isPrintable } from '../../members/reported.ts';
import { isDown } from '../../model/tasks.ts';
import { LatestCalls } from '../../port/latest-calls.ts';
import { callerOf } from '../../port/peer.ts';
import type { LogFilter } from './progress.ts';
import { Subscription } from './subscription.ts';
import type { ClusterLogMessage, ClusterLogRequest, ClusterLogs } from './types.ts';

/** Maximum number of concurrent readers. */
const maxSubscriptions = 1_000;

/**
 * Transfers task logs from the nodes to readers. The broker announces each reader's subscription to the nodes with
 * matching tasks over ListenSubscriptions, and they answer with PublishLogs.
 */
export class LogBroker implements ClusterLogs {
  readonly #store: Store;
  readonly #stopping: AbortSignal;
  /** BOUNDED by maxSubscriptions. */
  readonly #subscriptions = new Map<string, Subscription>();
  /** Wakes each node's ListenSubscriptions call. BOUNDED by the number of nodes. */
  readonly #listeners = new Map<string, Wakeup>();
  readonly #calls = new LatestCalls();

  constructor(store: Store, stopping: AbortSignal) {
    this.#store = store;
    this.#stopping = stopping;
  }

  /** @returns the service for the gRPC server. */
  service(): ServiceImpl<typeof LogBrokerService> {
    return {
      listenSubscriptions: (_request, context) => this.#listen(context),
      publishLogs: (messages, context) => this.#publish(messages, context),
    };
  }

  async *subscribe(request: ClusterLogRequest): AsyncGenerator<ClusterLogMessage> {
    if (request.serviceIds.length + request.taskIds.length === 0) {
      throw rpcInvalid('log selector must not be empty');
    }
    if (this.#subscriptions.size >= maxSubscriptions) {
      throw new RpcError('ResourceExhausted', `more than ${maxSubscriptions} log readers`);
    }
    const subscription = newSubscription(request);
    const unwatch = this.#watch(subscription);
    this.#subscriptions.set(subscription.id, subscription);
    try {
      for (const nodeId of this.#store.view((transaction) => subscription.match(transaction))) {
        if (this.#listeners.has(nodeId) && !this.#isDown(nodeId)) this.#wake(nodeId);
        else subscription.done(nodeId, unavailable(nodeId));
      }
      const signal = AbortSignal.any([request.signal, this.#stopping]);
      for await (const message of subscription.read(signal)) yield clusterMessage(message);
      if (this.#stopping.aborted && !request.signal.aborted)
        throw new RpcError(
          'Unavailable',
          'the log has broken off, because the leader has stopped or lost its majority: run the command again',
        );
    } finally {
      unwatch();
      this.#subscriptions.delete(subscription.id);
      subscription.close();
      for (const nodeId of this.#listeners.keys()) this.#wake(nodeId);
    }
  }

  async *#listen(context: HandlerContext): AsyncGenerator<SubscriptionMessage> {
    const { nodeId } = callerOf(context.values);
    const wakeup = new Wakeup();
    using call = this.#calls.begin(nodeId);
    this.#listeners.set(nodeId, wakeup);
    const sent = new Map<string, Subscription>();
    wakeup.notify();
    try {
      const ended = AbortSignal.any([context.signal, this.#stopping, call.replaced]);
      while (await wakeup.next(ended)) {
        for (const [id, subscription] of sent) {
          if (!subscription.message.close) continue;
          sent.delete(id);
          yield subscription.message;
        }
        for (const subscription of [...this.#subscriptions.values()]) {
          if (sent.has(subscription.id) || !subscription.contains(nodeId)) continue;
          sent.set(subscription.id, subscription);
          yield subscription.announce(nodeId, nowNanoseconds());
        }
      }
    } finally {
      if (this.#listeners.get(nodeId) === wakeup) this.#disconnected(nodeId);
    }
  }

  async #publish(messages: AsyncIterable<PublishLogsMessage>, context: HandlerContext): Promise<object> {
    const { nodeId } = callerOf(context.values);
    let subscription: Subscription | undefined;
    let isNew: LogFilter | undefined;
    try {
      for await (const message of messages) {
        subscription = this.#subscriptionFor(message.subscriptionId, subscription);
        if (message.error !== '') subscription.fail(nodeId, message.error);
        if (message.close) break;
        const foreign = message.messages.find(({ context: origin }) => origin?.nodeId !== nodeId);
        if (foreign !== undefined) {
          const received = foreign.context?.nodeId ?? '';
          throw new RpcError('PermissionDenied', `invalid NodeID: expected=${nodeId};received=${received}`);
        }
        isNew ??= subscription.newFilter(nodeId);
        await subscription.push(this.#ownLogs(nodeId, subscription, message.messages), context.signal, isNew);
      }
      subscription?.done(nodeId);
      return {};
    } catch (error) {
      subscription?.done(nodeId, `node ${nodeId} disconnected unexpectedly`);
      throw error;
    }
  }

  /** Keeps only logs of the node's own tasks that the reader asked for. */
  #ownLogs(nodeId: string, subscription: Subscription, messages: readonly LogMessage[]): readonly LogMessage[] {
    return this.#store.view((transaction) =>
      messages.filter(({ context }) => {
        const task = transaction.get('task', context?.taskId ?? '');
        return task?.nodeId === nodeId && task.serviceId === context?.serviceId && subscription.matches(task);
      }),
    );
  }

  #subscriptionFor(id: string, current: Subscription | undefined): Subscription {
    if (id === '') throw rpcInvalid('missing subscription ID');
    if (current !== undefined && current.id !== id) {
      throw rpcInvalid('different subscription IDs in the same session');
    }
    const found = this.#subscriptions.get(id);
    if (found === undefined) throw new RpcError('NotFound', 'unknown subscription ID');
    return found;
  }

  /**
   * A follower also gets the logs of later tasks. Other readers do not wait for a node that goes down: its connection may
   * stay open for minutes after a power failure.
   */
  #watch(subscription: Subscription): () => void {
    return this.#store.watch((events) => {
      for (const { table, action, object } of events) {
        if (action === 'delete' && table === 'task' && 'serviceId' in object) subscription.forget(object);
        if (action === 'delete') continue;
        if (table === 'node' && subscription.contains(object.id) && this.#isDown(object.id)) {
          subscription.done(object.id, unavailable(object.id));
        }
        if (!subscription.follow || table !== 'task' || !('serviceId' in object)) continue;
        if (!subscription.matches(object)) continue;
        for (const nodeId of subscription.add(object)) this.#wake(nodeId);
      }
    });
  }

  #isDown(nodeId: string): boolean {
    return isDown(this.#store.view((transaction) => transaction.get('node', nodeId)));
  }

  #disconnected(nodeId: string): void {
    this.#listeners.delete(nodeId);
    for (const subscription of this.#subscriptions.values()) {
      if (subscription.contains(nodeId)) subscription.done(nodeId, `node ${nodeId} disconnected unexpectedly`);
    }
  }

  #wake(nodeId: string): void {
    this.#listeners.get(nodeId)?.notify();
  }
}

const unavailable = (nodeId: string): string => `node ${nodeId} is not available`;

function newSubscription(request: ClusterLogRequest): Subscription {
  const { serviceIds, taskIds, follow, tail, since } = request;
  const selector = create(LogSelectorSchema, { serviceIds: [...serviceIds], taskIds: [...taskIds] });
  const options = create(LogSubscriptionOptionsSchema, {
    streams: [...(request.stdout ? [LogStream.STDOUT] : []), ...(request.stderr ? [LogStream.STDERR] : [])],
    follow,
    // 0 means "from the beginning", so n lines are encoded as -n - 1.
    tail: tail === undefined ? 0n : -BigInt(tail) - 1n,
    ...(since !== undefined && { since: splitSeconds(since) }),
  });
  return new Subscription(selector, options);
}

function clusterMessage(message: LogMessage): ClusterLogMessage {
  return {
    nodeId: message.context?.nodeId ?? '',
    serviceId: message.context?.serviceId ?? '',
    taskId: message.context?.taskId ?? '',
    stream: message.stream === LogStream.STDERR ? 'stderr' : 'stdout',
    timestamp: message.timestamp && isPrintable(message.timestamp) ? rfc3339Nano(message.timestamp) : '',
    data: message.data,
    attributes: Object.fromEntries(message.attrs.map(({ key, value }) => [key, value])),
  };
}

/** Formats a time like Docker's logs: Go's time.RFC3339Nano with all nine digits. */
function rfc3339Nano(timestamp: Timestamp): string {
  const seconds = new Date(Number(timestamp.seconds) * 1000).toISOString().slice(0, 19);
  return `${seconds}.${String(timestamp.nanos).padStart(9, '0')}Z`;
}
