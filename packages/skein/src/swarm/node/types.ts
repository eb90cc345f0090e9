/** The contract of the swarm node: init, join, leave, and the state for `docker info`. */

import type { Duplex } from 'node:stream';
import type { ClusterSpec } from '../../base/swarmkit/gen/specs_pb.js';
import type { NodeDescription, NodeTLSInfo } from '../../base/swarmkit/gen/types_pb.js';
import type { AttachmentRequest, Executor, HostFence } from '../agent/types.ts';
import type { NodeIdentity } from '../identity/index.ts';
import type { Control } from '../manager/control/types.ts';
import type { ClusterLogs } from '../manager/sessions/logs/types.ts';
import type { HostWitness } from '../manager/sessions/witness.ts';
import type { CurrentOptions, EtcdCondition } from '../replication/index.ts';
import type { NodeAddresses } from './addresses.ts';
import type { WireguardKeys } from './state.ts';

export type Availability = 'active' | 'pause' | 'drain';

export interface InitRequest {
  /** `0.0.0.0:2377`, or the name of an interface. */
  readonly listenAddress: string;
  /** '' lets the node choose. */
  readonly advertiseAddress: string;
  readonly dataPathAddress: string;
  /** 0 means 4789. */
  readonly dataPathPort: number;
  /** Whether WireGuard carries the traffic between nodes. By default, it does on a public address. */
  readonly usesWireguard: boolean | undefined;
  readonly forceNewCluster: boolean;
  readonly availability: Availability;
  /** CIDRs; empty means 10.0.0.0/8. */
  readonly defaultAddressPool: readonly string[];
  /** 0 means 24. */
  readonly subnetSize: number;
  readonly spec: ClusterSpec | undefined;
}

export interface JoinRequest {
  readonly listenAddress: string;
  readonly advertiseAddress: string;
  readonly dataPathAddress: string;
  readonly remoteAddresses: readonly string[];
  readonly joinToken: string;
  readonly availability: Availability;
}

/** New addresses of a member. '' keeps the present one. */
export interface AddressChange {
  readonly advertiseAddress: string;
  readonly dataPathAddress: string;
  /** Where a manager is now, if none has its former address. */
  readonly managerAddress: string;
  /** The user accepts plaintext at a public address. */
  readonly allowsPlaintext?: boolean;
}

export type LocalNodeState = 'inactive' | 'pending' | 'active' | 'error' | 'locked';

export interface SwarmStatus {
  readonly nodeId: string;
  readonly nodeAddress: string;
  readonly localNodeState: LocalNodeState;
  readonly controlAvailable: boolean;
  /** Also true for a manager that is locked, is starting or has failed, and if the node's role cannot be read. */
  readonly mayBeManager?: boolean;
  readonly error: string;
  readonly remoteManagers: readonly { readonly nodeId: string; readonly address: string }[];
  readonly description: NodeDescription | undefined;
}

/** How a manager's engine works together with those of the other managers. */
export interface ManagerGroup {
  /**
   * Resolves when reads return everything that any manager has acknowledged.
   * @throws RpcError, with Docker's message, if there is no leader.
   */
  current(signal: AbortSignal, options?: CurrentOptions): Promise<void>;
  /** Undefined on a single manager. */
  etcdCondition(): Promise<EtcdCondition | undefined>;
  /** Grows whenever this manager loses changes that were not safe yet. */
  readonly losses: number;
  /**
   * Resolves when everything that was written here is safe.
   * @param since `losses` when the request began. @throws SkeinError Unavailable if something was lost since then.
   */
  settled(since: number): Promise<void>;
  /** Resolves when this manager's files are locked as the cluster says. @throws SkeinError Unavailable if that fails. */
  lockApplied(signal: AbortSignal): Promise<void>;
  /**
   * Connects to the leader's engine. Waits for a leader until `signal` aborts.
   * @returns undefined if this manager leads. @throws RpcError, with Docker's message, without a leader.
   */
  connectLeader(signal: AbortSignal): Promise<Duplex | undefined>;
}

export interface SwarmNode extends AsyncDisposable {
  /** @returns the node ID. @throws SkeinError with Docker's messages. */
  init(request: InitRequest): Promise<string>;
  join(request: JoinRequest): Promise<void>;
  leave(force: boolean): Promise<void>;
  /** Continues with other addresses. Tasks keep running. @throws SkeinError InvalidArgument, and then nothing has changed. */
  changeAddress(change: AddressChange): Promise<void>;
  /** Starts a manager whose files are locked, and waits until it is active, if it has a majority.
   * @throws SkeinError Unauthenticated for a wrong key. */
  unlock(key: string): Promise<void>;
  /**
   * @returns a tar archive of the manager's state, to unpack in the data root of a host that replaces this one.
   * @throws SkeinError Unavailable if this node runs no manager.
   * @throws RpcError if the swarm has no leader: this manager may lack changes.
   */
  backup(signal: AbortSignal): Promise<AsyncIterable<Uint8Array>>;
  status(): SwarmStatus;
  /** The cluster's control. @throws SkeinError Unavailable `This node is not a swarm manager. …` on workers. */
  control(): Control;
  /** @throws NotLeader on a manager that does not lead. */
  logs(): ClusterLogs;
  /** undefined on a node that is not a manager. */
  managerGroup(): ManagerGroup | undefined;
  /** Calls `listener` when this node may have got or lost its manager. @returns a function that ends the calls. */
  onRoleChange(listener: () => void): () => void;
  /** Calls `listener` for each connection from another manager's engine. */
  onEngineConnection(listener: (connection: Duplex) => void): void;
  /**
   * Requests an attachment of a standalone container to an attachable network. The executor gets the attachment task.
   * @returns the task's ID. @throws RpcError NotFound, PermissionDenied; SkeinError Unavailable without a manager.
   */
  attachNetwork(request: AttachmentRequest): Promise<string>;
  /** Releases an attachment. Does nothing if it no longer exists. */
  detachNetwork(attachmentId: string): Promise<void>;
  /** Lets the leader move the tasks of a host that shuts down. Takes about 30 s at most, and does nothing outside of a swarm. */
  announceShutdown(): Promise<void>;
}

/** Keeps this host's tasks within reach of the other hosts while the node has no agent. */
export interface StandIn {
  begin(state: 'locked' | 'error'): void;
  /** Resolves when the gossip's port is free. Never rejects. */
  end(): Promise<void>;
}

/** The host's executor while the host is in a swarm. Disposing it keeps containers and traffic running. */
export interface HostExecutor extends AsyncDisposable {
  readonly executor: Executor;
  readonly fence?: HostFence;
  /** The gossip's view of the other hosts. */
  readonly witness: HostWitness;
  /** Leaves the gossip and removes the cluster's networks from this host. */
  leave(): Promise<void>;
}

/** Creates the executor after the node has joined and knows its addresses. */
export type HostExecutorFactory = (host: {
  readonly nodeId: string;
  readonly addresses: NodeAddresses;
  readonly tlsInfo: () => NodeTLSInfo | undefined;
  readonly wireguardKeys: WireguardKeys;
  /** For connections with other nodes. */
  readonly identity: Pick<NodeIdentity, 'nodeId' | 'credentials' | 'onChange'>;
}) => HostExecutor;
