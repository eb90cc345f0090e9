import { create, equals } from '@bufbuild/protobuf';
import { type Clock, errorText, type Logger, RepeatedMessages, retryMs, type Timer } from '../../../base/index.ts';
import type { Node } from '../../../base/swarmkit/gen/objects_pb.js';
import {
  type NodeDescription,
  NodeDescriptionSchema,
  type NodeStatus,
  NodeStatus_State,
  NodeStatusSchema,
  type Unfitness,
} from '../../../base/swarmkit/gen/types_pb.js';
import type { Store } from '../../store/types.ts';
import {
  gracePeriods,
  isRestarting,
  messages,
  overloadPeriods,
  restartGracePeriods,
  returnGapPeriods,
  smallSwarmNodes,
  unknownGracePeriods,
} from '../model/sessions.ts';
import type { WatchedNode } from './host-watch.ts';

/** Maintains the status of each Node object. UNKNOWN nodes that never connect become DOWN. */
export class NodeStatuses {
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #repeats: RepeatedMessages;
  /** The next status change of each silent node. BOUNDED by the number of nodes. */
  readonly #timers = new Map<string, Timer>();
  /** Nodes that have not connected to this leader yet. BOUNDED by the number of nodes. */
  readonly #expected = new Map<string, { readonly node: WatchedNode; readonly connected: AbortController }>();
  /** The time at which the last of them connected, or else that of `start`. */
  #lastReturn = Number.NEGATIVE_INFINITY;
  readonly #watchesHosts: boolean;
  readonly #isOverloaded: () => boolean;

  /** @param watchesHosts whether somebody finds out when the host of a silent daemon is gone, too. */
  constructor(store: Store, clock: Clock, logger: Logger, watchesHosts = false, isOverloaded = (): boolean => false) {
    this.#isOverloaded = isOverloaded;
    this.#watchesHosts = watchesHosts;
    this.#store = store;
    this.#clock = clock;
    this.#logger = logger;
    this.#repeats = new RepeatedMessages(logger);
  }

  /**
   * Starts without any heartbeat: nodes that were not DOWN become UNKNOWN and get twice the usual grace period. Restarting
   * nodes keep their status, and get their longer one.
   */
  start(heartbeatPeriodMs: number): void {
    const nodes = this.#store.view((transaction) => transaction.list('node'));
    this.#lastReturn = this.#clock.elapsed();
    const deadline = this.#lastReturn + heartbeatPeriodMs * unknownGracePeriods;
    for (const stored of nodes) {
      const { id, status } = stored;
      if (status?.state === NodeStatus_State.DOWN) {
        if (status.message === messages.hostGone) this.#missHeartbeats(id, heartbeatPeriodMs * gracePeriods);
        continue;
      }
      if (isRestarting(stored)) {
        this.#after(id, heartbeatPeriodMs * restartGracePeriods, () => this.down(id, messages.heartbeatFailure));
      } else if (nodes.length > smallSwarmNodes && status?.state === NodeStatus_State.READY && !stored.managerStatus) {
        const doubt = () => this.#doubt(id, heartbeatPeriodMs, deadline);
        this.#after(id, heartbeatPeriodMs, () => this.#afterReturns(id, heartbeatPeriodMs, doubt));
      } else this.#doubt(id, heartbeatPeriodMs, deadline);
      const connected = new AbortController();
      const node = {
        nodeId: id,
        address: status?.addr ?? '',
        ping: async () => false,
        ended: connected.signal,
      };
      this.#expected.set(id, { node, connected });
    }
  }

  /** @returns the nodes that have not connected since `start`. */
  expected(): WatchedNode[] {
    return [...this.#expected.values()].map(({ node }) => node);
  }

  /** The node registered. It becomes READY, with its address and description. */
  ready(nodeId: string, address: string, description: NodeDescription | undefined): void {
    if (this.#expected.has(nodeId)) this.#lastReturn = this.#clock.elapsed();
    this.#cancel(nodeId);
    // A host that still shuts down repeats its announcement.
    const status = { state: NodeStatus_State.READY, message: '', addr: address, hostAnswers: false, vacatedUntilMs: 0 };
    this.#set(nodeId, status, description);
  }

  /** The node gets no session. It keeps its tasks until its grace period ends. */
  refused(nodeId: string, problem: string, description: NodeDescription | undefined): void {
    this.#repeats.warn(problem, { node: nodeId, problem }, 'refused a node');
    this.#set(nodeId, {}, description);
  }

  /** The node does not answer and becomes DOWN. The orchestrator replaces its tasks. */
  down(nodeId: string, message: string, hostAnswers = this.#watchesHosts): void {
    this.#set(nodeId, { state: NodeStatus_State.DOWN, message, hostAnswers });
    this.#logger.warn({ node: nodeId, message }, 'node is down');
    this.#cancel(nodeId);
  }

  /**
   * The node's host does not answer, so the node is DOWN at once. The message changes after `graceMs`, when its
   * heartbeats are missed as well: the orchestrator replaces some tasks only then.
   */
  hostGone(nodeId: string, graceMs: number): void {
    this.#insist(nodeId, () => {
      this.down(nodeId, messages.hostGone, false);
      this.#missHeartbeats(nodeId, graceMs);
    });
  }

