import { create, equals } from '@bufbuild/protobuf';
import { type Duration, durationFromMs, durationMs } from '@bufbuild/protobuf/wkt';
import type { ContextValues, HandlerContext, ServiceImpl } from '@connectrpc/connect';
import { delay, RpcError, Wakeup } from '../../../base/index.ts';
import { releaseProblem } from '../../../base/swarmkit/features.ts';
import {
  type AssignmentChange,
  type AssignmentsMessage,
  AssignmentsMessage_Type,
  AssignmentsMessageSchema,
  type AssignmentsRequest,
  type Dispatcher as DispatcherService,
  type HeartbeatRequest,
  type ProxyConfig,
  type SessionMessage,
  SessionMessageSchema,
  type SessionRequest,
  type UpdateTaskStatusRequest,
} from '../../../base/swarmkit/gen/dispatcher_pb.js';
import { type WeightedPeer, WeightedPeerSchema } from '../../../base/swarmkit/gen/types_pb.js';
import { NotLeader } from '../../store/index.ts';
import type { ReadTransaction, StoreEvent } from '../../store/types.ts';
import type { RestoreWait } from '../addresses/restore-wait.ts';
import { noteForgottenNode } from '../data/roll-call.ts';
import { Fences } from '../data/writers/fences.ts';
import { ProxyFeed } from '../goals/https/index.ts';
import { type DataPathChanger, dataPathSettings } from '../members/data-path/index.ts';
import { runsSkein } from '../members/group/requirements.ts';
import { checkDescription, checkedStatus, checkedUnfitness, withoutUnfiltered } from '../members/reported.ts';
import { concernsTunnels, gossipAddress } from '../members/wireguard.ts';
import { Loop, type LoopContext } from '../model/loop.ts';
import { NodeListeners } from '../model/node-listeners.ts';
import {
  assignmentBatchMs,
  attachmentDelayMs,
  defaultHeartbeatPeriodMs,
  gossipDelayMs,
  gracePeriods,
  managerWeight,
  overloadPeriods,
  silentHostPeriods,
} from '../model/sessions.ts';
import { isAlive, isAttachment } from '../model/tasks.ts';
import { LatestCalls } from '../port/latest-calls.ts';
import { callerOf, hostOf, peerKey } from '../port/peer.ts';
import type { ImageOrders } from '../replacement/image-orders.ts';
import { AssignmentSet } from './assignments.ts';
import { Clones } from './clones.ts';
import { DownHosts } from './down-hosts.ts';
import { EndedTasks } from './ended-tasks.ts';
import { HostWatch } from './host-watch.ts';
import { NodeStatuses } from './node-status.ts';
import { Overload } from './overload.ts';
import { PolicyFeed } from './policy-feed.ts';
import { changeOf, ServiceListFeed } from './service-list.ts';
import { type RegisteredNode, SessionTable } from './sessions.ts';
import { afterShutdown } from './shutdown.ts';
import { StatusBatch } from './status-batch.ts';
import type { HostWitness } from './witness.ts';

export interface DispatcherOptions extends LoopContext {
  readonly clusterId: string;
  /** The manager's own node. */
  readonly nodeId: string;
  /** Without a witness, only heartbeats tell whether a node is down. */
  readonly witness?: HostWitness | undefined;
  readonly dataPath?: Pick<DataPathChanger, 'take'> | undefined;
  readonly restoreWait?: RestoreWait | undefined;
  readonly orders?: ImageOrders | undefined;
  /** Called for each heartbeat. @returns the tasks for which the host should wait. */
  readonly followShutdown?: ((nodeId: string, shutdown: HeartbeatRequest['shutdown']) => string[]) | undefined;
}

/**
 * The manager's side of the nodes' sessions: liveness, assignments and task statuses. All state that outlives a session
 * is in the store.
 */
export class Dispatcher {
  readonly #options: DispatcherOptions;
  readonly #sessions: SessionTable;
  readonly #statuses: NodeStatuses;
  readonly #clones: Clones;
  /** The Session calls without a description: `skein migrate` keeps a node alive with one, until its next engine arrives. */
  readonly #standIns = new WeakSet<Wakeup>();
  readonly #batch: StatusBatch;
  readonly #policy: PolicyFeed;
  readonly #proxy: ProxyFeed;
  readonly #endedTasks: EndedTasks;
  readonly #services: ServiceListFeed;
  readonly #sessionCalls = new LatestCalls();
  readonly #assignmentCalls = new LatestCalls();
  readonly #sessionStreams = new NodeListeners<Wakeup>();
  readonly #assignmentStreams = new NodeListeners<{ assigned: AssignmentSet; wakeup: Wakeup }>();
  readonly #stopping = new AbortController();
  readonly #unwatch: () => void;
  readonly #hosts: HostWatch | undefined;
  readonly #downHosts: DownHosts | undefined;
  readonly #fences: Fences;
  readonly #fenceLoop: Loop;

