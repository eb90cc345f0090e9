import {
  type EngineEvent,
  type EventBus,
  errorText,
  generateName,
  type Logger,
  newHexId,
  SkeinError,
} from '../common/index.ts';
import type { ContainerInspect, ContainerRuntime, RestartPolicy } from '../container/types.ts';
import type { ContainerNetwork } from '../sandbox/index.ts';
import type { EndpointRequest } from '../sandbox/types.ts';
import { AttachmentSweep } from './attachment-sweep.ts';
import { Connections, networksOf } from './connections.ts';
import { Networking } from './networking.ts';
import { Reconnector } from './reconnector.ts';
import type { NetworkMode, PlainRecord } from './record.ts';
import { Register, standaloneRecords } from './register.ts';
import { restarts } from './restart.ts';
import { Restarter } from './restarter.ts';
import { Starter } from './starter.ts';
import type { LocalContainers, NetworkAttacher, PlainContainerCreate, PlainNetworking } from './types.ts';

export interface LocalContainersOptions {
  /** Folder for the containers' records. */
  readonly stateDirectory: string;
  readonly runtime: ContainerRuntime;
  readonly network: ContainerNetwork;
  readonly attacher: NetworkAttacher;
  readonly hostname: string;
  readonly events: EventBus;
  readonly logger: Logger;
}

/** Manages this host's standalone containers. `adopt` loads those of an earlier daemon. */
export function openLocalContainers(options: LocalContainersOptions): LocalContainers {
  return new PlainContainers(options);
}

class PlainContainers implements LocalContainers {
  readonly #options: LocalContainersOptions;
  readonly #networking: Networking;
  readonly #register: Register;
  readonly #starter: Starter;
  readonly #restarter: Restarter;
  readonly #reconnector: Reconnector;
  readonly #connections: Connections;
  readonly #sweep: AttachmentSweep;
  readonly #unsubscribe: () => void;
  /** Containers that are restarting: `--rm` does not remove them. BOUNDED by the current calls. */
  readonly #kept = new Set<string>();
  #closed = false;