  /** Changes the message of a node whose host was gone. That host may answer again by then, or already. */
  #missHeartbeats(nodeId: string, graceMs: number): void {
    this.#after(nodeId, graceMs, () => {
      const isBack = this.#store.view((transaction) => transaction.get('node', nodeId)?.status?.hostAnswers);
      this.down(nodeId, messages.heartbeatFailure, isBack ?? false);
    });
  }

  /** The host of a node that is down has begun or ceased to answer. */
  hostAnswers(nodeId: string, hostAnswers: boolean): void {
    this.#set(nodeId, { hostAnswers });
  }

  /** The node's session ended because its heartbeats stopped. */
  expired(nodeId: string): void {
    this.#insist(nodeId, () => this.down(nodeId, messages.heartbeatFailure));
  }

  /** The node's daemon has announced its restart. The store has it, because another manager may lead by then. */
  restarting(nodeId: string): void {
    this.#set(nodeId, { message: messages.restarting });
  }

  /** Each heartbeat says whether the node can start tasks. If that cannot be stored, the next one tries again. */
  fitness(nodeId: string, unfit: Unfitness | undefined): void {
    const known = this.#store.view((transaction) => transaction.get('node', nodeId)?.status?.unfit);
    if (known?.subject === unfit?.subject && known?.remedy === unfit?.remedy) return;
    try {
      this.#set(nodeId, { unfit });
      if (unfit) this.#logger.warn({ node: nodeId, problem: unfit.subject }, 'node cannot start tasks');
      else this.#logger.info({ node: nodeId }, 'node can start tasks again');
    } catch (error) {
      const details = { node: nodeId, error: errorText(error) };
      this.#repeats.warn(details.node + details.error, details, 'failed to write the node status; retrying');
    }
  }

  /** This manager is shutting down. */
  disconnected(nodeId: string): void {
    if (isRestarting(this.#store.view((transaction) => transaction.get('node', nodeId)))) return;
    this.#set(nodeId, { state: NodeStatus_State.DISCONNECTED, message: messages.disconnected });
  }

  /** The node was removed from the cluster. */
  forget(nodeId: string): void {
    this.#cancel(nodeId);
  }

  close(): void {
    for (const timer of this.#timers.values()) this.#clock.clearTimeout(timer);
    this.#timers.clear();
  }

  #set(nodeId: string, status: Partial<NodeStatus>, description?: NodeDescription): void {
    this.#store.update((transaction) => {
      const node = transaction.get('node', nodeId);
      if (node === undefined) return;
      const next = { ...node, status: { ...(node.status ?? create(NodeStatusSchema)), ...status } };
      if (description !== undefined) next.description = description;
      if (!sameStatus(node, next)) transaction.update('node', next);
    });
  }

  /** A node that has not connected becomes UNKNOWN, and DOWN at the deadline. */
  #doubt(nodeId: string, periodMs: number, deadline: number): void {
    this.#set(nodeId, { state: NodeStatus_State.UNKNOWN, message: messages.unknown });
    const giveUp = (): void => {
      // The last nodes may be waiting in a queue of this leader, or pausing after attempts that timed out.
      const isEarly = this.#clock.elapsed() - this.#lastReturn < periodMs * overloadPeriods.grace;
      if (isEarly && this.#isOverloaded()) this.#schedule(nodeId, periodMs, giveUp);
      else this.down(nodeId, messages.unknownHeartbeatFailure);
    };
    const restMs = Math.max(0, deadline - this.#clock.elapsed());
    this.#schedule(nodeId, restMs, () => this.#afterReturns(nodeId, returnGapPeriods * periodMs, giveUp));
  }

  /** Hundreds of nodes may take longer to reconnect than their grace period. So it lasts until none has returned for `gapMs`. */
  #afterReturns(nodeId: string, gapMs: number, action: () => void): void {
    const restMs = this.#lastReturn + gapMs - this.#clock.elapsed();
    if (restMs <= 0) action();
    else this.#schedule(nodeId, restMs, () => this.#afterReturns(nodeId, gapMs, action));
  }

  #after(nodeId: string, milliseconds: number, action: () => void): void {
    this.#cancel(nodeId);
    this.#schedule(nodeId, milliseconds, action);
  }

  #schedule(nodeId: string, milliseconds: number, action: () => void): void {
    const timer = this.#clock.setTimeout(() => {
      this.#timers.delete(nodeId);
      this.#insist(nodeId, action);
    }, milliseconds);
    this.#timers.set(nodeId, timer);
  }

  /** Repeats an action that cannot write the store, unless something newer happens to the node. */
  #insist(nodeId: string, action: () => void): void {
    try {
      action();
    } catch (error) {
      const details = { node: nodeId, error: errorText(error) };
      this.#repeats.warn(details.node + details.error, details, 'failed to write the node status; retrying');
      this.#after(nodeId, retryMs.steady, action);
    }
  }

  #cancel(nodeId: string): void {
    this.#expected.get(nodeId)?.connected.abort();
    this.#expected.delete(nodeId);
    this.#clock.clearTimeout(this.#timers.get(nodeId));
    this.#timers.delete(nodeId);
  }
}

function sameStatus(a: Node, b: Node): boolean {
  const same = a.status !== undefined && b.status !== undefined && equals(NodeStatusSchema, a.status, b.status);
  if (a.description === undefined || b.description === undefined) return same && a.description === b.description;
  return same && equals(NodeDescriptionSchema, a.description, b.description);
}
