import type { Duplex } from 'node:stream';
import { clone } from '@bufbuild/protobuf';
import { SkeinError, systemClock, withTimeout } from '../../base/index.ts';
import { releaseProblem } from '../../base/swarmkit/features.ts';
import { NodeSchema } from '../../base/swarmkit/gen/objects_pb.js';
import type { NodeSpec_Availability } from '../../base/swarmkit/gen/specs_pb.js';
import { NodeRole } from '../../base/swarmkit/gen/types_pb.js';
import { type CertificateAuthority, clusterRootCa } from '../identity/index.ts';
import type { ManagerKeys } from '../keys/index.ts';
import {
  type CurrentOptions,
  type EtcdCondition,
  noticeRestore,
  openReplication,
  type Replication,
  type ReplicationMember,
} from '../replication/index.ts';
import { NotLeader, type Store } from '../store/index.ts';
import type { NetworkAllocationOptions } from './addresses/index.ts';
import { beginRestoreWait } from './addresses/restore-wait.ts';
import { commonServices } from './common-services.ts';
import { type ControlOptions, createControl } from './control/index.ts';
import { createClusterObjects, type NewCluster } from './control/predefined.ts';
import type { Control } from './control/types.ts';
import { recallAfterRestore } from './goals/recall.ts';
import { type HostOptions, type Leader, startLeader } from './leader.ts';
import { OwnCertificate } from './members/ca/index.ts';
import { FileEncryption, lockApplied } from './members/file-encryption.ts';
import {
  KeyExchange,
  LeaderWatch,
  Peers,
  type PeersOptions,
  requestInvitation,
  requestRemoval,
} from './members/group/index.ts';
import { Forwarder, ManagerPort } from './port/index.ts';
import type { ClusterLogs } from './sessions/logs/types.ts';

/** How long a node that asks for the root CA waits for the other managers. */
const rootTimeoutMs = 1_000;
/** Time limit for joining the other managers, one of which may be joining at the moment. */
const joinTimeoutMs = 90_000;
/** How long leaving waits for the leader. */
const removalTimeoutMs = 10_000;
const notRemoved = 'the other managers could not remove this one: remove it with "docker node rm"';

/** Settings of a new cluster. The rest comes from the first manager's identity. */
export interface NewClusterOptions extends Omit<NewCluster, 'rootCa' | 'node' | 'allocation'> {
  readonly authority: CertificateAuthority;
  readonly availability: NodeSpec_Availability;
  /** The ingress network has to fit it. */
  readonly hostNetwork?: NetworkAllocationOptions['firstHost'];
}

export interface ManagerOptions extends HostOptions, PeersOptions {
  /** The store's directory. */
  readonly directory: string;
  /** Encrypt the store. */
  readonly keys: ManagerKeys;
  readonly listen: { readonly host: string; readonly port: number };
  /** As in `ReplicationOptions`. */
  readonly electionMs?: number | undefined;
  readonly quotaBytes?: number | undefined;
  /** Only given by `swarm init`. */
  readonly newCluster?: NewClusterOptions;
  /**
   * Managers to join, as `host:port`. Without them, the manager continues with what its directory contains. After `remember`, a
   * restarted node has to continue as a manager.
   */
  readonly join?: {
    readonly addresses: readonly string[];
    readonly signal: AbortSignal;
    readonly remember: () => Promise<void>;
    /** Whether the node is new to the swarm. If it fails to become a manager, the others forget it. */
    readonly isNewNode: boolean;
  };
  /** Continues as the only manager, with everything that it knows. `dataPathHost` is as in `WireguardOffer`. */
  readonly forceNewCluster?: { readonly dataPathHost: string; readonly choosesVxlan: boolean };
  /** Called once if the other managers removed this one. */
  readonly onExpelled?: (reason: string) => void;
}

/**
 * A running manager. Every manager has the store and answers reads. Only the leader runs the loops and serves the nodes; the
 * others pass the nodes' calls on to it.
 */
export class Manager implements AsyncDisposable {
  readonly #options: ManagerOptions;
  readonly #replication: Replication;
  readonly #peers: Peers;
  readonly #leader: LeaderWatch<Leader>;
  /** For reads while another manager leads. */
  readonly #reader: Control;
  readonly #parts: AsyncDisposableStack;

