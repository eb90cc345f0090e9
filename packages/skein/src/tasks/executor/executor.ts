import { arch, cpus, totalmem } from 'node:os';
import { create } from '@bufbuild/protobuf';
import {
  builtInFeaturePlugins,
  hasCode,
  hostAccessOf,
  type Logger,
  RepeatedMessages,
  requireAllowed,
} from '../../base/index.ts';
import { type Plugin, scopePlugin } from '../../base/swarmkit/features.ts';
import type { PolicyRules, ProxyConfig, ServiceListChange } from '../../base/swarmkit/gen/dispatcher_pb.js';
import type { Node, Task } from '../../base/swarmkit/gen/objects_pb.js';
import { TaskSpec_HttpsPart } from '../../base/swarmkit/gen/specs_pb.js';
import {
  type EncryptionKey,
  type GenericResource,
  type NodeDescription,
  NodeDescriptionSchema,
  type NodeTLSInfo,
  PlatformSchema,
  type WeightedPeer,
} from '../../base/swarmkit/gen/types_pb.js';
import type { ClusterNetwork, DataPathSettings } from '../../net/cluster/index.ts';
import type { ContainerNetwork, HostNetwork } from '../../net/sandbox/index.ts';
import { logDrivers } from '../../runtime/container/index.ts';
import type { ContainerRuntime } from '../../runtime/container/types.ts';
import type { Dependencies, Executor, Fitness, TaskController } from '../../swarm/agent/types.ts';
import { AttachmentController, type Attachments } from './attachments.ts';
import { containerSpecOf } from './container-spec.ts';
import { ContainerController, type ControllerContext } from './controller.ts';
import { ExclusiveSlots } from './exclusive-slots.ts';
import { containerIdOf } from './names.ts';
import { NodeOrders } from './ordered-images.ts';
import { isOverlay, overlayNetworkOf } from './overlay-network.ts';
import { type DownloadImage, PinnedImages } from './pinned-images.ts';
import type { NodePolicy } from './policy.ts';
import type { ProxyHost } from './proxy-host.ts';
import type { NodeServiceList } from './service-list.ts';
import type { TaskImagesOptions } from './task-images.ts';
import { thisNode } from './task-network.ts';
import { TaskPulls } from './task-pulls.ts';

/** Plugins that the scheduler's filter looks for. */
const plugins = [
  ...logDrivers.map((name) => ({ type: 'Log', name })),
  { type: 'Network', name: 'bridge' },
  { type: 'Network', name: 'host' },
  { type: 'Network', name: 'ipvlan' },
  { type: 'Network', name: 'macvlan' },
  { type: 'Network', name: 'null' },
  { type: 'Network', name: 'overlay' },
  { type: 'Volume', name: 'local' },
  // `policy` depends on the kernel, so it is among `morePlugins`.
  ...builtInFeaturePlugins.filter(({ name }) => name !== 'policy'),
];
/** A silent plugin must not delay the node's session. */
const pluginPatienceMs = 1_000;
/** Node's architecture names → those of `uname -m`, which the swarm protocol uses. */
const machineNames: Readonly<Record<string, string>> = { x64: 'x86_64', arm64: 'aarch64', ia32: 'i686' };

export interface ContainerExecutorOptions {
  readonly nodeId: string;
  readonly hostname: string;
  /** Differs on a clone of this host. */
  readonly hostId?: string;
  readonly engineVersion: string;
  /** Read whenever the node describes itself. */
  readonly engineLabels: () => Readonly<Record<string, string>>;
  /** @returns plugins that say what else this engine can do. */
  readonly morePlugins: () => readonly { readonly type: string; readonly name: string }[];
  /** @returns what new overlay networks have to fit. */
  readonly hostNetwork?: () => HostNetwork;
  /** Resources of this host that services can reserve. */
  readonly genericResources: readonly GenericResource[];
  readonly runtime: ContainerRuntime;
  readonly downloadImage: DownloadImage;
  /** Pulls the images of tasks. Default: from the registry alone. */
  readonly pulls?: Pick<ContainerRuntime['images'], 'pull'>;
  readonly network: ContainerNetwork;
  readonly cluster: ClusterNetwork;
  /** Learns about the attachment tasks of standalone containers. */
  readonly attachments: Attachments;
  readonly policy?: Pick<NodePolicy, 'receive' | 'admit' | 'leave'>;
  readonly serviceList?: NodeServiceList;
  readonly proxy?: ProxyHost;
  readonly rescues?: ControllerContext['rescues'];
  /** @returns this node's trust root and issuer. */
  readonly tlsInfo: () => NodeTLSInfo | undefined;
  readonly isManager?: () => boolean;
  readonly socketPath?: ControllerContext['socketPath'];
  readonly fitness?: Fitness;
  /** @returns whether the disk is too full for spare images. */
  readonly isDiskLow?: () => Promise<boolean>;
  /** @returns whether the daemon is stopping in order to restart. */
  readonly isRestarting?: () => boolean;
  readonly logger: Logger;
}

/** Runs this host's tasks as containers. */
export class ContainerExecutor implements Executor, AsyncDisposable {
  readonly #options: ContainerExecutorOptions;
  readonly #images: TaskImagesOptions;
  readonly #slots: ExclusiveSlots;
  readonly orderedImages: NodeOrders;
  readonly fitness: Fitness | undefined;