  constructor(options: LocalContainersOptions) {
    this.#options = options;
    const { stateDirectory, events, logger } = options;
    const register = new Register(standaloneRecords(stateDirectory).directory, logger);
    const networking = new Networking({ ...options, save: (record) => register.save(record) });
    this.#register = register;
    this.#networking = networking;
    this.#starter = new Starter({ ...options, networking, forget: (record) => this.#forget(record) });
    this.#restarter = new Restarter({ ...options, register, start: (record) => this.#starter.start(record) });
    this.#reconnector = new Reconnector({ ...options, register, starter: this.#starter });
    this.#connections = new Connections({ ...options, register, networking, starter: this.#starter });
    this.#unsubscribe = events.subscribe((event) => this.#take(event));
    this.#sweep = new AttachmentSweep({
      held: () => options.attacher.held(),
      records: () => register.all(),
      release: (attachmentId) => networking.releaseAttachment(attachmentId),
    });
  }

  async adopt(): Promise<void> {
    const { runtime, logger } = this.#options;
    const containers = new Map((await runtime.list()).map((container) => [container.Id, container]));
    this.#register.load();
    for (const record of this.#register.all()) {
      const container = containers.get(record.containerId);
      try {
        await this.#adoptOne(record, container);
      } catch (error) {
        logger.error({ container: record.name, error: errorText(error) }, 'could not adopt a container');
      }
    }
  }

  async #adoptOne(record: PlainRecord, container: ContainerInspect | undefined): Promise<void> {
    if (container === undefined) {
      await this.#networking.down(record);
      this.#forget(record);
      return;
    }
    const { hostConfig } = container.given;
    if (container.State.Running) {
      if (record.mode.kind === 'own') await this.#reconnector.connect(record);
      return;
    }
    await this.#networking.down(record);
    if (hostConfig.AutoRemove && container.State.Status !== 'created') {
      await this.#removeNow(record, { force: true, volumes: true });
      return;
    }
    const policy = hostConfig.RestartPolicy;
    const ranBefore = container.State.Status !== 'created';
    if (ranBefore && restarts(policy, container.State.ExitCode, container.RestartCount, record.stopped, true)) {
      await this.#restarter.schedule(record, container.RestartCount);
    } else if (container.State.Restarting) {
      await this.#options.runtime.setRestarting(record.containerId, false, container.RestartCount);
    }
  }

  isPlain(id: string): boolean {
    return this.#register.find(id) !== undefined;
  }

  async create(request: PlainContainerCreate): Promise<string> {
    const { runtime } = this.#options;
    for (const link of request.hostConfig.Links ?? []) runtime.find(link.split(':')[0] ?? '');
    const id = newHexId();
    const mode = this.#modeOf(request.hostConfig.NetworkMode ?? 'default');
    const networks = networksOf(mode, request);
    const hostname = request.config.Hostname || this.#hostnameOf(mode, request.hostConfig.UTSMode, id);
    const name = request.name || generateName((candidate) => this.#isTaken(candidate));
    const record: PlainRecord = {
      containerId: id,
      name: name.replace(/^\//, ''),
      hostname,
      mode,
      networks: [],
      stopped: false,
    };
    for (const [target, wanted] of networks) record.networks.push(this.#connections.placeOf(target, wanted));
    this.#register.add(record);
    try {
      await runtime.create({
        id,
        name: record.name,
        config: { ...request.config, Hostname: hostname },
        hostConfig: request.hostConfig,
        networkNamespace: '',
        hosts: '',
        resolvConf: '',
      });
    } catch (error) {
      this.#forget(record);
      throw error;
    }
    return id;
  }

  start(id: string): Promise<void> {
    const record = this.#register.get(id);
    return this.#register.inOrder(id, async () => {
      this.#restarter.cancel(id);
      record.stopped = false;
      this.#register.save(record);
      await this.#starter.start(record);
    });
  }

  stop(id: string, options: { timeout?: number; signal?: string }): Promise<void> {
    const record = this.#register.get(id);
    record.stopped = true;
    this.#register.save(record);
    return this.#unlessRestarting(record, () => this.#options.runtime.stop(id, options));
  }

  kill(id: string, signal: string): Promise<void> {
    const record = this.#register.get(id);
    // As in Docker, the restart policy ignores containers that their user kills.
    record.stopped ||= ['9', 'KILL', 'SIGKILL', '15', 'TERM', 'SIGTERM', ''].includes(signal.toUpperCase());
    this.#register.save(record);
    return this.#unlessRestarting(record, () => this.#options.runtime.kill(id, signal));
  }

  async restart(id: string, options: { timeout?: number; signal?: string }): Promise<void> {
    const record = this.#register.get(id);
    const { runtime, events } = this.#options;
    record.stopped = true;
    this.#kept.add(id);
    try {
      await this.#unlessRestarting(record, async () => {
        const { State } = await runtime.inspect(id);
        if (State.Running) await runtime.stop(id, options);
      });
      await this.#register.settled(id);
    } finally {
      this.#kept.delete(id);
    }
    await this.start(id);
    const { Labels, Image } = (await runtime.inspect(id)).Config;
    const actor = { id, attributes: { ...Labels, image: Image, name: record.name } };
    events.publish({ type: 'container', action: 'restart', actor, scope: 'local' });
  }

  async rename(id: string, name: string): Promise<void> {
    const record = this.#register.get(id);
    await this.#register.inOrder(id, async () => {
      await this.#options.runtime.rename(id, name);
      record.name = name.replace(/^\//, '');
      this.#register.save(record);
      if (this.#options.network.isUp(id)) await this.#starter.updateNetwork(record);
    });
  }

  async remove(id: string, options: { force: boolean; volumes: boolean }): Promise<void> {
    const record = this.#register.get(id);
    if (options.force) {
      this.#restarter.cancel(id);
      record.stopped = true;
    }
    await this.#removeNow(record, options);
    this.#restarter.cancel(id);
  }

  async setRestartPolicy(id: string, policy: RestartPolicy): Promise<void> {
    await this.#options.runtime.update(id, { RestartPolicy: policy });
    if (policy.Name === '' || policy.Name === 'no') this.#restarter.cancel(id);
  }

  networking(id: string): PlainNetworking | undefined {
    const record = this.#register.find(id);
    return record && this.#networking.view(record);
  }

  connect(id: string, network: string, request: EndpointRequest): Promise<void> {
    return this.#connections.connect(this.#register.get(id), network, request);
  }

  disconnect(id: string, network: string): Promise<void> {
    return this.#connections.disconnect(this.#register.get(id), network);
  }

  async leaveSwarm(): Promise<void> {
    for (const record of this.#register.all()) {
      try {
        await this.#connections.leaveSwarm(record);
      } catch (error) {
        const failure = { container: record.name, error: errorText(error) };
        this.#options.logger.error(failure, "could not disconnect a container from the swarm's networks");
      }
    }
  }

  /** Closes sockets and timers. Containers keep running. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#closed = true;
    this.#unsubscribe();
    this.#sweep[Symbol.dispose]();
    this.#restarter[Symbol.dispose]();
    this.#reconnector[Symbol.dispose]();
    await this.#register.settled();
  }

  #modeOf(mode: string): NetworkMode {
    if (mode === 'none' || mode === 'host') return { kind: mode };
    if (!mode.startsWith('container:')) return { kind: 'own' };
    return { kind: 'container', of: this.#networkOwner(mode.slice('container:'.length)) };
  }

  #networkOwner(reference: string): string {
    try {
      return this.#options.runtime.find(reference);
    } catch (error) {
      // For `NotFound`, a client would pull the image.
      if (!(error instanceof SkeinError && error.code === 'NotFound')) throw error;
      throw new SkeinError('InvalidArgument', error.message, { cause: error });
    }
  }

  #hostnameOf(mode: NetworkMode, utsMode: string | undefined, id: string): string {
    if (mode.kind === 'host' || utsMode === 'host') return this.#options.hostname;
    return (mode.kind === 'container' ? this.#register.find(mode.of)?.hostname : undefined) ?? id.slice(0, 12);
  }

  /** @returns whether an existing or new container has the name. */
  #isTaken(name: string): boolean {
    if (this.#register.all().some((record) => record.name === name)) return true;
    try {
      this.#options.runtime.find(name);
      return true;
    } catch {
      return false;
    }
  }

  async #removeNow(record: PlainRecord, options: { force: boolean; volumes: boolean }): Promise<void> {
    const id = record.containerId;
    await this.#options.runtime.remove(id, options);
    await this.#register.inOrder(id, async () => {
      await this.#networking.down(record);
      this.#forget(record);
    });
  }

  /** Handles the end of a container, whatever ended it. */
  #take({ type, action, actor }: EngineEvent): void {
    if (type !== 'container' || action !== 'die') return;
    const record = this.#register.find(actor.id);
    if (!record || this.#closed) return;
    const exitCode = Number(actor.attributes.exitCode);
    this.#register
      .inOrder(actor.id, () => this.#ended(record, exitCode))
      .catch((error: unknown) => {
        this.#options.logger.error(
          { container: record.name, error: errorText(error) },
          'failed to handle container exit',
        );
      });
  }

  async #ended(record: PlainRecord, exitCode: number): Promise<void> {
    const id = record.containerId;
    const { runtime } = this.#options;
    if (this.#register.find(id) === undefined) return;
    const container = await runtime.inspect(id).catch(() => undefined);
    if (container?.State.Running) return;
    const hostConfig = container?.given.hostConfig;
    const count = container?.RestartCount ?? 0;
    if (container && restarts(hostConfig?.RestartPolicy, exitCode, count, record.stopped, false)) {
      await this.#restarter.schedule(
        record,
        count,
        Date.parse(container.State.FinishedAt) - Date.parse(container.State.StartedAt),
      );
      return;
    }
    await this.#networking.down(record);
    if (!container || !hostConfig?.AutoRemove || this.#kept.has(id)) return;
    await runtime.remove(id, { force: true, volumes: true });
    this.#forget(record);
  }

  /** Runs the action, unless the container waits for its restart: then it only cancels that. */
  async #unlessRestarting(record: PlainRecord, action: () => Promise<void>): Promise<void> {
    const id = record.containerId;
    if (!this.#restarter.cancel(id)) return action();
    await this.#register.inOrder(id, async () => {
      const { RestartCount } = await this.#options.runtime.inspect(id);
      await this.#networking.down(record);
      await this.#options.runtime.setRestarting(id, false, RestartCount);
    });
  }

  #forget(record: PlainRecord): void {
    this.#register.delete(record);
    this.#restarter.cancel(record.containerId);
  }
}
