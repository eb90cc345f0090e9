import { rm } from 'node:fs/promises';
import type { Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { Backoff, errorText, invalid, paces, SerialQueue, SkeinError, systemClock } from '../../base/index.ts';
import { isPublic } from '../../base/network/private.ts';
import { VxlanMark } from '../agent/index.ts';
import type { AttachmentRequest } from '../agent/types.ts';
import { managerRole, NodeIdentity } from '../identity/index.ts';
import type { Control } from '../manager/control/types.ts';
import { isNotPromoted, isPlainByDefault, type WireguardOffer } from '../manager/index.ts';
import type { ClusterLogs } from '../manager/sessions/logs/types.ts';
import { killStrayEtcd } from '../replication/index.ts';
import { AddressWatch } from './address-watch.ts';
import { dataPathHost, localAddress, managerAddress, type NodeAddresses, resolveAddresses } from './addresses.ts';
import { backup, checkBackupFiles, removeUnfinishedBackups } from './backup.ts';
import {
  choosesAddress,
  refuseBecomingPublic,
  withChangedAddress,
  withCurrentAddress,
  withLinks,
} from './current-address.ts';
import { advertisedTo, checkDataPathPort, enrol, leavingIdentity, newCluster, sessionTimeoutMs } from './enrolment.ts';
import {
  alreadyInSwarm,
  joinTimedOut,
  lockedManagerLeaves,
  managerLeaves,
  managerNotReady,
  managerUnreachable,
  membershipMissing,
  noSessionYet,
  notInSwarm,
  notLocked,
  notManagerNoSwarm,
  notManagerWorker,
  swarmLocked,
} from './errors.ts';
import { KeyHolder } from './key-holder.ts';
import { type ManagerBeginning, Membership, type MembershipContext } from './membership.ts';
import {
  agentDirectory,
  certificateDirectory,
  clearIntentions,
  hasOrphanedFiles,
  leavingDirectory,
  type MembershipState,
  managerDirectory,
  membershipPath,
  readMembership,
  recordJoining,
  removeMembership,
  writeMembership,
} from './state.ts';
import type { AddressChange, InitRequest, JoinRequest, ManagerGroup, SwarmNode, SwarmStatus } from './types.ts';
import { ensureWireguardKey, readWireguardKey } from './wireguard-key.ts';

const initWithVxlan = 'To send plaintext between nodes instead, run "skein swarm init --data-path vxlan"';
const updateToVxlan =
  'To send plaintext between nodes instead, run "skein swarm update --data-path vxlan" on a manager';
const encrypt = 'run "skein swarm update --data-path wireguard" on a manager';
const readdressInPublic = `${encrypt} first. That needs all nodes: if this one has lost its address, add --allow-plaintext, and change to WireGuard right afterwards`;
const recoverInPublic = `give a private --data-path-addr, or accept plaintext with "skein swarm init --force-new-cluster --data-path vxlan". When the nodes are back, ${encrypt}`;
const sessionPollMs = 50;
/** Time for an unlocked manager to reach the others. */
const majorityTimeoutMs = 5_000;
/** Delays between attempts to start a node. A new leader gives it only three heartbeats. */
const restartPace = { firstMs: 1_000, longestMs: 5_000 };

/** A `locked` manager waits for its key. A `stopped` node is about to start, or its start has failed. */
type Phase =
  | { readonly kind: 'outside'; readonly state?: never; readonly membership?: never }
  | { readonly kind: 'locked' | 'stopped'; readonly state: MembershipState; readonly membership?: never }
  | { readonly kind: 'running'; readonly state: MembershipState; readonly membership: Membership };

export type SwarmNodeOptions = Omit<MembershipContext, 'keys' | 'closing'>;

/** Opens the node and resumes its membership. If that fails, it is retried in the background. */
export async function openSwarmNode(options: SwarmNodeOptions): Promise<SwarmNode> {
  const node = new Node(options);
  await node.resume();
  return node;
}

class Node implements SwarmNode {
  readonly #context: MembershipContext;
  readonly #keys: KeyHolder;
  readonly #closing = new AbortController();
  readonly #addresses: AddressWatch;
  #currentPhase: Phase = { kind: 'outside' };
  /** BOUNDED by the API's one server. */
  readonly #roleListeners = new Set<() => void>();
  #error = '';
  /** Changes of the membership run one after the other. */
  readonly #changes = new SerialQueue("this node's membership");
  #restarting: Promise<void> | undefined;
  #adjusting: Promise<void> | undefined;
  readonly #engineListeners = new Set<(connection: Duplex) => void>();

  constructor(context: SwarmNodeOptions) {
    this.#keys = new KeyHolder(context.stateDirectory);
    this.#context = { ...context, keys: this.#keys, closing: this.#closing.signal };
    const move = (from: MembershipState, to: MembershipState) => this.#move(from, to);
    const mayBePublic = () => this.#mayBePublic();
    this.#addresses = new AddressWatch({ ...this.#context, state: () => this.#phase.state, mayBePublic, move });
  }

  get #phase(): Phase {
    return this.#currentPhase;
  }

  set #phase(phase: Phase) {
    this.#currentPhase = phase;
    for (const listener of this.#roleListeners) listener();
  }

  onRoleChange(listener: () => void): () => void {
    this.#roleListeners.add(listener);
    return () => void this.#roleListeners.delete(listener);
  }

  async resume(): Promise<void> {
    const { stateDirectory, logger } = this.#context;
    const state = readMembership(stateDirectory);
    if (state) this.#phase = { kind: 'stopped', state };
    if (hasOrphanedFiles(stateDirectory)) return this.#failed(membershipMissing(membershipPath(stateDirectory)));
    // Left behind by a crash during init, join or leave.
    if (!state) return removeMembership(stateDirectory);
    clearIntentions(stateDirectory);
    removeUnfinishedBackups(stateDirectory);
    // A worker may still have keys from an attempt to become a manager.
    if (state.role === 'manager' && this.#keys.isLocked) {
      this.#phase = { kind: 'locked', state };
      logger.warn('the manager is locked and waits for "docker swarm unlock"; its containers keep running');
      this.#context.standIn?.begin('locked');
      await killStrayEtcd(managerDirectory(stateDirectory)).catch((error: unknown) =>
        logger.error({ err: error }, 'could not stop the etcd of an earlier run'),
      );
    } else await this.#start(state).catch((error: unknown) => this.#startLater(error));
  }

  init(request: InitRequest): Promise<string> {
    return this.#changes.run(async () => {
      if (this.#phase.state && request.forceNewCluster) return this.#forceNewCluster(this.#phase.state, request);
      if (this.#phase.state) throw alreadyInSwarm();
      const addresses = resolveAddresses(request);
      checkDataPathPort(request.dataPathPort);
      const place = { addresses, managers: [], choosesAddress: choosesAddress(request.advertiseAddress) };
      return this.#becomeMember(place, async () => {
        const { usesWireguard = isPublic(addresses.dataPath) } = request;
        const wayOut = request.usesWireguard
          ? initWithVxlan
          : `The address ${addresses.dataPath} is public. ${initWithVxlan}`;
        const tunnel = usesWireguard ? await this.#offerWireguard(addresses, request.dataPathPort, wayOut) : undefined;
        return newCluster(this.#identityContext(), request, tunnel);
      });
    });
  }

  /**
   * Restarts this manager as the only one, with new addresses and everything that it knows. Its tasks keep running. It is
   * for a restored backup, for a host with another address, and for the survivor of a lost quorum.
   */
  async #forceNewCluster(current: MembershipState, request: InitRequest): Promise<string> {
    if (this.#phase.kind === 'locked') throw swarmLocked();
    if (current.role === 'worker') throw notManagerWorker();
    if (request.usesWireguard === !readWireguardKey(this.#context.stateDirectory))
      throw invalid(
        `--force-new-cluster keeps the data path: change it afterwards with "skein swarm update --data-path ${request.usesWireguard ? 'wireguard' : 'vxlan'}"`,
      );
    const state: MembershipState = {
      role: 'manager',
      addresses: resolveAddresses(request),
      managers: [],
      choosesAddress: choosesAddress(request.advertiseAddress),
    };
    const choosesVxlan = request.usesWireguard === false;
    refuseBecomingPublic(current.addresses, state.addresses, choosesVxlan || this.#mayBePublic(), recoverInPublic);
    const membership = await this.#restart(state, { kind: 'force-new', choosesVxlan });
    if (await this.#hasSession(membership)) return membership.identity.nodeId;
    const error = managerUnreachable(localAddress(state.addresses.listen), membership.agent.status().lastError);
    this.#failed(error);
    throw error;
  }

  /** Stores another membership and continues with it. Tasks keep running. After a failure, it keeps trying. */
  async #restart(state: MembershipState, beginning?: ManagerBeginning): Promise<Membership> {
    await writeMembership(this.#context.stateDirectory, state);
    const former = this.#phase.membership;
    this.#phase = { kind: 'stopped', state };
    try {
      await former?.[Symbol.asyncDispose]();
      return await this.#start(state, beginning);
    } catch (error) {
      this.#startLater(error);
      throw error;
    }
  }

  async changeAddress(change: AddressChange): Promise<void> {
    this.#phase.membership?.interruptJoin();
    const membership = await this.#changes.run(() => {
      if (!this.#phase.state) throw notInSwarm();
      if (this.#phase.kind === 'locked') throw swarmLocked();
      const usesWireguard = readWireguardKey(this.#context.stateDirectory) !== undefined;
      const next = withChangedAddress(this.#phase.state, change, usesWireguard);
      const mayBePublic = change.allowsPlaintext || this.#mayBePublic();
      refuseBecomingPublic(this.#phase.state.addresses, next.addresses, mayBePublic, readdressInPublic);
      return this.#restart(next);
    });
    if (!(await this.#hasSession(membership))) throw noSessionYet(membership.agent.status().lastError);
  }

  /** @returns whether the swarm has WireGuard, or its user has chosen VXLAN. A restored manager only has its store. */
  #mayBePublic(): boolean {
    const { stateDirectory } = this.#context;
    const cluster = this.#phase.membership?.manager?.control.cluster();
    if (cluster) return !isPlainByDefault(cluster);
    return readWireguardKey(stateDirectory) !== undefined || new VxlanMark(agentDirectory(stateDirectory)).isSet;
  }

  #move(from: MembershipState, to: MembershipState): Promise<void> {
    this.#phase.membership?.interruptJoin();
    return this.#changes.run(async () => {
      if (this.#phase.state !== from || this.#phase.kind !== 'running' || this.#closing.signal.aborted) return;
      this.#context.logger.warn({ address: to.addresses.advertise.host }, 'this host has a new address');
      await this.#restart(to);
    });
  }

  join(request: JoinRequest): Promise<void> {
    return this.#changes.run(async () => {
      if (this.#phase.state) throw alreadyInSwarm();
      if (request.remoteAddresses.length === 0) throw invalid('at least 1 RemoteAddr is required to join');
      const managers = request.remoteAddresses.map(managerAddress);
      const addresses = resolveAddresses({ ...request, advertiseAddress: await advertisedTo(managers, request) });
      const place = { addresses, managers, choosesAddress: choosesAddress(request.advertiseAddress) };
      await this.#becomeMember(place, async () => {
        const offerWireguard = (port: number) => this.#offerWireguard(addresses, port, updateToVxlan);
        const identity = await enrol(this.#identityContext(), request, place, offerWireguard, this.#closing.signal);
        return { identity, beginning: { kind: 'join' } };
      });
    });
  }

  /** @throws SkeinError FailedPrecondition if this host cannot have WireGuard at this UDP port. */
  async #offerWireguard(addresses: NodeAddresses, port: number, wayOut: string): Promise<WireguardOffer> {
    await this.#context.requireWireguard(port).catch((cause: unknown) => {
      throw cause instanceof SkeinError ? new SkeinError(cause.code, `${cause.message}. ${wayOut}`, { cause }) : cause;
    });
    const { publicKey } = ensureWireguardKey(this.#context.stateDirectory);
    return { publicKey, address: dataPathHost(addresses) };
  }

  leave(force: boolean): Promise<void> {
    if (force) this.#phase.membership?.cancel();
    return this.#changes.run(async () => {
      const isOrphan = force && hasOrphanedFiles(this.#context.stateDirectory);
      if (!this.#phase.state && !isOrphan) throw notInSwarm();
      if (this.#phase.kind === 'locked' && !force) throw lockedManagerLeaves();
      if (this.#phase.state?.role === 'manager' && !force)
        throw managerLeaves(this.#phase.membership?.manager?.members);
      await this.#forget();
      await this.#context.afterLeaving?.();
    });
  }

  async unlock(key: string): Promise<void> {
    const membership = await this.#changes.run(async () => {
      if (this.#phase.kind !== 'locked') {
        this.#manager();
        throw notLocked();
      }
      this.#keys.unlock(key);
      this.#phase = { kind: 'stopped', state: this.#phase.state };
      try {
        return await this.#start(this.#phase.state);
      } catch (error) {
        this.#startLater(error);
        throw new SkeinError('Internal', `swarm component could not be started: ${errorText(error)}`, { cause: error });
      }
    });
    // Without a majority there is no session, and the user has to unlock the next manager.
    const patience = performance.now() + majorityTimeoutMs;
    const hasMajority = () => {
      const members = membership.manager?.members ?? [];
      return members.filter(({ reachable }) => reachable).length * 2 > members.length;
    };
    await this.#hasSession(membership, () => performance.now() < patience || hasMajority());
  }

  async backup(signal: AbortSignal): Promise<AsyncIterable<Uint8Array>> {
    const manager = this.#manager();
    await manager.current(signal);
    checkBackupFiles(this.#context.stateDirectory);
    return backup(this.#context.stateDirectory, (path) => manager.copyStore(path));
  }

  async #forget(): Promise<void> {
    const membership = this.#phase.membership ?? (await this.#startToLeave());
    this.#phase = { kind: 'outside' };
    this.#error = '';
    await this.#context.standIn?.end();
    if (membership) await membership.leave();
    else await removeMembership(this.#context.stateDirectory);
  }

  /** A node that is locked or does not start still has tasks, which only a running agent can remove. */
  async #startToLeave(): Promise<Membership | undefined> {
    if (!this.#phase.state) return undefined;
    try {
      const identity = await leavingIdentity(this.#identityContext(), this.#context.stateDirectory);
      const state: MembershipState = { ...this.#phase.state, role: 'worker', managers: [] };
      return identity && (await Membership.start(this.#context, state, identity));
    } catch (error) {
      this.#context.logger.error({ err: error }, "could not remove the containers of this node's tasks");
      return undefined;
    }
  }

  status(): SwarmStatus {
    const membership = this.#phase.membership;
    const agent = membership?.agent.status();
    const problem = this.#addresses.problem();
    return {
      nodeId: membership?.identity.nodeId ?? '',
      nodeAddress: this.#phase.state?.addresses.advertise.host ?? '',
      localNodeState: this.#localState(agent?.connected ?? false),
      controlAvailable: membership?.manager !== undefined,
      mayBeManager: this.#phase.state
        ? this.#phase.state.role === 'manager' || membership?.manager !== undefined
        : this.#error !== '' && hasOrphanedFiles(this.#context.stateDirectory),
      error: this.#phase.kind === 'locked' ? swarmLocked().message : problem || this.#error || agent?.lastError || '',
      remoteManagers: agent?.managers.map(({ nodeId, address }) => ({ nodeId, address })) ?? [],
      description: agent?.node?.description,
    };
  }

  control(): Control {
    return this.#manager().control;
  }

  logs(): ClusterLogs {
    return this.#manager().logs;
  }

  managerGroup(): ManagerGroup | undefined {
    return this.#phase.membership?.manager;
  }

  onEngineConnection(listener: (connection: Duplex) => void): void {
    this.#engineListeners.add(listener);
  }

  async attachNetwork(request: AttachmentRequest): Promise<string> {
    return this.#member().agent.attachNetwork(request);
  }

  async detachNetwork(attachmentId: string): Promise<void> {
    await this.#member().agent.detachNetwork(attachmentId);
  }

  async announceShutdown(): Promise<void> {
    await this.#phase.membership?.agent.announceShutdown();
  }

  #member(): Membership {
    if (this.#phase.membership) return this.#phase.membership;
    throw this.#phase.state
      ? new SkeinError('Unavailable', this.#error || 'the swarm node is starting')
      : new SkeinError('NotFound', 'this node is not in a swarm');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort(new SkeinError('Canceled', 'the daemon is stopping'));
    this.#phase.membership?.cancel();
    await this.#addresses.ended;
    await this.#restarting;
    await this.#adjusting;
    await this.#changes.settled();
    await this.#phase.membership?.[Symbol.asyncDispose]();
  }

  #manager() {
    if (!this.#phase.state) throw notManagerNoSwarm();
    if (this.#phase.kind === 'locked') throw swarmLocked();
    // The stored role follows a promotion or demotion a moment later.
    if (this.#phase.membership?.manager) return this.#phase.membership.manager;
    throw this.#phase.membership || this.#phase.state.role === 'worker'
      ? notManagerWorker()
      : managerNotReady(this.#error);
  }

  #localState(connected: boolean): SwarmStatus['localNodeState'] {
    if (!this.#phase.state) return 'inactive';
    if (this.#phase.kind === 'locked') return 'locked';
    if (!this.#phase.membership) return this.#error ? 'error' : 'pending';
    // As with dockerd, a member without a connection to its manager is still active.
    return connected || this.#phase.membership.agent.status().node ? 'active' : 'pending';
  }

  /**
   * Creates the identity, starts the member and waits for its first session. An error before that leaves nothing
   * behind. After a timeout, a joined node keeps trying, but a new cluster is removed.
   */
  async #becomeMember(
    place: Omit<MembershipState, 'role'>,
    prepare: () => Promise<{ identity: NodeIdentity; beginning: ManagerBeginning }>,
  ): Promise<string> {
    const { stateDirectory } = this.#context;
    // The user may have restored the membership since the start.
    if (hasOrphanedFiles(stateDirectory) || readMembership(stateDirectory))
      throw membershipMissing(membershipPath(stateDirectory));
    await removeMembership(stateDirectory);
    this.#error = '';
    this.#keys.remove();
    let membership: Membership;
    let state: MembershipState;
    try {
      recordJoining(stateDirectory);
      const { identity, beginning } = await prepare();
      state = withLinks({ ...place, role: identity.credentials.role === managerRole ? 'manager' : 'worker' });
      await using started = new AsyncDisposableStack();
      membership = started.use(await Membership.start(this.#context, state, identity, beginning));
      started.defer(() => membership.manager?.resign());
      await writeMembership(this.#context.stateDirectory, state);
      started.move();
    } catch (error) {
      await removeMembership(this.#context.stateDirectory);
      throw error;
    }
    this.#run(state, membership);
    if (await this.#hasSession(membership)) return membership.identity.nodeId;
    if (state.managers.length > 0) throw joinTimedOut();
    const { lastError } = membership.agent.status();
    await this.#forget();
    throw managerUnreachable(localAddress(state.addresses.listen), lastError);
  }

  /** @returns whether the first session was established in time. */
  async #hasSession(membership: Membership, isPossible = () => true): Promise<boolean> {
    const deadline = performance.now() + sessionTimeoutMs;
    while (!membership.agent.status().connected) {
      if (performance.now() > deadline || !isPossible()) return false;
      await sleep(sessionPollMs, undefined, { signal: this.#closing.signal });
    }
    return true;
  }

  async #start(stored: MembershipState, beginning?: ManagerBeginning): Promise<Membership> {
    const { logger, closing } = this.#context;
    const state = withLinks(await withCurrentAddress(stored, this.#mayBePublic(), logger, closing));
    if (state !== stored) await writeMembership(this.#context.stateDirectory, state);
    const identity = await NodeIdentity.load(this.#identityContext());
    if (!identity)
      throw new Error(
        `the node's certificates are missing in ${certificateDirectory(this.#context.stateDirectory)}: restore them from a backup, or leave the swarm with --force and join again`,
      );
    const membership = await Membership.start(this.#context, state, identity, beginning);
    this.#run(state, membership);
    this.#error = '';
    // An interrupted attempt to leave is over.
    await rm(leavingDirectory(this.#context.stateDirectory), { recursive: true, force: true });
    return membership;
  }

  #run(state: MembershipState, membership: Membership): void {
    this.#phase = { kind: 'running', state, membership };
    membership.onEngineConnection((connection) => {
      for (const listener of this.#engineListeners) listener(connection);
    });
    membership.onRoleChange(() => {
      this.#adjusting ??= this.#keepAdjusting().finally(() => {
        this.#adjusting = undefined;
      });
    });
  }

  /** Becomes a manager, or stops being one, until that has worked or the node leaves. A new address does not end that. */
  async #keepAdjusting(): Promise<void> {
    const backoff = new Backoff(paces.urgent);
    while (this.#phase.membership?.needsAnotherRole && !this.#closing.signal.aborted) {
      const { membership } = this.#phase;
      try {
        await this.#changes.run(async () => {
          if (this.#phase.membership !== membership) return;
          this.#phase = { kind: 'running', state: await membership.adjustRole(), membership };
        });
      } catch (error) {
        if (this.#phase.membership !== membership || this.#closing.signal.aborted) continue;
        // A demoted manager is removed before it gets a worker's certificate.
        if (!isNotPromoted(error)) this.#failed(error);
        await sleep(backoff.next(), undefined, { signal: this.#closing.signal }).catch(() => {});
      }
    }
    // Perhaps it shall no longer have the role that it could not get.
    if (this.#phase.membership?.needsAnotherRole === false) this.#error = '';
  }

  /** Logs why a start has failed, and keeps trying. */
  #startLater(error: unknown): void {
    this.#failed(error);
    if (this.#phase.kind !== 'stopped') return;
    this.#context.standIn?.begin('error');
    this.#restarting = this.#keepStarting(this.#phase.state);
  }

  async #keepStarting(state: MembershipState): Promise<void> {
    for (const backoff = new Backoff(restartPace); this.#phase.state === state;) {
      const isOpen = await sleep(backoff.next(), true, { signal: this.#closing.signal }).catch(() => false);
      if (!isOpen) return;
      try {
        await this.#changes.run(async () => {
          if (this.#phase.state === state && !this.#phase.membership) await this.#start(state);
        });
        return;
      } catch (error) {
        this.#failed(error);
      }
    }
  }

  #failed(error: unknown): void {
    if (errorText(error) !== this.#error) this.#context.logger.error({ err: error }, 'failed to start the swarm node');
    this.#error = errorText(error);
  }

  #identityContext() {
    return {
      directory: certificateDirectory(this.#context.stateDirectory),
      clock: systemClock,
      logger: this.#context.logger,
      sealer: () => this.#keys.open(),
    };
  }
}
