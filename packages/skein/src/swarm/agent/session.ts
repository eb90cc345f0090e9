import { type Duration, durationMs } from '@bufbuild/protobuf/wkt';
import { type Client, Code, ConnectError, createClient } from '@connectrpc/connect';
import { type Clock, delay, errorText, type Logger, SkeinError, type Timer, Wakeup } from '../../base/index.ts';
import { Silences } from '../../base/network/isolation.ts';
import { clonedId } from '../../base/swarmkit/clone.ts';
import {
  AssignmentsMessage_Type,
  Dispatcher,
  type HeartbeatResponse,
  type SessionMessage,
} from '../../base/swarmkit/gen/dispatcher_pb.js';
import { LogBroker, type SubscriptionMessage } from '../../base/swarmkit/gen/logbroker_pb.js';
import { ResourceAllocator } from '../../base/swarmkit/gen/resource_pb.js';
import type { NodeDescription } from '../../base/swarmkit/gen/types_pb.js';
import {
  type ConnectionSecurity,
  type Credentials,
  connectManager,
  type ManagerConnection,
  managerRole,
} from '../identity/index.ts';
import { LogPublisher } from './log-publisher.ts';
import { watchSilence } from './silence.ts';
import type { StatusReporter } from './status-reporter.ts';
import type { AttachmentRequest, DataPathProgress, HostFence, OrderedImages } from './types.ts';
import type { Worker } from './worker.ts';

/** Time for a manager to answer if another one could take over (swarmkit agent/session.go: dispatcherRPCTimeout). */
const callTimeoutMs = 5_000;
/**
 * The same for the only manager: the three heartbeats that it grants this node. On a busy machine, an answer can take longer
 * than 5 s. A new session would then take even longer, and the manager would give this node up.
 */
const onlyManagerTimeoutMs = 15_000;
/** Limit of the time for each step of opening a session, which doubles with each late attempt. */
const longestOpeningMs = 40_000;
/** That time counts in steps, so a pause of this process is not blamed on the manager. */
const stepMs = 1_000;
/** After this time without an answer on the session's own connection, the node opens another session. */
const stuckMs = 30_000;
/** Concurrent log subscriptions. Further ones are ignored. */
const maxPublishers = 256;
/** Ends the other attempt of a heartbeat. All share it, because a new error costs a stack trace. */
const answered = new ConnectError('the heartbeat has ended', Code.Canceled);

export interface SessionOptions {
  readonly address: string;
  /** Whether another manager could take over, so that one that does not answer a call is given up after 5 s. */
  readonly hasAlternative: boolean;
  /** Whether to end the connection when the manager is silent for four seconds. */
  readonly isWatched: boolean;
  /** How many attempts since the last session have ended with `openedLate`. */
  readonly lateAttempts: number;
  readonly credentials: Credentials;
  readonly description: NodeDescription;
  /** ID of the last session, which the manager may continue. */
  readonly sessionId: string;
  readonly isClone: boolean;
  readonly worker: Worker;
  readonly reporter: StatusReporter;
  readonly dataPath?: DataPathProgress | undefined;
  readonly images?: OrderedImages | undefined;
  readonly fence?: HostFence | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Handles a Session message, before the next one is read and before the first assignments. */
  readonly message: (message: SessionMessage) => Promise<void>;
  /** The session is established, and its first message was handled. */
  readonly registered: (sessionId: string) => void;
}

/**
 * A session with a manager (swarmkit agent/session.go): the Session stream, heartbeats, assignments, log subscriptions
 * and status reports. If one of them ends, all end.
 */
export class Session {
  readonly #options: SessionOptions;
  readonly #connection: ManagerConnection;
  readonly #dispatcher: Client<typeof Dispatcher>;
  readonly #logBroker: Client<typeof LogBroker>;
  readonly #resources: Client<typeof ResourceAllocator>;
  /** BOUNDED by maxPublishers. */
  readonly #publishers = new Map<string, LogPublisher>();
  readonly #security: ConnectionSecurity;
  readonly #usualTimeoutMs: number;
  /** How long an overloaded leader has asked this node to wait for it; otherwise 0. */
  #patienceMs = 0;
  #openedLate = false;
  #sessionId = '';
  #managerAnswers = false;
  #hasAssignments = false;
  /** Since when only other connections reach the manager. */
  #stuckSince: number | undefined;

