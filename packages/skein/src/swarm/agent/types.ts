/**
 * The contract between agent and executor. The agent owns the session with the manager, the assignments and the task
 * state machine. The executor owns containers and networks.
 */

import type { PlainWait } from '../../base/containers/task-waits.ts';
import type { Probe } from '../../base/network/isolation.ts';
import type {
  DataPathReport,
  ImageOrder,
  ImageReport,
  PolicyRules,
  ProxyConfig,
  ServiceListChange,
  SessionMessage,
} from '../../base/swarmkit/gen/dispatcher_pb.js';
import type { Config, Node, Secret, Task } from '../../base/swarmkit/gen/objects_pb.js';
import type {
  EncryptionKey,
  FenceOrder,
  Listening,
  NodeDescription,
  PortStatus,
  WeightedPeer,
} from '../../base/swarmkit/gen/types_pb.js';

/**
 * Thrown by a controller if the same step may succeed later. The step is repeated, and the task's status shows the
 * reason. Any other error ends the task as REJECTED or FAILED.
 */
export class TemporaryError extends Error {
  override readonly name = 'TemporaryError';
  readonly wait: PlainWait | undefined;

  constructor(detail: string, { kind, ...options }: ErrorOptions & { kind?: PlainWait['kind'] } = {}) {
    super(detail, options);
    this.wait = kind && { kind, detail };
  }
}

/** A task's container has failed. The message may quote its output, so it is reported as it is. */
export class ContainerFailure extends Error {
  override readonly name = 'ContainerFailure';
}

/** Secrets and configs that the manager assigned, by ID. */
export interface Dependencies {
  secret(id: string): Secret | undefined;
  config(id: string): Config | undefined;
}

/** A standalone container's request for an attachment to an attachable network. */
export interface AttachmentRequest {
  /** Name or ID of the network. */
  readonly target: string;
  readonly containerId: string;
  /** Requested IP addresses; empty for any. */
  readonly addresses: readonly string[];
  readonly aliases: readonly string[];
}

export interface ContainerFacts {
  readonly containerId: string;
  readonly pid: number;
  readonly exitCode: number;
  /** The program has done its work, and its service lets it end. */
  readonly finished?: boolean;
  /** Connections wait for its service, and it has ended before it could take one. */
  readonly neverReady?: boolean;
  /** It was stopped because its host was shutting down. */
  readonly stoppedWithHost?: boolean;
  /** Its program has not run. */
  readonly neverStarted?: boolean;
  readonly listening?: Listening;
  /** Why the task is not ready, although its time for that is over. */
  readonly lateness?: string;
  /** Its anonymous volumes that its slot keeps. */
  readonly slotVolumes?: { readonly names: string[] };
}

export interface TaskLogOptions {
  readonly stdout: boolean;
  readonly stderr: boolean;
  readonly follow: boolean;
  /** Number of last lines; undefined for all. */
  readonly tail?: number;
  /** Nanoseconds since the epoch. */
  readonly since?: bigint;
  readonly signal: AbortSignal;
}

export interface TaskLogEntry {
  readonly stream: 'stdout' | 'stderr';
  readonly timestamp: string;
  readonly line: Uint8Array;
  readonly attributes?: Readonly<Record<string, string>>;
}