  private constructor(
    options: ManagerOptions,
    replication: Replication,
    peers: Peers,
    leader: LeaderWatch<Leader>,
    parts: AsyncDisposableStack,
  ) {
    this.#options = options;
    this.#replication = replication;
    this.#peers = peers;
    this.#leader = leader;
    this.#reader = createControl({
      store: readOnly(replication.store),
      logger: options.logger,
      nodeVolumes: options.nodeVolumes,
    });
    this.#parts = parts;
  }

  /** @throws Error if the store cannot be opened or the port is taken. Nothing is left running then. */
  static async start(options: ManagerOptions): Promise<Manager> {
    const { identity, logger, advertise } = options;
    const clusterId = identity.credentials.organization;
    await using parts = new AsyncDisposableStack();
    const peers = new Peers(options);
    const port = parts.use(await ManagerPort.open({ ...options, clusterId, streams: peers.streams }));
    const restore = noticeRestore(options.directory, options.forceNewCluster !== undefined);
    const replication = parts.use(await openStore(options, peers));
    const { store } = replication;
    peers.follow(store);
    if (options.newCluster) createCluster(store, options, options.newCluster);
    if (options.forceNewCluster) continueAlone(store, identity.nodeId, options.forceNewCluster);
    // One of several managers gets what it lacks from the others.
    if (restore && replication.state === 'alone') {
      beginRestoreWait(store, identity.nodeId);
      store.update((tx) => recallAfterRestore(tx, systemClock.date()));
    }
    restore?.forget();
    const leader = parts.use(new LeaderWatch<Leader>(replication, identity.nodeId));
    const { refusals } = port;
    const forwarder = parts.use(
      new Forwarder({
        own: () => {
          const now = leader.now();
          return now && 'services' in now ? now.services.calls : undefined;
        },
        target: async (signal) => {
          const found = await leader.find(signal);
          return 'services' in found ? found.services.calls : found;
        },
        connect: (nodeId, signal) => leader.connect(nodeId, signal, (stop) => peers.connectGrpc(nodeId, stop)),
        logger,
      }),
    );
    leader.onChange(() => {
      const now = leader.now();
      forwarder.reset(now && 'nodeId' in now ? now.nodeId : undefined);
    });
    const current = (signal: AbortSignal) => asCurrentAsPossible(replication, signal);
    port.serve(store, commonServices({ store, clusterId, logger, refusals, leader: forwarder, current }));
    const own = { nodeId: identity.nodeId, address: advertise };
    const exchange = new KeyExchange({
      keys: options.keys,
      others: () => replication.members().flatMap(({ nodeId }) => (nodeId === own.nodeId ? [] : [nodeId])),
      connect: (nodeId, signal) => peers.connectKeys(nodeId, signal),
      isManager: (nodeId) => store.view((tx) => tx.get('node', nodeId))?.spec?.desiredRole === NodeRole.MANAGER,
      logger,
    });
    peers.serveKeys((stream, nodeId) => exchange.serve(stream, nodeId));
    await replication.whileLeading(async () => {
      const services = await startLeader({ ...options, replication, peers, own, exchange, clusterId, refusals });
      leader.services = services;
      logger.info('this manager leads the swarm');
      return {
        [Symbol.asyncDispose]: async () => {
          leader.services = undefined;
          await services[Symbol.asyncDispose]();
        },
      };
    });
    parts.use(
      await FileEncryption.start({
        store,
        keys: options.keys,
        exchange,
        identity,
        current: (signal) => replication.current(signal),
        logger,
      }),
    );
    parts.use(await OwnCertificate.keep({ store, identity, clock: systemClock, logger }));
    parts.defer(() => port.refuse());
    return new Manager(options, replication, peers, leader, parts.move());
  }

  /** On a manager that does not lead, methods that write throw NotLeader. */
  get control(): Control {
    return this.#leader.services?.control ?? this.#reader;
  }

  /** @throws NotLeader */
  get logs(): ClusterLogs {
    if (this.#leader.services === undefined) throw new NotLeader();
    return this.#leader.services.logs;
  }

  get members(): readonly ReplicationMember[] {
    return this.#replication.members();
  }

  /** Resolves when reads return everything that was acknowledged anywhere. @throws like `Replication.current`. */
  async current(signal: AbortSignal, options?: CurrentOptions): Promise<void> {
    if (this.#replication.state !== 'alone') await this.#replication.current(signal, options);
  }

  etcdCondition(): Promise<EtcdCondition | undefined> {
    return this.#replication.etcdCondition();
  }

  /** Writes a consistent copy of the store to a new file. */
  copyStore(path: string): void {
    this.#replication.store.copyTo(path);
  }

  /** Grows whenever this manager loses changes that were not safe yet. */
  get losses(): number {
    return this.#replication.store.losses;
  }

  /** Resolves when everything that was written here is safe. @throws SkeinError Unavailable if something was lost since `since`. */
  settled(since: number): Promise<void> {
    return this.#replication.store.settled(since);
  }

  /** Resolves when this manager's files are locked as the cluster says. @throws SkeinError Unavailable if that fails. */
  lockApplied(signal: AbortSignal): Promise<void> {
    return lockApplied(this.#replication.store, this.#options.keys, signal);
  }

  /**
   * Connects to the leader's engine, for as long as it leads.
   * @returns undefined if this manager leads.
   * @throws RpcError if the signal aborts before a manager leads.
   * @throws SkeinError FailedPrecondition if the leader's release is too old.
   */
  async connectLeader(signal: AbortSignal): Promise<Duplex | undefined> {
    const found = await this.#leader.find(signal);
    if ('services' in found) return undefined;
    // It would ignore what later releases check, such as whom a registry login belongs to.
    const problem = releaseProblem(this.#replication.store.view((tx) => tx.get('node', found.nodeId)) ?? {});
    if (problem) throw new SkeinError('FailedPrecondition', `the leader ${problem}`);
    return await this.#leader.connect(found.nodeId, signal, (stop) => this.#peers.connectEngine(found.nodeId, stop));
  }

  /** Calls `listener` for each connection from another manager's engine. */
  onEngineConnection(listener: (connection: Duplex) => void): () => void {
    return this.#peers.onEngine(listener);
  }

  /** Asks the others to remove this manager, which is about to leave. Takes at most ten seconds, and logs a failure. */
  async resign(): Promise<void> {
    if (this.#replication.state === 'alone') return;
    const signal = AbortSignal.timeout(removalTimeoutMs);
    const { identity, logger } = this.#options;
    try {
      if (this.#replication.state === 'leading') await this.#replication.transfer();
      const others = this.members.filter(({ nodeId }) => nodeId !== identity.nodeId);
      const addresses = others.flatMap(({ nodeId }) => this.#peers.addressOf(nodeId) ?? []);
      await requestRemoval({ identity, addresses, signal });
    } catch (error) {
      logger.warn({ err: error }, notRemoved);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#parts.disposeAsync();
  }
}

async function openStore(options: ManagerOptions, peers: Peers): Promise<Replication> {
  const { directory, keys, identity, logger, join, advertise, electionMs, quotaBytes, onExpelled } = options;
  const { nodeId } = identity;
  const common = {
    directory,
    nodeId,
    network: peers,
    sealer: keys,
    logger,
    electionMs,
    quotaBytes,
    ...(onExpelled && { onExpelled }),
  };
  if (join === undefined)
    return openReplication({ ...common, begin: { kind: options.forceNewCluster ? 'force-new' : 'resume' } });
  const signal = withTimeout(join.signal, joinTimeoutMs);
  const call = { identity, addresses: join.addresses, signal };
  const { invitation, managers, dataKeys, unlockKey } = await requestInvitation(call, advertise);
  for (const manager of managers) peers.learn(manager.nodeId, manager.address);
  keys.lock(unlockKey);
  keys.adopt(dataKeys);
  try {
    return await openReplication({ ...common, begin: { ...join, kind: 'join', invitation } });
  } catch (error) {
    if (join.isNewNode)
      await requestRemoval({ ...call, signal: AbortSignal.timeout(removalTimeoutMs) }).catch((err: unknown) =>
        logger.warn({ err }, notRemoved),
      );
    throw error;
  }
}

/** Waits for what the other managers know, but not for long: without a majority, an old root CA is better than none. */
async function asCurrentAsPossible(replication: Replication, signal: AbortSignal): Promise<void> {
  if (replication.state === 'alone') return;
  await replication.current(withTimeout(signal, rootTimeoutMs)).catch(() => undefined);
}

/** A manager that does not lead yet may not write either, even if its store would accept it. */
function readOnly(store: Store): ControlOptions['store'] {
  const update = (): never => {
    throw new NotLeader();
  };
  return {
    view: (read) => store.view(read),
    watch: (listener) => store.watch(listener),
    watchSettled: (listener) => store.watchSettled(listener),
    update,
  };
}

/**
 * The other managers are lost or belong to the former cluster. Their nodes stay, as workers. This host may have another
 * address than before.
 */
function continueAlone(
  store: Store,
  ownId: string,
  { dataPathHost, choosesVxlan }: NonNullable<ManagerOptions['forceNewCluster']>,
): void {
  store.update((tx) => {
    if (choosesVxlan)
      for (const cluster of tx.list('cluster')) tx.update('cluster', { ...cluster, hasChosenVxlan: true });
    for (const stored of tx.list('node')) {
      const node = clone(NodeSchema, stored);
      if (node.id === ownId) node.wireguardAddr = node.wireguardKey.length > 0 ? dataPathHost : '';
      else if (node.spec?.desiredRole === NodeRole.MANAGER) node.spec.desiredRole = NodeRole.WORKER;
      else continue;
      tx.update('node', node);
    }
  });
}

function createCluster(store: Store, { identity, localRoutes }: ManagerOptions, cluster: NewClusterOptions): void {
  createClusterObjects(store, {
    ...cluster,
    rootCa: clusterRootCa(cluster.authority),
    node: {
      id: identity.nodeId,
      availability: cluster.availability,
      certificate: Buffer.from(identity.credentials.certificate, 'latin1'),
    },
    allocation: { localRoutes, firstHost: cluster.hostNetwork },
  });
}
