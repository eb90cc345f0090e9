import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { type Clock, delay, errorText, type Logger } from '../../base/index.ts';
import type { Node } from '../../base/swarmkit/gen/objects_pb.js';
import type { NodeIdentity } from '../identity/index.ts';
import { CloneMark } from './clone-mark.ts';
import { readHandover } from './handover.ts';
import { type KnownManager, KnownManagers, knownManagersPath } from './managers.ts';
import { SessionLoop } from './session-loop.ts';
import { SessionSettings } from './session-settings.ts';
import { awaitMoves } from './shutdown.ts';
import { StatusReporter } from './status-reporter.ts';
import { openTaskDatabase, type TaskDatabase } from './task-database.ts';
import type { AttachmentRequest, Executor, HostFence } from './types.ts';
import { VxlanMark } from './vxlan-mark.ts';
import { Worker } from './worker.ts';

/** How long leaving waits until the tasks are removed. */
const leaveTimeoutMs = 30_000;
/** How long closing waits for calls of the executor that are in progress. */
const closeTimeoutMs = 10_000;
const taskFile = 'tasks.db';

/** The manager on this host. Like dockerd, the node uses its local address: behind NAT the advertised one may not work. */
export interface OwnManager {
  /** `host:port` at which the cluster knows it. */
  readonly advertised: string;
  /** `host:port` at which this host reaches it. */
  readonly local: string;
}

export interface AgentOptions {
  readonly executor: Executor;
  readonly fence?: HostFence | undefined;
  /** Awaited when the start can no longer fail, and before the executor gets any call. Must not reject. */
  readonly beforeRunning?: () => Promise<void>;
  /** The agent follows its renewals, adopts new roots and requests renewal when the role changes. */
  readonly identity: NodeIdentity;
  /** `host:port` of the first managers to try. The agent remembers those of its last session as well. */
  readonly managers: readonly string[];
  /** @returns the manager on this host, while there is one. */
  readonly ownManager?: () => OwnManager | undefined;
  /** The agent's own directory; created if missing. */
  readonly stateDirectory: string;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface AgentStatus {
  /** Whether there is a session with a manager. */
  readonly connected: boolean;
  readonly managers: readonly KnownManager[];
  /** This node's object as a manager last sent it. */
  readonly node: Node | undefined;
  /** Why there is no session; '' while there is one. */
  readonly lastError: string;
}

/**
 * This host's part of the swarm: keeps a session with a manager and runs the tasks that it assigns. Tasks keep running
 * while no manager can be reached, and across restarts of the daemon.
 */
export class Agent {
  readonly #options: AgentOptions;
  readonly #managers: KnownManagers;
  readonly #database: TaskDatabase;
  readonly #worker: Worker;
  readonly #settings: SessionSettings;
  readonly #sessions: SessionLoop;
  readonly #closing = new AbortController();
  readonly #listeners = new Set<(status: AgentStatus) => void>();
  #running: Promise<void> | undefined;
  #closed: Promise<void> | undefined;