/** A task on this host. Every method is idempotent, so it can be repeated after a crash at any point. */
export interface TaskController {
  /** The manager changed the task without requiring a new container, or wants it to stop. */
  update(task: Task): void;
  /** Pulls the image and creates sandbox and container. Does nothing if that is done. */
  prepare(signal: AbortSignal): Promise<void>;
  /**
   * Resolves when the container is ready, or late. Starts nothing if it was started before.
   * @throws TemporaryError while another task of its slot runs on this host.
   */
  start(signal: AbortSignal): Promise<void>;
  /** Resolves when the process exits with 0. @throws ContainerFailure `task: non-zero exit (N)` for other codes. */
  wait(signal: AbortSignal): Promise<void>;
  /**
   * Stops the container gracefully: no new traffic, signal, grace period. Does nothing without a container.
   * @throws TemporaryError while the container still runs: a task ends only after its container.
   */
  shutdown(signal: AbortSignal): Promise<void>;
  /** Removes everything that belongs to the task from this host. */
  remove(signal: AbortSignal): Promise<void>;
  /** Runs beside `wait`, and calls `changed` when the facts may have changed. */
  follow?(signal: AbortSignal, changed: () => Promise<void>): Promise<void>;
  /** @returns what a long `prepare` or `start` is waiting for, or a container that has just started. */
  waitsFor?(): Promise<PlainWait | undefined>;
  /** Reported with the status. undefined before the container exists. */
  containerFacts(): Promise<ContainerFacts | undefined>;
  portStatus(): Promise<PortStatus | undefined>;
  logs(options: TaskLogOptions): AsyncIterable<TaskLogEntry>;
}

/** Why a host cannot start tasks. */
export interface Unfit {
  readonly subject: string;
  readonly remedy: string;
}

export interface Fitness {
  /** As last seen. */
  readonly unfit: Unfit | undefined;
  /** Looks again, for a few seconds at most. Never rejects. */
  check(): Promise<Unfit | undefined>;
}

/** How far this host is with a change of the data path. */
export interface DataPathProgress {
  readonly report: DataPathReport | undefined;
  /** @returns a function that ends the calls. */
  onReport(listener: () => void): () => void;
}

/** Fetches the images that the leader orders. */
export interface OrderedImages {
  readonly reports: readonly ImageReport[];
  /** @param isComplete a session begins. Its leader may be new, and about to repeat the orders. */
  set(orders: readonly ImageOrder[], isComplete: boolean): void;
  /** @returns a function that ends the calls. */
  onReport(listener: () => void): () => void;
}

/** Stops the host's writers of shared storage when it is cut off, also without the daemon. */
export interface HostFence {
  /** The part of the order that is in force. */
  readonly report: FenceOrder | undefined;
  readonly probe: Probe;
  set(order: FenceOrder | undefined): void;
  /** A leader has answered a heartbeat that was sent this long ago. */
  heard(agoMs: number): void;
  /** @returns a function that ends the calls. */
  onReport(listener: () => void): () => void;
}

export interface Executor {
  readonly orderedImages?: OrderedImages | undefined;
  readonly dataPathProgress?: DataPathProgress | undefined;
  readonly fitness?: Fitness | undefined;
  /** A different description than before renews the session. */
  describe(): Promise<NodeDescription>;
  /** Applies this node's object from a Session message: network attachments and VXLAN port. */
  configure(node: Node): Promise<void>;
  /** Applies the list of managers from a Session message, which the gossip joins. */
  setManagers(managers: readonly WeightedPeer[]): Promise<void>;
  /** Applies the data path with the ends of WireGuard's tunnels, or a phase of a change to another one. */
  setDataPath(settings: Pick<SessionMessage, 'tunnel' | 'dataPath' | 'dataPathChange'>): Promise<void>;
  /** Applies a new key set: three gossip keys and three IPsec keys. */
  setNetworkKeys(keys: readonly EncryptionKey[]): Promise<void>;
  /** Joins the gossip with the settings that an earlier daemon got. Only before the first Session message. */
  resume?(): Promise<void>;
  /** Resolves when the rules are in force. undefined: the manager does not know policy. */
  setPolicy?(rules: PolicyRules | undefined): Promise<void>;
  /** Applies the service list, or a change of it. undefined: the manager has no such list. */
  setServices?(change: ServiceListChange | undefined, isComplete: boolean): void;
  /** Hands the HTTPS proxy of this node its configuration. */
  setProxy?(config: ProxyConfig): void;
  /** @returns whether the daemon is stopping in order to restart. The agent then tells the manager when it closes. */
  isRestarting?(): boolean;
  /** @returns whether the task's container runs, or has run. */
  hasStarted(task: Task): boolean;
  controller(task: Task, dependencies: Dependencies): TaskController;
}
