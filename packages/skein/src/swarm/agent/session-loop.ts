import { clone, equals } from '@bufbuild/protobuf';
import {
  backoffMs,
  type Clock,
  delay,
  errorText,
  type Logger,
  RepeatedMessages,
  SkeinError,
} from '../../base/index.ts';
import { clonedId, contestedId } from '../../base/swarmkit/clone.ts';
import { type NodeDescription, NodeDescriptionSchema } from '../../base/swarmkit/gen/types_pb.js';
import type { NodeIdentity } from '../identity/index.ts';
import type { CloneMark } from './clone-mark.ts';
import type { KnownManagers } from './managers.ts';
import { Session } from './session.ts';
import type { SessionSettings } from './session-settings.ts';
import type { StatusReporter } from './status-reporter.ts';
import type { Executor, HostFence } from './types.ts';
import type { Worker } from './worker.ts';

/**
 * Longest pause before a new session, of which a random part. It doubles from 100 ms to 8 s while no manager answers (swarmkit
 * agent/agent.go), and to half a second while one does: it looks for the new leader, or cannot keep a session.
 */
const pace = { unanswered: { firstMs: 100, longestMs: 8_000 }, answered: { firstMs: 100, longestMs: 500 } };
/** A session that lasts this long ends a series of failures. */
const stableMs = 5_000;
/** How often the node's description is compared (swarmkit agent/agent.go: nodeUpdatePeriod), and failed settings retried. */
const checkPeriodMs = 20_000;
/** A user's command waits this long for a session: enough for an election. With a call, that is dockerd's 20 s. */
const sessionWaitMs = 15_000;
/** A leader gets this long for its first message. After that, the host resumes the gossip with what it has stored. */
const resumeAfterMs = 3_000;
/** How a manager refuses a node that is not in the swarm (swarmkit ca/auth.go and manager/dispatcher). */
const removal = /was removed from swarm|node not found/;

/** A manager signs its own certificate. */
const expired =
  "this node's certificate has expired, so no manager accepts it: check this host's clock; " +
  'if it is right, run "docker swarm leave" and join again on a worker, and wait a minute on a manager';

/** The connection to the managers. */
type Connection =
  /** No session. `error` says why. */
  | { readonly state: 'disconnected'; readonly error: string }
  | { readonly state: 'connected'; readonly session: Session }
  /** The node ended its session to open a new one. */
  | { readonly state: 'renewing' };

export interface SessionLoopOptions {
  readonly executor: Executor;
  readonly fence?: HostFence | undefined;
  readonly identity: NodeIdentity;
  readonly managers: KnownManagers;
  /** @returns the address at which this host reaches the manager with an advertised address. */
  readonly route: (address: string) => string;
  readonly settings: SessionSettings;
  readonly cloneMark: CloneMark;
  readonly worker: Worker;
  readonly reporter: StatusReporter;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The connection or the settings may have changed. */
  readonly changed: () => void;
}

/**
 * Keeps a session with a manager open. If it ends, the next manager is tried. If the node's description changes, the
 * session is renewed.
 */
export class SessionLoop {
  readonly #options: SessionLoopOptions;
  readonly #repeats: RepeatedMessages;
  #connection: Connection = { state: 'disconnected', error: '' };
  /** The manager continues a session that it still knows. */
  #lastSessionId = '';
  #lateAttempts = 0;
  /** Resolves at the next change of the connection. */
  #nextChange = Promise.withResolvers<void>();
  #hasEnded = false;
  #isRemoved = false;
  /** A renewal waits for them. BOUNDED by the containers of this host. */
  readonly #calls = new Set<Promise<unknown>>();

  constructor(options: SessionLoopOptions) {
    this.#options = options;
    this.#repeats = new RepeatedMessages(options.logger);
  }

  get isConnected(): boolean {
    return this.#connection.state !== 'disconnected';
  }

  /** Why there is no session; '' while there is one. */
  get error(): string {
    return this.#connection.state === 'disconnected' ? this.#connection.error : '';
  }

  /** The open session, if there is one. */
  get session(): Session | undefined {
    return this.#connection.state === 'connected' ? this.#connection.session : undefined;
  }

  /** @throws SkeinError Unavailable without a session. */
  requireSession(): Session {
    if (this.session !== undefined) return this.session;
    const why = this.error === '' ? '' : `: ${this.error}`;
    throw new SkeinError('Unavailable', `this node has no session with a manager${why}`);
  }

