/** Standalone containers: those that belong to no task. */

import type {
  DefinedNetwork,
  EndpointRequest,
  EndpointView,
  OverlayPlace,
  PublishedPort,
} from '../../net/sandbox/types.ts';
import type { ContainerConfig, HostConfig } from '../container/types.ts';

export interface StandaloneCreate {
  /** '' generates a name. */
  readonly name: string;
  readonly config: ContainerConfig;
  readonly hostConfig: HostConfig;
  /** By the network's name or ID. The network of `HostConfig.NetworkMode` is always included. */
  readonly networks: ReadonlyMap<string, EndpointRequest>;
  /** As in `ContainerCreate`. */
  readonly keepsWholeLog?: boolean;
}

/** One network of a standalone container. */
export interface StandaloneEndpoint {
  readonly networkName: string;
  readonly networkId: string;
  readonly requested: EndpointRequest;
  /** Undefined while the container does not run. */
  readonly endpoint: EndpointView | undefined;
}

/** A standalone container's networks, for `docker inspect`. */
export interface StandaloneNetworking {
  readonly mode: string;
  readonly endpoints: readonly StandaloneEndpoint[];
  readonly ports: readonly PublishedPort[];
}

/** Requests places on the swarm's attachable networks from a manager. */
export interface NetworkAttacher {
  attach(request: {
    target: string;
    containerId: string;
    addresses: readonly string[];
    aliases: readonly string[];
  }): Promise<(OverlayPlace | DefinedNetwork) & { readonly id: string }>;
  detach(attachmentId: string): Promise<void>;
  /** @returns the IDs of this node's attachments that no `attach` waits for. */
  held(): readonly string[];
}

/** Manages this host's standalone containers. */
export interface StandaloneContainers extends AsyncDisposable {
  /** Adopts the containers of an earlier daemon, and restarts those whose policy requires it. */
  adopt(): Promise<void>;
  /** @returns whether the container is a standalone one. All methods except `create` accept only these. */
  has(id: string): boolean;
  /** @returns the ID. @throws SkeinError in Docker's words. */
  create(request: StandaloneCreate): Promise<string>;
  start(id: string): Promise<void>;
  stop(id: string, options: { timeout?: number; signal?: string }): Promise<void>;
  kill(id: string, signal: string): Promise<void>;
  restart(id: string, options: { timeout?: number; signal?: string }): Promise<void>;
  rename(id: string, name: string): Promise<void>;
  remove(id: string, options: { force: boolean; volumes: boolean }): Promise<void>;
  /** Changes limits and the restart policy. They apply immediately. */
  update(id: string, change: Partial<HostConfig>): Promise<void>;
  /** Resolves when a container that has exited, or each one, has released its addresses and ports. Accepts any ID. */
  released(id?: string): Promise<void>;
  /** Like `released`, and a container in a `restart` runs again. Compose ends if it finds one stopped. */
  settled(id: string): Promise<void>;
  networking(id: string): StandaloneNetworking | undefined;
  /** @param network name or ID of a bridge or an attachable network. */
  connect(id: string, network: string, request: EndpointRequest): Promise<void>;
  /** @throws SkeinError Unknown, as dockerd does, if the container is not on the network. */
  disconnect(id: string, network: string): Promise<void>;
  /** Disconnects running containers from the swarm's networks, so that this host can remove them. Logs failures. */
  leaveSwarm(): Promise<void>;
}