  constructor(options: DispatcherOptions) {
    this.#options = options;
    const { store, clock, logger, nodeId } = options;
    const overload = new Overload(clock, () => store.view((transaction) => transaction.list('node').length));
    const isOverloaded = (): boolean => overload.isPresent;
    this.#statuses = new NodeStatuses(store, clock, logger, options.witness !== undefined, isOverloaded);
    this.#batch = new StatusBatch({ store, clock, logger, managerId: nodeId });
    this.#policy = new PolicyFeed(store);
    this.#proxy = new ProxyFeed(store);
    this.#sessions = new SessionTable({
      clock,
      isOverloaded,
      heartbeatPeriodMs: () => this.#heartbeatPeriodMs(),
      expired: (silent) => this.#statuses.expired(silent),
    });
    try {
      this.#statuses.start(this.#heartbeatPeriodMs());
    } catch (error) {
      // For example, the disk is full. Nobody can close what the constructor has not returned.
      this.#statuses.close();
      throw error;
    }
    this.#clones = new Clones(options);
    this.#endedTasks = new EndedTasks({ ...options, changed: () => this.#notice([]), signal: this.#stopping.signal });
    this.#services = new ServiceListFeed(store, this.#endedTasks);
    this.#unwatch = store.watch((events) => this.#notice(events));
    const { witness } = options;
    this.#hosts = witness && this.#watchHosts(witness);
    this.#downHosts =
      witness && new DownHosts({ ...options, witness, answers: (id, does) => this.#statuses.hostAnswers(id, does) });
    this.#fences = new Fences({
      ...options,
      graceMs: () => this.#heartbeatPeriodMs() * gracePeriods,
      answers: async (address) => (await witness?.answers(address)) ?? false,
    });
    this.#fenceLoop = new Loop(options, this.#fences);
    this.#fenceLoop.start();
  }

  /** Wakes the streams that a commit concerns. */
  #notice(events: readonly StoreEvent[]): void {
    if ([this.#policy, this.#services, this.#proxy].map((feed) => feed.notice(events)).includes(true))
      for (const { wakeup } of this.#assignmentStreams.all()) wakeup.notify();
    if (events.some(concernsAllSessions)) for (const wakeup of this.#sessionStreams.all()) wakeup.notify();
    for (const event of events) {
      if (event.table === 'task') this.#noticeTask(event as StoreEvent<'task'>);
      if (event.table === 'restore') this.#sendWithheld();
      if (event.table !== 'node') continue;
      for (const wakeup of this.#sessionStreams.of(event.object.id)) wakeup.notify();
      if (event.action === 'delete') this.#removed(event.object.id);
    }
  }

  #noticeTask({ action, object }: StoreEvent<'task'>): void {
    for (const { assigned, wakeup } of this.#assignmentStreams.of(object.nodeId)) {
      if (action === 'delete') assigned.remove(object.id);
      else this.#options.store.view((transaction) => assigned.update(object, transaction));
      if (assigned.changeCount > 0) wakeup.notify();
    }
  }

  #sendWithheld(): void {
    for (const { assigned, wakeup } of this.#assignmentStreams.all()) {
      this.#options.store.view((transaction) => assigned.retryWithheld(transaction));
      if (assigned.changeCount > 0) wakeup.notify();
    }
  }

  #watchHosts(witness: HostWitness): HostWatch {
    const { store, nodeId: own } = this.#options;
    return new HostWatch({
      ...this.#options,
      witness,
      nodes: () => {
        // The former leader's host may be gone. Without other managers, a restarted manager relies on heartbeats.
        const expected = this.#hasOtherManagers() ? this.#statuses.expected() : [];
        return [...this.#sessions.all(), ...expected].filter(({ nodeId }) => nodeId !== own);
      },
      // A manager's address can change during its session.
      gossipAddress: ({ nodeId, address }) =>
        store.view((tx) => gossipAddress(tx, nodeId, tx.get('node', nodeId)?.status?.addr ?? address)),
      silenceMs: () => this.#heartbeatPeriodMs() * silentHostPeriods,
      gone: (nodeId) => {
        const graceMs = this.#sessions.graceMs(nodeId) || this.#heartbeatPeriodMs() * gracePeriods;
        this.#sessions.end(nodeId);
        this.#statuses.hostGone(nodeId, graceMs);
      },
    });
  }

  /** Ends all sessions and writes pending statuses, unless another manager leads by now. */
  close(): void {
    this.#hosts?.close();
    this.#downHosts?.close();
    void this.#fenceLoop[Symbol.asyncDispose]();
    this.#clones.close();
    this.#unwatch();
    this.#stopping.abort();
    const nodeIds = this.#sessions.endAll();
    this.#statuses.close();
    try {
      this.#batch.flush();
      for (const nodeId of nodeIds) this.#statuses.disconnected(nodeId);
    } catch (error) {
      // The nodes report to the next leader.
      if (!(error instanceof NotLeader))
        this.#options.logger.error({ err: error }, 'failed to write the last statuses');
    }
  }

  /** @returns the service for the gRPC server, without the deprecated method Tasks, which current agents never call. */
  service(): Partial<ServiceImpl<typeof DispatcherService>> {
    return {
      session: (request, context) => this.#session(request, context),
      heartbeat: (request, { values }) => this.#heartbeat(request, values),
      updateTaskStatus: (request, { values }) => this.#updateTaskStatus(callerOf(values).nodeId, request),
      updateVolumeStatus: ({ sessionId }, { values }) => {
        this.#checkRunning();
        this.#sessions.get(callerOf(values).nodeId, sessionId);
        return {};
      },
      assignments: (request, context) => this.#assignments(request, context),
    };
  }

  #heartbeat(
    { sessionId, restarting, shutdown, unfit, dataPath, hasOnlyAssigned, images, fence, silences }: HeartbeatRequest,
    values: ContextValues,
  ): { period: Duration; patience?: Duration; movingTasks: string[]; suspects: string[] } {
    this.#checkRunning();
    const { nodeId } = callerOf(values);
    if (restarting) this.#sessions.expectRestart(nodeId, sessionId);
    const { dueMs, isPatient } = this.#sessions.heartbeat(nodeId, sessionId);
    this.#clones.heard(nodeId);
    if (restarting) this.#statuses.restarting(nodeId);
    else if (!shutdown) this.#statuses.fitness(nodeId, unfit && checkedUnfitness(unfit));
    if (dataPath) this.#options.dataPath?.take(nodeId, dataPath);
    this.#options.orders?.take(nodeId, images);
    if (hasOnlyAssigned) this.#options.restoreWait?.cleared(nodeId);
    const movingTasks = this.#options.followShutdown?.(nodeId, shutdown) ?? [];
    // The announcements carry no reports.
    const suspects = restarting || shutdown ? [] : this.#fences.take(nodeId, fence, silences);
    return { period: durationFromMs(Math.round(dueMs)), movingTasks, suspects, ...this.#patience(isPatient) };
  }

  async *#session(request: SessionRequest, context: HandlerContext): AsyncGenerator<SessionMessage> {
    this.#checkRunning();
    checkDescription(request.description);
    const { nodeId, address: caller, isForwarded } = callerOf(context.values);
    const node = this.#options.store.view((transaction) => transaction.get('node', nodeId));
    if (node === undefined) {
      this.#options.store.update((tx) => noteForgottenNode(tx, nodeId, request.description));
      throw new RpcError('Unknown', 'node not found');
    }
    this.#refuseOutdated(nodeId, request);
    const isConnected = [...this.#sessionStreams.of(nodeId)].some((stream) => !this.#standIns.has(stream));
    this.#clones.admit(node, { request, address: caller, isConnected });
    // The manager's own node connects over loopback, so it gets the manager's address.
    const address = node.managerStatus?.addr ? hostOf(node.managerStatus.addr) : caller;
    // A forwarded call's connection is that of another manager.
    const ping = isForwarded ? async () => false : context.values.get(peerKey).ping;
    const connection = { address, ping };
    const session =
      this.#sessions.resume(nodeId, request.sessionId, connection) ?? this.#sessions.register(nodeId, connection);
    this.#options.logger.info({ node: nodeId, address, session: session.sessionId }, 'session');
    this.#endedTasks.sessionBegan(nodeId);
    this.#statuses.ready(nodeId, address, request.description);
    using call = this.#sessionCalls.begin(nodeId);

    const wakeup = new Wakeup();
    if (request.description === undefined) this.#standIns.add(wakeup);
    const unwatch = this.#sessionStreams.add(nodeId, wakeup);
    try {
      const ended = AbortSignal.any([context.signal, session.ended, call.replaced]);
      let last = this.#sessionMessage(session);
      yield { ...last, ...this.#patience(session.isPatient) };
      while (await wakeup.next(ended)) {
        const next = this.#sessionMessage(session);
        if (equals(SessionMessageSchema, last, next)) continue;
        yield next;
        last = next;
      }
      if (context.signal.aborted) return;
      if (this.#stopping.signal.aborted) yield last;
      throw new RpcError('Aborted', 'node must disconnect');
    } finally {
      unwatch();
    }
  }

  /** The node's object gets its description all the same, so that users and other managers see its release. */
  #refuseOutdated(nodeId: string, request: SessionRequest): void {
    const problem = releaseProblem(request);
    if (problem === undefined) return;
    this.#statuses.refused(nodeId, problem, request.description);
    throw new RpcError('FailedPrecondition', problem);
  }

  async *#assignments(
    { sessionId, wantsPolicy, wantsServices, present }: AssignmentsRequest,
    context: HandlerContext,
  ): AsyncGenerator<AssignmentsMessage> {
    this.#checkRunning();
    const { nodeId } = callerOf(context.values);
    const session = this.#sessions.get(nodeId, sessionId);
    using call = this.#assignmentCalls.begin(nodeId);
    const ended = AbortSignal.any([context.signal, session.ended, call.replaced]);
    const { store, clock, restoreWait, orders } = this.#options;
    restoreWait?.connected(nodeId, present);
    const assigned = new AssignmentSet((task) => restoreWait?.withholds(task) ?? false);
    const wakeup = new Wakeup();
    const unwatch = this.#assignmentStreams.add(nodeId, { assigned, wakeup });
    let hasNewOrders = false;
    const unorder = orders?.onChange(nodeId, () => {
      hasNewOrders = true;
      wakeup.notify();
    });
    const takeOrders = () => {
      hasNewOrders = false;
      return { orders: orders?.of(nodeId) ?? [] };
    };
    let sentProxy: ProxyConfig | undefined;
    const takeProxy = () => {
      const before = sentProxy;
      sentProxy = this.#proxy.of(nodeId);
      return sentProxy === before ? undefined : sentProxy;
    };
    try {
      store.view((transaction) => {
        for (const task of transaction.tasksByNode(nodeId)) assigned.update(task, transaction);
      });
      let sequence = 1;
      const changes = assigned.takeChanges();
      if (changes.some(assignsNetworkedTask) && this.#isDockerd(nodeId)) await delay(clock, gossipDelayMs, ended);
      let sentAt = clock.elapsed();
      const currentPolicy = () => (wantsPolicy ? this.#policy.current() : undefined);
      let sentPolicy = currentPolicy();
      let sentServices = this.#services.current;
      yield create(AssignmentsMessageSchema, {
        type: AssignmentsMessage_Type.COMPLETE,
        resultsIn: '1',
        changes,
        policy: sentPolicy,
        services: wantsServices ? changeOf(sentServices) : undefined,
        images: takeOrders(),
        proxy: takeProxy(),
      });
      while (await wakeup.next(ended)) {
        await delay(clock, Math.max(0, sentAt + assignmentBatchMs - clock.elapsed()), ended);
        const changes = assigned.takeChanges();
        const policy = currentPolicy() === sentPolicy ? undefined : currentPolicy();
        const { current } = this.#services;
        const services = wantsServices && current !== sentServices ? changeOf(current, sentServices) : undefined;
        const images = hasNewOrders ? takeOrders() : undefined;
        const proxy = takeProxy();
        if (changes.length === 0 && !(policy ?? services ?? images ?? proxy)) continue;
        sentServices = current;
        if (changes.some(assignsAttachment) && this.#isDockerd(nodeId)) await delay(clock, attachmentDelayMs, ended);
        sentPolicy = policy ?? sentPolicy;
        sentAt = clock.elapsed();
        const [appliesTo, resultsIn] = [String(sequence), String(++sequence)];
        yield create(AssignmentsMessageSchema, {
          type: AssignmentsMessage_Type.INCREMENTAL,
          appliesTo,
          resultsIn,
          changes,
          policy,
          services,
          images,
          proxy,
        });
      }
    } catch (error) {
      if (!ended.aborted) throw error;
    } finally {
      unwatch();
      unorder?.();
    }
    if (!context.signal.aborted) throw new RpcError('Aborted', 'dispatcher is stopped');
  }

  #updateTaskStatus(nodeId: string, request: UpdateTaskStatusRequest): object {
    this.#checkRunning();
    this.#sessions.get(nodeId, request.sessionId);
    const { store, clock } = this.#options;
    const node = store.view((transaction) => transaction.get('node', nodeId));
    const checked = request.updates.flatMap(({ taskId, status }) => {
      const task = store.view((transaction) => transaction.get('task', taskId));
      // A restored store may have the node's task on no node, or on another. After an error, the node would repeat it forever.
      if (task?.nodeId !== nodeId || status === undefined) return [];
      return { taskId, status: withoutUnfiltered(checkedStatus(status, clock.date()), task, node) };
    });
    for (const { taskId, status } of checked) this.#batch.add(taskId, afterShutdown(node, taskId, status));
    return {};
  }

  #sessionMessage(session: RegisteredNode): SessionMessage {
    const { store, clusterId } = this.#options;
    return store.view((transaction) => {
      const cluster = transaction.get('cluster', clusterId);
      return create(SessionMessageSchema, {
        sessionId: session.sessionId,
        node: transaction.get('node', session.nodeId),
        managers: managersOf(transaction),
        networkBootstrapKeys: cluster?.networkBootstrapKeys ?? [],
        rootCa: cluster?.rootCa?.caCert ?? new Uint8Array(),
        ...(cluster && dataPathSettings(transaction, cluster)),
      });
    });
  }

  #patience(isPatient: boolean): { patience?: Duration } {
    return isPatient ? { patience: durationFromMs(this.#heartbeatPeriodMs() * overloadPeriods.patience) } : {};
  }

  #isDockerd(nodeId: string): boolean {
    const node = this.#options.store.view((transaction) => transaction.get('node', nodeId));
    return node !== undefined && !runsSkein(node);
  }

  #hasOtherManagers(): boolean {
    return this.#options.store.view((transaction) => managersOf(transaction).length > 1);
  }

  #heartbeatPeriodMs(): number {
    const { store, clusterId } = this.#options;
    const period = store.view((tx) => tx.get('cluster', clusterId))?.spec?.dispatcher?.heartbeatPeriod;
    const milliseconds = period === undefined ? 0 : durationMs(period);
    return milliseconds > 0 ? milliseconds : defaultHeartbeatPeriodMs;
  }

  #removed(nodeId: string): void {
    this.#sessions.end(nodeId);
    this.#statuses.forget(nodeId);
  }

  #checkRunning(): void {
    if (this.#stopping.signal.aborted) throw new RpcError('Aborted', 'dispatcher is stopped');
  }
}