  constructor(options: SessionOptions) {
    this.#options = options;
    const { address, credentials, hasAlternative } = options;
    this.#usualTimeoutMs = hasAlternative ? callTimeoutMs : onlyManagerTimeoutMs;
    this.#security = { rootCa: credentials.rootCa, serverName: managerRole, client: credentials };
    this.#connection = connectManager(address, this.#security);
    this.#dispatcher = createClient(Dispatcher, this.#connection.transport);
    this.#logBroker = createClient(LogBroker, this.#connection.transport);
    this.#resources = createClient(ResourceAllocator, this.#connection.transport);
  }

  /** Whether the connection to the manager still worked when the session failed. */
  get managerAnswers(): boolean {
    return this.#managerAnswers;
  }

  /** Whether the session failed because the manager did not open it in time, although its host answered. */
  get openedLate(): boolean {
    return this.#openedLate;
  }

  get #timeoutMs(): number {
    return Math.max(this.#usualTimeoutMs, this.#patienceMs);
  }

  /** Runs until `signal` aborts. @throws RpcError with the reason if the session ends otherwise. */
  async run(signal: AbortSignal): Promise<void> {
    const ending = new AbortController();
    const both = AbortSignal.any([signal, ending.signal]);
    try {
      const { first, messages } = await this.#initiate(both, ending);
      using _watch = this.#options.isWatched ? watchSilence(this.#connection, () => this.#patienceMs === 0) : undefined;
      const parts = [this.#heartbeat(both), this.#work(first, messages, both)];
      try {
        await Promise.race(parts);
        if (!signal.aborted) throw new SkeinError('Unavailable', 'session closed by the manager');
      } finally {
        ending.abort();
        await Promise.allSettled(parts);
      }
    } catch (error) {
      this.#managerAnswers = this.#connection.isOpen;
      if (!signal.aborted) throw error instanceof ConnectError ? this.#connection.error(error) : error;
    } finally {
      ending.abort();
      for (const publisher of this.#publishers.values()) publisher.close();
      this.#connection[Symbol.dispose]();
    }
  }

  /** Requests an attachment task for a standalone container. @returns its ID. @throws RpcError of the manager. */
  async attachNetwork({ target, containerId, addresses, aliases }: AttachmentRequest): Promise<string> {
    const config = { target, addresses: [...addresses], aliases: [...aliases] };
    const call = { timeoutMs: callTimeoutMs };
    try {
      return (await this.#resources.attachNetwork({ config, containerId }, call)).attachmentId;
    } catch (error) {
      throw error instanceof ConnectError ? this.#connection.error(error) : error;
    }
  }

  /** Releases an attachment. Does nothing if it no longer exists. @throws RpcError of the manager. */
  async detachNetwork(attachmentId: string): Promise<void> {
    try {
      await this.#resources.detachNetwork({ attachmentId }, { timeoutMs: callTimeoutMs });
    } catch (error) {
      if (ConnectError.from(error).code === Code.NotFound) return;
      throw error instanceof ConnectError ? this.#connection.error(error) : error;
    }
  }

  /** Tells the manager that the daemon is about to restart. @throws RpcError of the manager. */
  async announceRestart(): Promise<void> {
    try {
      await this.#dispatcher.heartbeat({ sessionId: this.#sessionId, restarting: true }, { timeoutMs: callTimeoutMs });
    } catch (error) {
      throw error instanceof ConnectError ? this.#connection.error(error) : error;
    }
  }

  /** Tells the manager that the host is shutting down. @returns the tasks that still move. @throws RpcError of the manager. */
  async announceShutdown(isUrgent: boolean): Promise<string[]> {
    const request = { sessionId: this.#sessionId, shutdown: { isUrgent } };
    try {
      return (await this.#dispatcher.heartbeat(request, { timeoutMs: callTimeoutMs })).movingTasks;
    } catch (error) {
      throw error instanceof ConnectError ? this.#connection.error(error) : error;
    }
  }

  /** A task started. Open subscriptions may select its logs. */
  taskStarted(manager: Parameters<LogPublisher['add']>[0]): void {
    for (const publisher of this.#publishers.values()) publisher.add(manager);
  }

  /** Opens the Session stream. @returns its first message and the rest. */
  async #initiate(
    signal: AbortSignal,
    ending: AbortController,
  ): Promise<{ first: SessionMessage; messages: AsyncIterator<SessionMessage> }> {
    const { description, sessionId, isClone, lateAttempts, clock } = this.#options;
    const stream = this.#dispatcher.session({ description, sessionId, isClone }, { signal });
    const messages = stream[Symbol.asyncIterator]();
    let timedOut = false;
    let timer: Timer | undefined;
    const giveUpAfter = (leftMs: number, hostAnswers: boolean): void => {
      clock.clearTimeout(timer);
      if (leftMs > 0) {
        timer = clock.setTimeout(() => giveUpAfter(leftMs - stepMs, hostAnswers), Math.min(leftMs, stepMs));
        return;
      }
      timedOut = true;
      this.#openedLate = hostAnswers;
      ending.abort();
    };
    giveUpAfter(this.#timeoutMs, false);
    // After a leader's death, all nodes connect at once. If they gave up after slow handshakes, they would repeat them.
    const progressMs = Math.min(this.#timeoutMs * 2 ** lateAttempts, longestOpeningMs);
    this.#connection.onProgress(() => giveUpAfter(progressMs, true));
    try {
      const first = await messages.next();
      if (first.done === true) throw new SkeinError('Unavailable', 'session closed by the manager');
      // A dockerd accepts any host.
      if (isClone) throw new SkeinError('FailedPrecondition', clonedId);
      this.#sessionId = first.value.sessionId;
      this.#patienceMs = millisecondsOf(first.value.patience);
      return { first: first.value, messages };
    } catch (error) {
      if (!timedOut) throw error;
      throw this.#connection.error(new ConnectError('session initiation timed out', Code.DeadlineExceeded));
    } finally {
      this.#connection.onProgress(undefined);
      clock.clearTimeout(timer);
    }
  }

  /** Handles the first message, then starts everything that depends on it. */
  async #work(first: SessionMessage, messages: AsyncIterator<SessionMessage>, signal: AbortSignal): Promise<void> {
    const { reporter, message, registered } = this.#options;
    await message(first);
    registered(this.#sessionId);
    await Promise.race([
      this.#followMessages(messages),
      this.#followAssignments(signal),
      this.#followSubscriptions(signal),
      reporter.run((updates) => this.#sendStatuses(updates, signal), signal),
    ]);
  }

  async #followMessages(messages: AsyncIterator<SessionMessage>): Promise<void> {
    for (let next = await messages.next(); next.done !== true; next = await messages.next()) {
      await this.#options.message(next.value);
    }
  }

  /** A new report about the data path, an image or the fence does not wait for the next period. */
  async #heartbeat(signal: AbortSignal): Promise<void> {
    const { clock, dataPath, images, fence } = this.#options;
    const due = new Wakeup();
    using listening = new DisposableStack();
    for (const source of [dataPath, images, fence]) if (source) listening.defer(source.onReport(() => due.notify()));
    using silences = fence && new Silences(fence.probe, clock);
    while (!signal.aborted) {
      const sentMs = clock.elapsed();
      const { period, patience, suspects } = await this.#beat(signal, silences?.report ?? {});
      fence?.heard(clock.elapsed() - sentMs);
      silences?.watch(suspects);
      this.#patienceMs = millisecondsOf(patience);
      const periodMs = millisecondsOf(period);
      if (periodMs <= 0) throw new SkeinError('Internal', 'the manager requested an invalid heartbeat period');
      const timer = clock.setTimeout(() => due.notify(), periodMs);
      await due.next(signal);
      clock.clearTimeout(timer);
    }
  }

  /**
   * The only manager also gets a heartbeat on a new connection if it does not answer in time: after an outage of several seconds,
   * TCP waits as long again before it repeats what was lost, and the manager would give this node up.
   */
  async #beat(signal: AbortSignal, silences: Record<string, number>): Promise<HeartbeatResponse> {
    const { unfit, present } = this.#options.worker;
    const request = {
      sessionId: this.#sessionId,
      dataPath: this.#options.dataPath?.report,
      images: [...(this.#options.images?.reports ?? [])],
      fence: this.#options.fence?.report,
      silences,
      hasOnlyAssigned: this.#hasAssignments && !present.isRemoving,
      ...(unfit && { unfit: { subject: unfit.subject, remedy: unfit.remedy } }),
    };
    if (this.#options.hasAlternative || this.#patienceMs > 0)
      return await this.#dispatcher.heartbeat(request, { signal, timeoutMs: this.#timeoutMs });
    const done = new AbortController();
    const call = { signal: AbortSignal.any([signal, done.signal]), timeoutMs: this.#timeoutMs };
    const { address, clock } = this.#options;
    const second = async (): Promise<HeartbeatResponse> => {
      await delay(clock, callTimeoutMs, call.signal);
      using connection = connectManager(address, this.#security);
      return await createClient(Dispatcher, connection.transport).heartbeat(request, call);
    };
    const own = this.#dispatcher.heartbeat(request, call).then((response) => {
      this.#stuckSince = undefined;
      return response;
    });
    try {
      return await Promise.race([
        own,
        second().then(
          (response) => this.#acceptStray(response),
          () => own,
        ),
      ]);
    } finally {
      done.abort(answered);
    }
  }

  /** A firewall may have forgotten the session's connection. TCP notices that after a quarter of an hour. */
  #acceptStray(response: HeartbeatResponse): HeartbeatResponse {
    const now = this.#options.clock.elapsed();
    this.#stuckSince ??= now;
    if (now - this.#stuckSince > stuckMs) throw new SkeinError('Unavailable', 'the connection to the manager is stuck');
    return response;
  }

  /** A gap between two messages means that one was lost. Then the complete list is requested again. */
  async #followAssignments(signal: AbortSignal): Promise<void> {
    const { worker, logger } = this.#options;
    for (let lost = true; lost;) {
      lost = false;
      let applied: string | undefined;
      const request = { sessionId: this.#sessionId, wantsPolicy: true, wantsServices: true, present: worker.present };
      for await (const message of this.#dispatcher.assignments(request, { signal })) {
        const isComplete = message.type === AssignmentsMessage_Type.COMPLETE;
        if (isComplete || message.policy !== undefined) await worker.setPolicy(message.policy);
        // A later session may have begun meanwhile.
        signal.throwIfAborted();
        if (isComplete || message.services !== undefined) worker.setServices(message.services, isComplete);
        if (message.proxy) worker.setProxy(message.proxy);
        if (isComplete || message.images) this.#options.images?.set(message.images?.orders ?? [], isComplete);
        if (isComplete) {
          worker.assign(message.changes);
          this.#hasAssignments = true;
        } else if (message.appliesTo === applied) {
          worker.update(message.changes);
        } else {
          logger.warn(
            { appliesTo: message.appliesTo, applied },
            'an assignments message was lost; requesting the complete list',
          );
          lost = true;
          break;
        }
        applied = message.resultsIn;
      }
    }
  }

  async #followSubscriptions(signal: AbortSignal): Promise<void> {
    try {
      for await (const subscription of this.#logBroker.listenSubscriptions({}, { signal })) {
        if (subscription.close) this.#publishers.get(subscription.id)?.close();
        else this.#startPublisher(subscription, signal);
      }
    } catch (error) {
      if (ConnectError.from(error).code !== Code.Unimplemented) throw error;
      await new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }));
    }
  }

  #startPublisher(subscription: SubscriptionMessage, signal: AbortSignal): void {
    const { worker, credentials, logger } = this.#options;
    if (this.#publishers.has(subscription.id) || this.#publishers.size >= maxPublishers) return;
    const publisher = new LogPublisher(subscription, credentials.nodeId, logger);
    this.#publishers.set(subscription.id, publisher);
    for (const manager of worker.managers()) publisher.add(manager);
    void this.#logBroker
      .publishLogs(publisher.messages(), { signal })
      .catch((error: unknown) => {
        if (!signal.aborted) logger.debug({ error: errorText(error) }, 'log publishing ended');
      })
      .finally(() => {
        publisher.close();
        this.#publishers.delete(subscription.id);
      });
  }

  async #sendStatuses(
    updates: Parameters<Parameters<StatusReporter['run']>[0]>[0],
    signal: AbortSignal,
  ): Promise<void> {
    const request = { sessionId: this.#sessionId, updates: [...updates] };
    await this.#dispatcher.updateTaskStatus(request, { signal, timeoutMs: this.#timeoutMs });
  }
}

const millisecondsOf = (duration: Duration | undefined): number => (duration === undefined ? 0 : durationMs(duration));