  private constructor(options: AgentOptions, managers: KnownManagers, database: TaskDatabase) {
    this.#options = options;
    this.#managers = managers;
    this.#database = database;
    const { executor, identity, clock, logger } = options;
    const reporter = new StatusReporter();
    this.#worker = new Worker({
      executor,
      database,
      clock,
      logger,
      report: (taskId, status) => reporter.report(taskId, status),
      started: (task) => this.#sessions.session?.taskStarted(task),
      handedOver: readHandover(options.stateDirectory, logger),
    });
    const vxlanMark = new VxlanMark(options.stateDirectory);
    this.#settings = new SessionSettings({ executor, identity, managers, vxlanMark, logger });
    this.#sessions = new SessionLoop({
      executor,
      fence: options.fence,
      identity,
      managers,
      route: (address) => this.#route(address),
      settings: this.#settings,
      cloneMark: new CloneMark(options.stateDirectory, logger),
      worker: this.#worker,
      reporter,
      clock,
      logger,
      changed: () => this.#notify(),
    });
  }

  /** Adopts the remembered tasks and starts to look for a manager. */
  static async start(options: AgentOptions): Promise<Agent> {
    await mkdir(options.stateDirectory, { recursive: true, mode: 0o700 });
    const managers = await KnownManagers.open(
      knownManagersPath(options.stateDirectory),
      options.managers,
      options.logger,
    );
    const agent = new Agent(
      options,
      managers,
      openTaskDatabase(join(options.stateDirectory, taskFile), options.logger),
    );
    await options.beforeRunning?.();
    agent.#worker.start();
    options.identity.startRenewal(() => managers.addresses().map((address) => agent.#route(address)));
    agent.#running = agent.#sessions.run(agent.#closing.signal);
    return agent;
  }

  status(): AgentStatus {
    return {
      connected: this.#sessions.isConnected,
      managers: this.#managers.all(),
      node: this.#settings.node,
      lastError: this.#sessions.error,
    };
  }

  /**
   * Asks the manager for an attachment task for a standalone container. The executor gets the task as an assignment.
   * @returns the task's ID. @throws RpcError of the manager, SkeinError Unavailable if no session comes in time.
   */
  async attachNetwork(request: AttachmentRequest): Promise<string> {
    return this.#sessions.withSession((session) => session.attachNetwork(request));
  }

  /** Releases an attachment. Does nothing if it no longer exists. */
  async detachNetwork(attachmentId: string): Promise<void> {
    return this.#sessions.requireSession().detachNetwork(attachmentId);
  }

  /** Asks the leader to move this host's tasks, and waits for that for a limited time. Never rejects. */
  async announceShutdown(): Promise<void> {
    const { clock, logger } = this.#options;
    await awaitMoves((isUrgent) => this.#sessions.requireSession().announceShutdown(isUrgent), clock, logger);
  }

  /** Calls `listener` after each change of the status. @returns a function that removes the listener. */
  onChange(listener: (status: AgentStatus) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Ends the session. A second call waits for the first.
   * @param stopTasks false: the daemon stops, containers keep running. true: the host leaves the swarm, and all tasks
   * are shut down and removed within 30 seconds.
   */
  close(options: { stopTasks: boolean }): Promise<void> {
    this.#closed ??= this.#close(options);
    return this.#closed;
  }

  async #close({ stopTasks }: { stopTasks: boolean }): Promise<void> {
    if (!stopTasks && this.#options.executor.isRestarting?.()) await this.#announceRestart();
    this.#closing.abort(new Error('agent closed'));
    await this.#atMost(closeTimeoutMs, this.#running);
    if (stopTasks) this.#options.fence?.set(undefined);
    if (stopTasks) await this.#atMost(leaveTimeoutMs, this.#worker.removeAll());
    await this.#atMost(closeTimeoutMs, this.#worker.close());
    this.#database[Symbol.dispose]();
    this.#listeners.clear();
  }

  /** Asks the manager to wait longer for this node. Without a session, it logs that and does not delay the restart. */
  async #announceRestart(): Promise<void> {
    try {
      await this.#sessions.requireSession().announceRestart();
    } catch (error) {
      this.#options.logger.warn({ error: errorText(error) }, 'cannot announce the restart to a manager');
    }
  }

  /** An executor that ignores its signal must not block the shutdown. */
  async #atMost(milliseconds: number, work: Promise<void> | undefined): Promise<void> {
    const timeout = new AbortController();
    const ended = Promise.resolve(work).finally(() => timeout.abort());
    await Promise.race([ended, delay(this.#options.clock, milliseconds, timeout.signal).catch(() => {})]);
  }

  #route(address: string): string {
    const ownManager = this.#options.ownManager?.();
    return address === ownManager?.advertised ? ownManager.local : address;
  }

  #notify(): void {
    const status = this.status();
    for (const listener of this.#listeners) listener(status);
  }
}
