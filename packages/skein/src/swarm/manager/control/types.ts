/** The manager's interface for the engine: swarmkit's Control service with swarmkit's messages. */

import type {
  ClusterVolumes,
  DrainPlan,
  HttpsSettings,
  NodeDrain,
  PathCheck,
  PathQuestion,
  RebalanceProgress,
  Rebalancing,
  Vacating,
  VolumeAssignment,
  VolumeCheck,
  VolumeMove,
} from '../../../base/engine-api/index.ts';
import type {
  Cluster,
  Config,
  DataPathChange,
  Grant,
  Network,
  Node,
  Secret,
  Service,
  Task,
} from '../../../base/swarmkit/gen/objects_pb.js';
import type {
  ClusterSpec,
  ConfigSpec,
  ContainerSpec,
  NetworkSpec,
  NodeSpec,
  SecretSpec,
  ServiceSpec,
} from '../../../base/swarmkit/gen/specs_pb.js';
import type { IPAMConfig } from '../../../base/swarmkit/gen/types_pb.js';
import type { Holders } from '../../spec/index.ts';
import type { Store } from '../../store/types.ts';
import type { PlaintextNetworks } from '../members/data-path/shared-networks.ts';
import type { Recorder } from '../timeline/index.ts';

/**
 * Lookups (`find…`) by ID, exact name or unique ID prefix work as in Docker.
 * @throws SkeinError NotFound `service X not found`, InvalidArgument `service X is ambiguous (N matches found)`.
 */
export interface Control {
  /** Read access to the store, for lists and progress. */
  readonly store: Pick<Store, 'view' | 'watch' | 'watchSettled'>;

  cluster(): Cluster;
  /** Also starts a root rotation, if the spec asks for one. */
  updateCluster(
    version: bigint,
    spec: ClusterSpec,
    rotation: { workerToken: boolean; managerToken: boolean; unlockKey: boolean },
  ): Promise<Cluster>;

  /**
   * Adds address pools, and begins to move the swarm to another data path. What the request leaves out stays.
   * @returns the ID of the change that leads there; '' if the swarm has that path.
   * @throws SkeinError InvalidArgument, FailedPrecondition. Then nothing has changed.
   */
  changeNetwork(request: { wireguard?: boolean; port?: number; addressPools: readonly string[] }): string;
  /** Encrypts the networks that kept a service from being stored. @throws SkeinError FailedPrecondition if that is impossible. */
  encryptNetworks(refusal: PlaintextNetworks, signal: AbortSignal): Promise<void>;
  /** @returns the last change, and a line about each node that it waits for. @throws NotLeader while it is under way. */
  dataPathChange(): { change: DataPathChange | undefined; awaited: string[] };

  /** Sets whether managers answer requests about the containers of other nodes' tasks. */
  answerForTasks(isOn: boolean): void;

  /** @param image the container for `change.Image`, with its pin. Undefined for the default. */
  configureHttps(change: Partial<HttpsSettings>, image?: ContainerSpec): void;
  /** Orders a name's certificate now. @throws SkeinError FailedPrecondition if that would exceed a limit of the authority. */
  requestCertificate(name: string): void;

  /** Only the leader has one. */
  readonly recorder?: Pick<Recorder, 'by' | 'add' | 'write'> | undefined;
  /** @param address is empty to remove the webhook. @throws SkeinError InvalidArgument, FailedPrecondition */
  setWebhook(address: string): void;

  grants(): Grants;
  /** Replaces the grant of that name, and revokes its former key. @throws SkeinError Conflict if another one has the key. */
  grant(grant: Grant): void;
  /** @param keys further fingerprints that have this name in a node's authorized_keys. */
  revoke(name: string, keys: readonly string[]): void;

  /** The key that unlocks restarted managers, in Docker's form; '' if they are not locked. */
  unlockKey(): string;
  /** Lets the managers use a new unlock key. Writes nothing if they use it already. */
  confirmUnlockKey(key: string): void;

  findNode(reference: string): Node;
  updateNode(id: string, version: bigint, spec: NodeSpec): Node;
  removeNode(id: string, force: boolean): void;
  /** Gives up a node that joined after the restored backup. @returns false if none has this ID or host name. */
  removeForgottenNode(reference: string): boolean;

  createNetwork(spec: NetworkSpec): Network;
  findNetwork(reference: string): Network;
  /** Adds subnets to a network. An empty `subnet` chooses a free one. @throws RpcError */
  growNetwork(id: string, subnets: readonly IPAMConfig[]): Network;
  /** Removes and then adds labels of an overlay network. @throws RpcError */
  relabelNetwork(id: string, add: Readonly<Record<string, string>>, remove: readonly string[]): Network;
  /** @throws RpcError, also while containers are attached to a network that should take none. */
  setAttachable(id: string, attachable: boolean): void;
  /** @throws RpcError FailedPrecondition `network X is in use by service Y` / `… by task Z`. */
  removeNetwork(id: string): void;

