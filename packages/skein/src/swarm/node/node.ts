import { rm } from 'node:fs/promises';
import type { Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText, SerialQueue, SkeinError, systemClock } from '../../common/index.ts';
import type { AttachmentRequest } from '../agent/types.ts';
import { managerRole, NodeIdentity } from '../identity/index.ts';
import { isNotPromoted, type TunnelOffer } from '../manager/index.ts';
import type { ClusterLogs, Control } from '../manager/types.ts';
import { killStrayEtcd } from '../replication/index.ts';
import { localAddress, managerAddress, type NodeAddresses, resolveAddresses, tunnelAddress } from './addresses.ts';
import { backup, removeUnfinishedBackups } from './backup.ts';
import {
  addressProblem,
  choosesAddress,
  withChangedAddress,
  withCurrentAddress,
  withLinks,
  withReplacedAddress,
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
import { createTunnelKey, readTunnelKey } from './tunnel-key.ts';
import type { AddressChange, InitRequest, JoinRequest, ManagerGroup, SwarmNode, SwarmStatus } from './types.ts';

const sessionPollMs = 50;
/** Time for an unlocked manager to reach the others. */
const majorityTimeoutMs = 5_000;
/** Delays between attempts to start a node (moby daemon/cluster: reconnect delays). */
const restartBackoffMs = { base: 1000, cap: 30_000 } as const;
const roleBackoffCapMs = 5_000;
/** How often the host's addresses are checked. */
const addressCheckMs = 5_000;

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
  #membership: Membership | undefined;
  /** The stored membership, even while the node is not running. */
  #state: MembershipState | undefined;
  /** Whether the manager waits for `unlock`. */
  #isLocked = false;
  #error = '';
  /** Whether the last check found that the host has lost an address. */
  #lacksAddress = false;
  #watching: Promise<void> | undefined;
  /** Changes of the membership run one after the other. */
  readonly #changes = new SerialQueue("this node's membership");
  #restarting: Promise<void> | undefined;
  #adjusting: Promise<void> | undefined;
  readonly #engineListeners = new Set<(connection: Duplex) => void>();

  constructor(context: SwarmNodeOptions) {
    this.#keys = new KeyHolder(context.stateDirectory);
    this.#context = { ...context, keys: this.#keys, closing: this.#closing.signal };
  }

  async resume(): Promise<void> {
    this.#watching = this.#watchAddresses();
    this.#state = readMembership(this.#context.stateDirectory);
    if (hasOrphanedFiles(this.#context.stateDirectory)) {
      this.#failed(membershipMissing(membershipPath(this.#context.stateDirectory)));
      return;
    }
    if (!this.#state) {
      // Left behind by a crash during init, join or leave.
      await removeMembership(this.#context.stateDirectory);
      return;
    }
    clearIntentions(this.#context.stateDirectory);
    removeUnfinishedBackups(this.#context.stateDirectory);
    // A worker may still have keys from an attempt to become a manager.
    this.#isLocked = this.#state.role === 'manager' && this.#keys.isLocked;
    if (this.#isLocked) {
      this.#context.logger.warn(
        'the manager is locked and waits for "docker swarm unlock"; its containers keep running',
      );
      await killStrayEtcd(managerDirectory(this.#context.stateDirectory)).catch((error: unknown) =>
        this.#context.logger.error({ err: error }, 'could not stop the etcd of an earlier run'),
      );
      return;
    }
    try {
      await this.#start(this.#state);
    } catch (error) {
      this.#failed(error);
      this.#restarting = this.#keepStarting(this.#state);
    }
  }

  init(request: InitRequest): Promise<string> {
    return this.#changes.run(async () => {
      if (this.#state && request.forceNewCluster) return this.#forceNewCluster(this.#state, request);
      if (this.#state) throw alreadyInSwarm();
      const addresses = resolveAddresses(request);
      checkDataPathPort(request.dataPathPort);
      const place = { addresses, managers: [], choosesAddress: choosesAddress(request.advertiseAddress) };
      return this.#becomeMember(place, async () => {
        const tunnel = request.usesWireguard ? await this.#offerTunnel(addresses, request.dataPathPort) : undefined;
        return newCluster(this.#identityContext(), request, tunnel);
      });
    });
  }

  /**
   * Restarts this manager as the only one, with new addresses and everything that it knows. Its tasks keep running. It is
   * for a restored backup, for a host with another address, and for the survivor of a lost quorum.
   */
  async #forceNewCluster(current: MembershipState, request: InitRequest): Promise<string> {
    if (this.#isLocked) throw swarmLocked();
    if (current.role === 'worker') throw notManagerWorker();
    if (request.usesWireguard && !readTunnelKey(this.#context.stateDirectory))
      throw new SkeinError('InvalidArgument', 'an existing swarm cannot change its data path to WireGuard');
    const state: MembershipState = {
      role: 'manager',
      addresses: resolveAddresses(request),
      managers: [],
      choosesAddress: choosesAddress(request.advertiseAddress),
    };
    const membership = await this.#restart(state, { kind: 'force-new' });
    if (await this.#hasSession(membership)) return membership.identity.nodeId;
    const error = managerUnreachable(localAddress(state.addresses.listen), membership.agent.status().lastError);
    this.#failed(error);
    throw error;
  }

  /** Stores another membership and continues with it. Tasks keep running. After a failure, it keeps trying. */
  async #restart(state: MembershipState, beginning?: ManagerBeginning): Promise<Membership> {
    await writeMembership(this.#context.stateDirectory, state);
    this.#state = state;
    const former = this.#membership;
    this.#membership = undefined;
    try {
      await former?.[Symbol.asyncDispose]();
      return await this.#start(state, beginning);
    } catch (error) {
      this.#failed(error);
      if (!this.#membership) this.#restarting = this.#keepStarting(state);
      throw error;
    }
  }

  async changeAddress(change: AddressChange): Promise<void> {
    const membership = await this.#changes.run(() => {
      if (!this.#state) throw notInSwarm();
      if (this.#isLocked) throw swarmLocked();
      const usesWireguard = readTunnelKey(this.#context.stateDirectory) !== undefined;
      return this.#restart(withChangedAddress(this.#state, change, usesWireguard));
    });
    if (!(await this.#hasSession(membership))) throw noSessionYet(membership.agent.status().lastError);
  }

  async #watchAddresses(): Promise<void> {
    const { logger, closing } = this.#context;
    while (await sleep(addressCheckMs, true, { signal: closing, ref: false }).catch(() => false))
      await this.#checkAddresses().catch((err: unknown) =>
        logger.error({ err }, "could not follow the host's address"),
      );
  }

  /** Follows a new address of the host, or reports the lost one. */
  async #checkAddresses(): Promise<void> {
    const { logger, closing } = this.#context;
    const state = this.#state;
    const problem = state ? addressProblem(state) : '';
    // An address may be gone for a moment while DHCP renews it.
    const next = state && problem && this.#lacksAddress ? await withReplacedAddress(state) : undefined;
    if (problem && !this.#lacksAddress) logger.warn(problem);
    this.#lacksAddress = problem !== '';
    if (!next) return;
    await this.#changes.run(async () => {
      if (this.#state !== state || !this.#membership || closing.aborted) return;
      logger.warn({ address: next.addresses.advertise.host }, 'this host has a new address');
      await this.#restart(next);
    });
  }

  join(request: JoinRequest): Promise<void> {
    return this.#changes.run(async () => {
      if (this.#state) throw alreadyInSwarm();
      if (request.remoteAddresses.length === 0)
        throw new SkeinError('InvalidArgument', 'at least 1 RemoteAddr is required to join');
      const managers = request.remoteAddresses.map(managerAddress);
      const addresses = resolveAddresses({ ...request, advertiseAddress: await advertisedTo(managers, request) });
      const place = { addresses, managers, choosesAddress: choosesAddress(request.advertiseAddress) };
      await this.#becomeMember(place, async () => {
        const offerTunnel = (port: number) => this.#offerTunnel(addresses, port);
        const identity = await enrol(this.#identityContext(), request, managers, offerTunnel, this.#closing.signal);
        return { identity, beginning: { kind: 'join' } };
      });
    });
  }

  /** @throws SkeinError FailedPrecondition if this host cannot have WireGuard at this UDP port. */
  async #offerTunnel(addresses: NodeAddresses, port: number): Promise<TunnelOffer> {
    await this.#context.requireWireguard(port);
    const publicKey = await createTunnelKey(this.#context.stateDirectory);
    return { publicKey, address: tunnelAddress(addresses) };
  }

  leave(force: boolean): Promise<void> {
    if (force) this.#membership?.cancel();
    return this.#changes.run(async () => {
      if (force && hasOrphanedFiles(this.#context.stateDirectory)) return this.#forget();
      if (!this.#state) throw notInSwarm();
      if (this.#isLocked && !force) throw lockedManagerLeaves();
      if (this.#state.role === 'manager' && !force) throw managerLeaves(this.#membership?.manager?.members);
      await this.#forget();
    });
  }

  async unlock(key: string): Promise<void> {
    const membership = await this.#changes.run(async () => {
      if (!this.#isLocked || !this.#state) {
        this.#manager();
        throw notLocked();
      }
      this.#keys.unlock(key);
      this.#isLocked = false;
      try {
        return await this.#start(this.#state);
      } catch (error) {
        this.#failed(error);
        this.#restarting = this.#keepStarting(this.#state);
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
    return backup(this.#context.stateDirectory, (path) => manager.copyStore(path));
  }

  async #forget(): Promise<void> {
    const membership = this.#membership ?? (await this.#startToLeave());
    this.#isLocked = false;
    this.#membership = undefined;
    this.#state = undefined;
    this.#error = '';
    if (membership) await membership.leave();
    else await removeMembership(this.#context.stateDirectory);
  }

  /** A node that is locked or does not start still has tasks, which only a running agent can remove. */
  async #startToLeave(): Promise<Membership | undefined> {
    if (!this.#state) return undefined;
    try {
      const identity = await leavingIdentity(this.#identityContext(), this.#context.stateDirectory);
      const state: MembershipState = { ...this.#state, role: 'worker', managers: [] };
      return identity && (await Membership.start(this.#context, state, identity));
    } catch (error) {
      this.#context.logger.error({ err: error }, "could not remove the containers of this node's tasks");
      return undefined;
    }
  }

  status(): SwarmStatus {
    const membership = this.#membership;
    const agent = membership?.agent.status();
    const problem = this.#lacksAddress && this.#state ? addressProblem(this.#state) : '';
    return {
      nodeId: membership?.identity.nodeId ?? '',
      nodeAddress: this.#state?.addresses.advertise.host ?? '',
      localNodeState: this.#localState(agent?.connected ?? false),
      controlAvailable: membership?.manager !== undefined,
      error: this.#isLocked ? swarmLocked().message : problem || this.#error || agent?.lastError || '',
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
    return this.#membership?.manager;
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

  #member(): Membership {
    if (this.#membership) return this.#membership;
    throw this.#state
      ? new SkeinError('Unavailable', this.#error || 'the swarm node is starting')
      : new SkeinError('NotFound', 'this node is not in a swarm');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort(new SkeinError('Canceled', 'the daemon is stopping'));
    this.#membership?.cancel();
    await this.#watching;
    await this.#restarting;
    await this.#adjusting;
    await this.#changes.settled();
    await this.#membership?.[Symbol.asyncDispose]();
  }

  #manager() {
    if (!this.#state) throw notManagerNoSwarm();
    if (this.#isLocked) throw swarmLocked();
    // The stored role follows a promotion or demotion a moment later.
    if (this.#membership?.manager) return this.#membership.manager;
    throw this.#membership || this.#state.role === 'worker' ? notManagerWorker() : managerNotReady(this.#error);
  }

  #localState(connected: boolean): SwarmStatus['localNodeState'] {
    if (!this.#state) return 'inactive';
    if (this.#isLocked) return 'locked';
    if (!this.#membership) return this.#error ? 'error' : 'pending';
    // As with dockerd, a member without a connection to its manager is still active.
    return connected || this.#membership.agent.status().node ? 'active' : 'pending';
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
    this.#state = state;
    this.#adopt(membership);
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
    const state = withLinks(await withCurrentAddress(stored, this.#context.logger, this.#closing.signal));
    if (state !== stored) await writeMembership(this.#context.stateDirectory, state);
    const identity = await NodeIdentity.load(this.#identityContext());
    if (!identity)
      throw new Error(
        `the node's certificates are missing in ${certificateDirectory(this.#context.stateDirectory)}: restore them from a backup, or leave the swarm with --force and join again`,
      );
    const membership = await Membership.start(this.#context, state, identity, beginning);
    this.#state = state;
    this.#adopt(membership);
    this.#error = '';
    // An interrupted attempt to leave is over.
    await rm(leavingDirectory(this.#context.stateDirectory), { recursive: true, force: true });
    return membership;
  }

  #adopt(membership: Membership): void {
    this.#membership = membership;
    membership.onEngineConnection((connection) => {
      for (const listener of this.#engineListeners) listener(connection);
    });
    membership.onRoleChange(() => {
      this.#adjusting ??= this.#keepAdjusting(membership).finally(() => {
        this.#adjusting = undefined;
      });
    });
  }

  /** Becomes a manager, or stops being one, until that has worked or the node leaves. */
  async #keepAdjusting(membership: Membership): Promise<void> {
    let pause: number = restartBackoffMs.base;
    while (this.#membership === membership && membership.needsAnotherRole && !this.#closing.signal.aborted) {
      try {
        await this.#changes.run(async () => {
          if (this.#membership === membership) this.#state = await membership.adjustRole();
        });
      } catch (error) {
        if (this.#membership !== membership || this.#closing.signal.aborted) return;
        // A demoted manager is removed before it gets a worker's certificate.
        if (!isNotPromoted(error)) this.#failed(error);
        await sleep(pause, undefined, { signal: this.#closing.signal }).catch(() => {});
        pause = Math.min(2 * pause, roleBackoffCapMs);
      }
    }
    // Perhaps it shall no longer have the role that it could not get.
    if (this.#membership === membership && !membership.needsAnotherRole) this.#error = '';
  }

  async #keepStarting(state: MembershipState): Promise<void> {
    for (
      let pause: number = restartBackoffMs.base;
      this.#state === state && !this.#closing.signal.aborted;
      pause = Math.min(2 * pause, restartBackoffMs.cap)
    ) {
      try {
        await sleep(pause, undefined, { signal: this.#closing.signal });
      } catch {
        return; // The daemon ends.
      }
      try {
        await this.#changes.run(async () => {
          if (this.#state === state && !this.#membership) await this.#start(state);
        });
        return;
      } catch (error) {
        this.#failed(error);
      }
    }
  }

  #failed(error: unknown): void {
    this.#error = errorText(error);
    this.#context.logger.error({ err: error }, 'failed to start the swarm node');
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
