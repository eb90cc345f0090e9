import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import type { Duplex } from 'node:stream';
import { type Logger, SkeinError, systemClock } from '../../base/index.ts';
import { makeDirectoryDurably } from '../../base/state/index.ts';
import { Agent } from '../agent/index.ts';
import { managerRole, type NodeIdentity } from '../identity/index.ts';
import type { HttpProxies } from '../manager/index.ts';
import { type LocalRoute, Manager, type NewClusterOptions, notPromoted } from '../manager/index.ts';
import { hasVote, killStrayEtcd } from '../replication/index.ts';
import type { NodeVolumes } from '../rpc/index.ts';
import { dataPathHost, formatHostPort, localAddress } from './addresses.ts';
import type { KeyHolder } from './key-holder.ts';
import {
  agentDirectory,
  type MembershipState,
  managerDirectory,
  recordRemoving,
  removeMembership,
  wireguardKeys,
  writeMembership,
} from './state.ts';
import type { HostExecutor, HostExecutorFactory, StandIn } from './types.ts';

export interface MembershipContext {
  readonly stateDirectory: string;
  readonly logger: Logger;
  readonly createExecutor: HostExecutorFactory;
  readonly standIn?: StandIn;
  /** Routes of this host. The cluster's networks must not overlap them. */
  readonly localRoutes: () => readonly LocalRoute[];
  /** For a manager of this node. */
  readonly nodeVolumes?: NodeVolumes;
  readonly httpProxies?: () => HttpProxies;
  /** @returns the MTUs of the link with this address. */
  readonly hostNetwork?: (dataPathAddress: string) => NewClusterOptions['hostNetwork'];
  /** @param port 0 means 4789. @throws SkeinError FailedPrecondition if this host cannot have WireGuard at this UDP port. */
  readonly requireWireguard: (port: number) => Promise<void>;
  /** Silence of the leader after which a manager wants another one, in milliseconds. */
  readonly electionMs?: number | undefined;
  readonly quotaBytes?: number | undefined;
  /** See `upgradeSwarm`. */
  readonly hostBeganWithWait?: boolean;
  /** Removes the containers of tasks that the agent could not remove in time, or did not know. */
  readonly afterLeaving?: () => Promise<void>;
  /** They encrypt a manager's files. */
  readonly keys: KeyHolder;
  /** Aborts when the daemon stops. */
  readonly closing: AbortSignal;
}

/**
 * How a manager begins: with a new cluster, as one more manager of an existing one, where it stopped, or where it stopped but
 * without the other managers.
 */
export type ManagerBeginning =
  | { readonly kind: 'new'; readonly cluster: NewClusterOptions }
  | { readonly kind: 'join' }
  | { readonly kind: 'resume' }
  | { readonly kind: 'force-new'; readonly choosesVxlan: boolean };

/** A running member of a swarm: identity, agent, and manager while it is one. */
export class Membership implements AsyncDisposable {
  readonly identity: NodeIdentity;
  readonly #context: MembershipContext;
  readonly #host: HostExecutor;
  readonly #closing = new AbortController();
  #state: MembershipState;
  #manager: Manager | undefined;
  #agent: Agent | undefined;
  /** Whether the other managers removed this one. */
  #isExpelled = false;
  /** Of the last attempt to start the manager. */
  #attempt: AbortController | undefined;
  #roleChanged = (): void => {};
  #engineConnected: (connection: Duplex) => void = (connection) => connection.destroy();

  private constructor(context: MembershipContext, state: MembershipState, identity: NodeIdentity, host: HostExecutor) {
    this.#context = context;
    this.#state = state;
    this.identity = identity;
    this.#host = host;
  }