  /** @param deploymentId is the same for the services that one `docker stack deploy` writes. */
  createService(spec: ServiceSpec, deploymentId?: string): Service;
  findService(reference: string): Service;
  /** @param options.labels replace those of the spec that a rollback returns to. */
  updateService(
    id: string,
    version: bigint,
    spec: ServiceSpec,
    options: {
      rollback: 'none' | 'previous';
      labels?: Readonly<Record<string, string>> | undefined;
      deploymentId?: string | undefined;
    },
  ): Service;
  removeService(id: string): void;
  /** Spreads the tasks without data of these services, or of all. */
  rebalance(references: readonly string[], isDryRun: boolean): Rebalancing;
  rebalanceProgress(): RebalanceProgress;

  /** The images that a node has been told to fetch. Only the leader knows any. */
  orderedImages(nodeId: string): ContainerSpec[];
  readonly volumes: VolumeRequests;
  readonly drains: DrainRequests;
  readonly vacating: VacateRequests;

  findTask(reference: string): Task;

  createSecret(spec: SecretSpec): Secret;
  findSecret(reference: string): Secret;
  updateSecret(id: string, version: bigint, spec: SecretSpec): Secret;
  removeSecret(id: string): void;

  createConfig(spec: ConfigSpec): Config;
  findConfig(reference: string): Config;
  updateConfig(id: string, version: bigint, spec: ConfigSpec): Config;
  removeConfig(id: string): void;
}

export interface Grants {
  readonly grants: readonly Grant[];
  readonly revokedNames: string[];
  readonly revokedKeys: string[];
}

/** Nodes are given by name or ID. `From` is '' unless the volume is valid on several nodes. */
export interface Relocation {
  readonly Volume: string;
  readonly Node: string;
  readonly From: string;
}

/** Users' requests about the volumes of all nodes. */
export interface VolumeRequests {
  list(signal: AbortSignal): Promise<ClusterVolumes>;
  /** Sets the policy of services without the label skein.volumes. */
  setDefault(policy: ClusterVolumes['Default']): void;
  /** @returns the ID of the node that has the valid copy. @throws SkeinError if there is none, or several: then it names `flag`. */
  locate(volume: string, flag: string, signal: AbortSignal): Promise<string>;
  /** Tells a node where services have the data of a volume or path that its standalone container is about to mount. */
  holders(volume: string, askerId: string, signal: AbortSignal): Promise<Holders>;
  /** Begins a move, or finds the same one under way. @returns its ID, or '' if the volume is there already. */
  startMove(request: Relocation & { readonly LeaveBehind?: boolean }, signal: AbortSignal): Promise<string>;
  move(id: string): VolumeMove;
  /** Makes a node's copy the valid one, and copies nothing. It ends a move of the volume. */
  assign(request: Relocation & { readonly Empty: boolean }, signal: AbortSignal): Promise<VolumeAssignment>;
  /** Removes a node's copy with the containers of ended tasks that mount it, unless a task uses it. @param force also if a service needs it. */
  remove(volume: string, node: string, signal: AbortSignal, force?: boolean): Promise<void>;
  /** @param slot the volume's label `skein.slot`. @returns whether `volume rm` on that node has to keep its copy for a service. */
  isNeeded(volume: string, nodeId: string, slot: string, signal: AbortSignal): Promise<boolean>;
  planDrain(node: string, signal: AbortSignal, leaveBehind?: boolean): Promise<DrainPlan>;
  check(specs: readonly ServiceSpec[], signal: AbortSignal): Promise<VolumeCheck>;
  paths(question: PathQuestion, signal: AbortSignal): Promise<PathCheck>;
  /**
   * @returns warnings about volumes that the tasks will not get as the user may expect.
   * @throws SkeinError InvalidArgument if a new or changed mount would not take effect or would hide data, except in a rollback.
   */
  warnings(
    spec: ServiceSpec,
    before: ServiceSpec | undefined,
    signal: AbortSignal,
    options?: { isRollback?: boolean; deploymentId?: string | undefined },
  ): Promise<string[]>;
}

/** Nodes are given by name or ID. Only the leader answers. */
export interface DrainRequests {
  /** Begins a drain, unless one is under way. @throws SkeinError Conflict if something has no other node. */
  start(node: string, leaveBehind: boolean, signal: AbortSignal): Promise<void>;
  /** @returns the drain under way, or the last one. */
  inspect(node: string): NodeDrain;
  cancel(node: string): void;
}

/** Moves the tasks without data off a host before its reboot. */
export interface VacateRequests {
  plan(node: string): Vacating;
  /** Begins or continues. The node gets tasks again when its next daemon connects, or a minute after the last step. */
  step(node: string): Vacating;
  cancel(node: string): void;
}