function assignsAttachment({ assignment }: AssignmentChange): boolean {
  return assignment?.item.case === 'task' && isAttachment(assignment.item.value);
}

/** @returns all managers, the leader first, then in the order in which they would campaign. Agents of Skein try them in this order. */
function managersOf(transaction: ReadTransaction): WeightedPeer[] {
  const managers = transaction.list('node').filter(({ managerStatus }) => (managerStatus?.addr ?? '') !== '');
  return managers
    .sort((a, b) => Number(b.managerStatus?.leader) - Number(a.managerStatus?.leader) || a.id.localeCompare(b.id))
    .map(({ id, managerStatus }) =>
      create(WeightedPeerSchema, { peer: { nodeId: id, addr: managerStatus?.addr ?? '' }, weight: managerWeight }),
    );
}

/** @returns whether an event may change every Session message: keys and root of the cluster, managers, tunnels. */
function concernsAllSessions(event: StoreEvent): boolean {
  if (event.table !== 'node') return event.table === 'cluster' || event.table === 'dataPathChange';
  const { action, object, previous } = event as StoreEvent<'node'>;
  const [after, before] = [action === 'delete' ? undefined : object.managerStatus, previous?.managerStatus];
  return after?.addr !== before?.addr || after?.leader !== before?.leader || concernsTunnels(event);
}

function assignsNetworkedTask({ assignment }: AssignmentChange): boolean {
  return (
    assignment?.item.case === 'task' && isAlive(assignment.item.value) && assignment.item.value.networks.length > 0
  );
}