  /**
   * Starts the agent, and on a manager the manager.
   * @throws Error if the manager's port cannot be bound, or the other managers do not accept it. Nothing keeps running then.
   */
  static async start(
    context: MembershipContext,
    state: MembershipState,
    identity: NodeIdentity,
    beginning: ManagerBeginning = { kind: 'resume' },
  ): Promise<Membership> {
    await using started = new AsyncDisposableStack();
    started.use(identity);
    const host = started.use(
      context.createExecutor({
        nodeId: identity.nodeId,
        identity,
        addresses: state.addresses,
        tlsInfo: () => identity.tlsInfo(),
        wireguardKeys: wireguardKeys(context.stateDirectory),
      }),
    );
    const membership = new Membership(context, state, identity, host);
    if (state.role === 'manager') {
      const manager = started.use(await membership.#startManager(beginning));
      // Its files will be deleted.
      if (beginning.kind === 'join') started.defer(() => manager.resign());
    } else if (existsSync(membership.#managerDirectory)) await membership.#removeManagerFiles();
    const advertised = formatHostPort(state.addresses.advertise);
    const own = { advertised, local: localAddress(state.addresses.listen) };
    membership.#agent = await Agent.start({
      executor: host.executor,
      fence: host.fence,
      beforeRunning: async () => await context.standIn?.end(),
      identity,
      managers: state.role === 'manager' ? [advertised, ...state.managers] : state.managers,
      ownManager: () => (membership.#manager === undefined ? undefined : own),
      stateDirectory: agentDirectory(context.stateDirectory),
      clock: systemClock,
      logger: context.logger,
    });
    started.move();
    return membership;
  }

  get manager(): Manager | undefined {
    return this.#manager;
  }

  get agent(): Agent {
    if (this.#agent === undefined) throw new SkeinError('Unavailable', 'the swarm node is starting');
    return this.#agent;
  }

  /**
   * Whether this host has to start or stop its manager: it has a new certificate, or the other managers removed it. Files of a
   * manager that did not start must go as well.
   */
  get needsAnotherRole(): boolean {
    const hasManager = this.#manager !== undefined;
    if (this.#isExpelled || this.#mayManage !== hasManager) return true;
    return !hasManager && existsSync(this.#managerDirectory);
  }

  /** Calls `listener` when this host may have to start or stop its manager. */
  onRoleChange(listener: () => void): void {
    this.#roleChanged = listener;
    this.identity.onChange(listener);
    if (this.needsAnotherRole) listener();
  }

  /** Calls `listener` for each connection from another manager's engine. */
  onEngineConnection(listener: (connection: Duplex) => void): void {
    this.#engineConnected = listener;
  }

  /**
   * Starts or stops the manager, as the certificate says.
   * @returns what to remember of it. @throws Error if the other managers do not accept this one.
   */
  async adjustRole(): Promise<MembershipState> {
    if (this.needsAnotherRole) {
      // The others may also remove a manager that is still starting. Its files must go before it can join again.
      if (this.#manager === undefined && this.#mayManage && !this.#isExpelled)
        await this.#startManager({ kind: hasVote(this.#managerDirectory) ? 'resume' : 'join' });
      else await this.#stopManager();
      await this.#remember();
      if (this.#manager === undefined) await this.#removeManagerFiles();
    }
    return this.#state;
  }

  /** Ends an attempt to join the managers, which would wait for calls to the former address. A later attempt may follow. */
  interruptJoin(): void {
    this.#attempt?.abort(new SkeinError('Canceled', 'this node changes its address, and then joins the managers'));
  }

  /** Ends this and all later attempts to become a manager. */
  cancel(): void {
    this.#closing.abort(new SkeinError('Canceled', 'this node leaves the swarm or stops'));
  }

  /**
   * Leaves the swarm: stops and removes the tasks, leaves the gossip and the managers, deletes the state.
   * @throws the first error. The remaining steps run all the same.
   */
  async leave(): Promise<void> {
    this.cancel();
    const manager = this.#manager;
    // The stack runs these in reverse order.
    await using leaving = new AsyncDisposableStack();
    leaving.defer(() => removeMembership(this.#context.stateDirectory));
    leaving.defer(() => this.identity.remove());
    leaving.defer(() => recordRemoving(this.#context.stateDirectory));
    leaving.use(manager);
    leaving.defer(() => manager?.resign());
    leaving.defer(() => this.#host.leave());
    leaving.defer(() => this.agent.close({ stopTasks: true }));
  }

  /** Stops, but leaves tasks and their traffic running for the next start. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.cancel();
    await this.agent.close({ stopTasks: false });
    await this.#host[Symbol.asyncDispose]();
    await this.#manager?.[Symbol.asyncDispose]();
    this.identity[Symbol.dispose]();
  }

  async #startManager(beginning: ManagerBeginning): Promise<Manager> {
    const { keys, logger, localRoutes, stateDirectory, closing } = this.#context;
    const { addresses, managers } = this.#state;
    const known = this.#agent?.status().managers.map(({ address }) => address) ?? managers;
    const attempt = new AbortController();
    this.#attempt = attempt;
    // With a worker's certificate, it can no longer ask the others whether they have removed it.
    const demoted = new AbortController();
    using watching = new DisposableStack();
    watching.defer(
      this.identity.onChange(({ nodeId }) => {
        if (!this.#mayManage) demoted.abort(notPromoted(nodeId));
      }),
    );
    // Created before the keys and deleted after them: while it exists, a worker may have something to delete.
    makeDirectoryDurably(this.#managerDirectory);
    this.#manager = await Manager.start({
      directory: this.#managerDirectory,
      keys: keys.open(),
      identity: this.identity,
      listen: addresses.listen,
      advertise: formatHostPort(addresses.advertise),
      addressInSession: (id) => this.#agent?.status().managers.find(({ nodeId }) => nodeId === id)?.address,
      logger,
      localRoutes,
      electionMs: this.#context.electionMs,
      quotaBytes: this.#context.quotaBytes,
      hostBeganWithWait: this.#context.hostBeganWithWait,
      witness: this.#host.witness,
      nodeVolumes: this.#context.nodeVolumes,
      httpProxies: this.#context.httpProxies,
      onExpelled: (reason) => {
        logger.warn({ reason }, 'this node is no longer a manager');
        this.#isExpelled = true;
        this.#roleChanged();
      },
      ...(beginning.kind === 'new' && {
        newCluster: { ...beginning.cluster, hostNetwork: this.#context.hostNetwork?.(addresses.dataPath) },
      }),
      ...(beginning.kind === 'force-new' && {
        forceNewCluster: { dataPathHost: dataPathHost(addresses), choosesVxlan: beginning.choosesVxlan },
      }),
      ...(beginning.kind === 'join' && {
        join: {
          addresses: known,
          isNewNode: this.#agent === undefined,
          signal: AbortSignal.any([closing, this.#closing.signal, attempt.signal, demoted.signal]),
          remember: () => writeMembership(stateDirectory, { ...this.#state, role: 'manager' }),
        },
      }),
    });
    this.#manager.onEngineConnection((connection) => this.#engineConnected(connection));
    return this.#manager;
  }

  async #stopManager(): Promise<void> {
    const manager = this.#manager;
    this.#manager = undefined;
    try {
      await manager?.[Symbol.asyncDispose]();
    } finally {
      this.#isExpelled = false;
    }
    // A worker starts without the manager's keys.
    await this.identity.protect(undefined);
  }

  /**
   * Deletes the files of a former manager, which contain the cluster's keys. The directory goes last: if a crash leaves it, the
   * next start continues here.
   */
  async #removeManagerFiles(): Promise<void> {
    await killStrayEtcd(this.#managerDirectory);
    this.#context.keys.remove();
    await rm(this.#managerDirectory, { recursive: true, force: true });
  }

  /** Whether this node has a manager's certificate. */
  get #mayManage(): boolean {
    return this.identity.credentials.role === managerRole;
  }

  async #remember(): Promise<void> {
    const managers = this.agent.status().managers.map(({ address }) => address);
    this.#state = { ...this.#state, role: this.#manager === undefined ? 'worker' : 'manager', managers };
    await writeMembership(this.#context.stateDirectory, this.#state);
  }

  get #managerDirectory(): string {
    return managerDirectory(this.#context.stateDirectory);
  }
}