  /** Waits for a session, and keeps it during the call. @throws SkeinError Unavailable if none comes in time. */
  async withSession<T>(call: (session: Session) => Promise<T>): Promise<T> {
    const { clock } = this.#options;
    const timeout = Promise.withResolvers<'late'>();
    const timer = clock.setTimeout(() => timeout.resolve('late'), sessionWaitMs);
    while (this.session === undefined && !this.#hasEnded)
      if ((await Promise.race([this.#nextChange.promise, timeout.promise])) === 'late') break;
    clock.clearTimeout(timer);
    const result = call(this.requireSession());
    this.#calls.add(result);
    return result.finally(() => this.#calls.delete(result));
  }

  /** Runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { managers, identity, clock } = this.#options;
    const resuming = this.#resumeWithoutLeader(signal);
    for (let [failures, rounds] = [0, 0]; !signal.aborted;) {
      const began = clock.elapsed();
      try {
        await this.#runSession(signal);
        if (this.isConnected) continue;
      } catch (error) {
        this.#disconnected(identity.isExpired ? expired : this.#heedRefusal(errorText(error)));
      }
      if (clock.elapsed() - began > stableMs) [failures, rounds] = [0, 0];
      failures++;
      if (managers.allFailed) rounds++;
      const longest = managers.allFailed ? backoffMs(pace.unanswered, rounds) : backoffMs(pace.answered, failures);
      await delay(clock, longest * Math.random(), signal).catch(() => {});
    }
    this.#hasEnded = true;
    this.#enter({ state: 'disconnected', error: this.error });
    await resuming;
  }

  /** A removed node stays out, because the addresses of its tasks may have other owners. */
  async #resumeWithoutLeader(signal: AbortSignal): Promise<void> {
    for (let pauseMs = resumeAfterMs; ; pauseMs = checkPeriodMs) {
      await delay(this.#options.clock, pauseMs, signal).catch(() => {});
      if (signal.aborted || this.#isRemoved) return;
      // A clone would announce the addresses of the other host.
      const mayBeClone = this.#options.cloneMark.isSet || this.error.includes(contestedId);
      if (!mayBeClone && (await this.#options.settings.resume())) return;
    }
  }

  /** Makes this host stand back if the leader calls it a clone. @returns the error with the remedy then. */
  #heedRefusal(error: string): string {
    const { cloneMark, worker } = this.#options;
    if (!error.includes(clonedId)) return error;
    cloneMark.set();
    worker.stopAll();
    return `${error}: ${cloneMark.remedy}`;
  }

  /** A manager may be away for hours, and is tried every few seconds. */
  #disconnected(error: string): void {
    this.#isRemoved ||= removal.test(error);
    this.#repeats.warn(error, { error }, 'no session with a manager');
    this.#enter({ state: 'disconnected', error });
  }

  #enter(connection: Connection): void {
    this.#connection = connection;
    this.#nextChange.resolve();
    this.#nextChange = Promise.withResolvers();
    this.#options.changed();
  }

  /** Ends the session after its open calls. Further ones wait for the next session. */
  async #renew(renewal: AbortController): Promise<void> {
    if (this.isConnected) this.#connection = { state: 'renewing' };
    if (this.#calls.size > 0) await Promise.allSettled(this.#calls);
    renewal.abort();
  }

  /** Resolves when this side ended the session. @throws what else ended it. */
  async #runSession(signal: AbortSignal): Promise<void> {
    const { managers, identity, settings, route, worker, reporter, clock, logger, changed } = this.#options;
    const manager = managers.next();
    if (manager === undefined) throw new Error('no manager is known');
    const description = await this.#describe();
    const renewal = new AbortController();
    const ended = AbortSignal.any([signal, renewal.signal]);
    const hasAlternative = () => managers.all().length > 1;
    const hadAlternative = hasAlternative();
    const session: Session = new Session({
      address: route(manager.address),
      hasAlternative: hadAlternative,
      // This node's own manager can only fall silent together with it. But it may not find the leader.
      isWatched: hadAlternative && manager.nodeId !== identity.nodeId,
      lateAttempts: this.#lateAttempts,
      credentials: identity.credentials,
      description,
      sessionId: this.#lastSessionId,
      isClone: this.#options.cloneMark.isSet,
      worker,
      reporter,
      dataPath: this.#options.executor.dataPathProgress,
      images: this.#options.executor.orderedImages,
      fence: this.#options.fence,
      clock,
      logger,
      message: async (message) => {
        if (message.node) this.#options.fence?.set(message.node.status?.fence?.order);
        await settings.apply(message).finally(changed);
        // A node that joins knows one manager until the first message, which names all.
        if (hasAlternative() !== hadAlternative) await this.#renew(renewal);
      },
      registered: (sessionId) => {
        managers.succeeded(manager);
        this.#lastSessionId = sessionId;
        this.#lateAttempts = 0;
        if (!renewal.signal.aborted) this.#enter({ state: 'connected', session });
      },
    });
    const watching = this.#renewOnChange(description, ended, renewal);
    try {
      await session.run(ended);
      if (this.isConnected) this.#connection = { state: 'renewing' };
    } catch (error) {
      if (session.openedLate) this.#lateAttempts++;
      // A manager that still answers has only lost the leader, and finds the next one. The former leader may be gone.
      if (!this.isConnected || !session.managerAnswers) managers.failed(manager);
      throw error;
    } finally {
      renewal.abort();
      await watching;
    }
  }

  /**
   * The description goes with the call that opens a session, so a new one needs a new session. It names the node's root CA,
   * and the manager waits for it during a root rotation. So it is compared after each change of the certificate, too.
   */
  async #renewOnChange(current: NodeDescription, signal: AbortSignal, renewal: AbortController): Promise<void> {
    const { clock, settings, identity, logger, changed } = this.#options;
    let due = new AbortController();
    using stack = new DisposableStack();
    stack.defer(identity.onChange(() => due.abort()));
    while (!signal.aborted) {
      await delay(clock, checkPeriodMs, AbortSignal.any([signal, due.signal])).catch(() => {});
      if (signal.aborted) return;
      due = new AbortController();
      try {
        await settings.retry();
        changed();
        if (equals(NodeDescriptionSchema, current, await this.#describe())) continue;
        logger.info('node description changed; renewing the session');
        await this.#renew(renewal);
      } catch (error) {
        logger.error({ error: errorText(error) }, 'failed to refresh the session');
      }
    }
  }

  async #describe(): Promise<NodeDescription> {
    const description = clone(NodeDescriptionSchema, await this.#options.executor.describe());
    description.tlsInfo = this.#options.identity.tlsInfo();
    return description;
  }
}