  constructor(options: ContainerExecutorOptions) {
    this.#options = options;
    this.fitness = options.fitness;
    const { images } = options.runtime;
    this.#images = {
      images,
      pulls: new TaskPulls(options.pulls ?? images),
      pinned: new PinnedImages(images.exchange, options.downloadImage, options.isManager ?? (() => false)),
      repeats: new RepeatedMessages(options.logger),
    };
    this.orderedImages = new NodeOrders({ ...options, images: this.#images, exchange: images.exchange });
    this.#slots = new ExclusiveSlots(options.runtime, options.logger);
  }

  async describe(): Promise<NodeDescription> {
    const states = await this.#options.runtime.volumes.pluginStates(pluginPatienceMs);
    return this.#description(
      states.flatMap(({ name, scope, isFaulty }) =>
        scope ? [scopePlugin(name, scope), ...(isFaulty ? [] : [{ type: 'Volume', name }])] : [],
      ),
    );
  }

  /** The part of the description that templates can show. */
  #identity(): Pick<NodeDescription, 'hostname' | 'platform'> {
    const platform = create(PlatformSchema, { architecture: machineNames[arch()] ?? arch(), os: 'linux' });
    return { hostname: this.#options.hostname, platform };
  }

  #description(volumePlugins: readonly Plugin[]): NodeDescription {
    const tlsInfo = this.#options.tlsInfo();
    const hostNetwork = this.#options.hostNetwork?.();
    return create(NodeDescriptionSchema, {
      ...this.#identity(),
      hostId: this.#options.hostId ?? '',
      resources: {
        nanoCpus: BigInt(cpus().length) * 1_000_000_000n,
        memoryBytes: BigInt(totalmem()),
        generic: [...this.#options.genericResources],
      },
      engine: {
        engineVersion: this.#options.engineVersion,
        labels: { ...this.#options.engineLabels() },
        plugins: [...plugins, ...volumePlugins, ...this.#options.morePlugins()],
      },
      ...(tlsInfo ? { tlsInfo } : {}),
      ...(hostNetwork ? { hostNetwork } : {}),
    });
  }

  async configure(node: Node): Promise<void> {
    this.#options.network.setNode(thisNode(node));
    const attachments = node.attachments.flatMap(({ network, addresses: [address] }) =>
      network && address && isOverlay(network) ? [{ network: overlayNetworkOf(network), address }] : [],
    );
    await this.#options.cluster.configure(node, attachments);
  }

  async setManagers(managers: readonly WeightedPeer[]): Promise<void> {
    this.#options.cluster.setManagers(managers);
  }

  async setDataPath(settings: DataPathSettings): Promise<void> {
    await this.#options.cluster.setDataPath(settings);
  }

  get dataPathProgress(): Executor['dataPathProgress'] {
    return this.#options.cluster.progress;
  }

  async setNetworkKeys(keys: readonly EncryptionKey[]): Promise<void> {
    await this.#options.cluster.setKeys(keys);
  }

  async resume(): Promise<void> {
    const { cluster, logger } = this.#options;
    // The records of the earlier daemon end when this one joins, and only a task's controller publishes them again.
    if (this.#slots.hasUnknownTasks())
      logger.warn('the gossip waits for a leader, because a running task is not stored');
    else if (await cluster.resume((node) => this.configure(node))) logger.info('resumed the gossip without a leader');
  }

  async setPolicy(rules: PolicyRules | undefined): Promise<void> {
    await this.#options.policy?.receive(rules);
  }

  setServices(change: ServiceListChange | undefined, isComplete: boolean): void {
    this.#options.serviceList?.receive(change, isComplete);
  }

  setProxy(config: ProxyConfig): void {
    this.#options.proxy?.receive(config);
  }

  isRestarting(): boolean {
    return this.#options.isRestarting?.() ?? false;
  }

  /** Leaves the cluster's networks. */
  async leave(): Promise<void> {
    this.orderedImages[Symbol.dispose]();
    await this.#options.cluster.leave();
    await this.#options.policy?.leave();
    this.setServices(undefined, true);
  }

  /** Changes nothing in the kernel: containers stay connected while no daemon runs. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.orderedImages[Symbol.dispose]();
    if (this.isRestarting()) await this.#options.cluster.announceRestart();
    await this.#options.cluster[Symbol.asyncDispose]();
  }

  hasStarted(task: Task): boolean {
    try {
      return this.#options.runtime.state(containerIdOf(task.id)).Status !== 'created';
    } catch (error) {
      if (hasCode(error, 'NotFound')) return false;
      throw error;
    }
  }

  controller(task: Task, dependencies: Dependencies): TaskController {
    const admit = (): void => {
      this.#options.policy?.admit(task);
      // The scheduler of dockerd does not know these labels.
      requireAllowed(this.#options.morePlugins(), hostAccessOf(containerSpecOf(task)?.labels ?? {}));
    };
    if (task.spec?.runtime.case === 'attachment')
      return new AttachmentController(task, this.#options.attachments, admit);
    const node = { id: this.#options.nodeId, description: create(NodeDescriptionSchema, this.#identity()) };
    return new ContainerController(task, dependencies, {
      runtime: this.#options.runtime,
      images: this.#images,
      isOrdered: (image) => this.orderedImages.has(image),
      slots: this.#slots,
      rescues: this.#options.rescues,
      network: this.#options.network,
      node: () => node,
      socketPath: this.#options.socketPath,
      proxy: task.spec?.https === TaskSpec_HttpsPart.PROXY ? this.#options.proxy : undefined,
      logger: this.#options.logger,
      admit,
      isAwaited: () => this.#options.serviceList?.isAwaited(task.serviceId) ?? false,
      joined: (signal, options) => this.#options.cluster.joined(signal, options),
    });
  }
}
