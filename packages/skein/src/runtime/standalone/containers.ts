import { setTimeout as sleep } from 'node:timers/promises';
import {
  type EngineEvent,
  type EventBus,
  errorText,
  generateName,
  ifCode,
  invalid,
  type Logger,
  newHexId,
  SkeinError,
} from '../../base/index.ts';
import { type ContainerNetwork, projectLabel } from '../../net/sandbox/index.ts';
import type { EndpointRequest } from '../../net/sandbox/types.ts';
import { signalNumber } from '../container/index.ts';
import type { ContainerInspect, ContainerRuntime, HostConfig } from '../container/types.ts';
import { AttachmentSweep } from './attachment-sweep.ts';
import { Connections, networksOf } from './connections.ts';
import { type Announce, announcer, type NetworkEventParts } from './network-events.ts';
import { Networking } from './networking.ts';
import { Reconnector } from './reconnector.ts';
import type { NetworkMode, StandaloneRecord } from './record.ts';
import { Register, standaloneRecords } from './register.ts';
import { restarts } from './restart.ts';
import { Restarter } from './restarter.ts';
import { Starter } from './starter.ts';
import type { NetworkAttacher, StandaloneContainers, StandaloneCreate, StandaloneNetworking } from './types.ts';

/** How long clients wait for a container that has exited to release its network, in milliseconds. */
const releaseMs = 30_000;

export interface StandaloneOptions extends NetworkEventParts {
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
export function openStandalone(options: StandaloneOptions): StandaloneContainers {
  return new Containers(options);
}

class Containers implements StandaloneContainers {
  readonly #options: StandaloneOptions;
  readonly #networking: Networking;
  readonly #register: Register;
  readonly #starter: Starter;
  readonly #restarter: Restarter;
  readonly #reconnector: Reconnector;
  readonly #connections: Connections;
  readonly #sweep: AttachmentSweep;
  readonly #announce: Announce;
  /** Exits after which the network is still to be released. BOUNDED by the containers of this host. */
  readonly #exits = new Map<string, PromiseWithResolvers<void>>();
  readonly #unsubscribe: () => void;
  /** Containers that are restarting: `--rm` does not remove them. BOUNDED by the current calls. */
  readonly #kept = new Set<string>();
  /** By container: the end of a `restart` that is under way. */
  readonly #comingBack = new Map<string, Promise<unknown>>();
  #closed = false;

  constructor(options: StandaloneOptions) {
    this.#options = options;
    const { stateDirectory, events, logger } = options;
    const register = new Register(standaloneRecords(stateDirectory).directory, logger);
    const networking = new Networking({
      ...options,
      all: () => register.all(),
      save: (record) => register.save(record),
    });
    const announce = announcer(options);
    this.#announce = announce;
    this.#register = register;
    this.#networking = networking;
    this.#starter = new Starter({ ...options, networking, announce, forget: (record) => this.#forget(record) });
    this.#restarter = new Restarter({ ...options, register, start: (record) => this.#starter.start(record) });
    this.#reconnector = new Reconnector({ ...options, register, starter: this.#starter });
    this.#connections = new Connections({ ...options, register, networking, announce, starter: this.#starter });
    options.runtime.beforeExit((id, exitCode) => this.#beforeExit(id, exitCode));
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

  async #adoptOne(record: StandaloneRecord, container: ContainerInspect | undefined): Promise<void> {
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

  has(id: string): boolean {
    return this.#register.find(id) !== undefined;
  }

  async create(request: StandaloneCreate): Promise<string> {
    const { runtime } = this.#options;
    // On other networks than the default one, a link is only a name, and its target may come later.
    const isOnDefault = ['', 'default', 'bridge'].includes(request.hostConfig.NetworkMode ?? '');
    for (const link of isOnDefault ? (request.hostConfig.Links ?? []) : []) runtime.find(link.split(':')[0] ?? '');
    const id = newHexId();
    const mode = this.#modeOf(request.hostConfig.NetworkMode ?? 'default');
    const networks = networksOf(mode, request);
    const hostname = request.config.Hostname || this.#hostnameOf(mode, request.hostConfig.UTSMode, id);
    const name = request.name || generateName((candidate) => this.#isTaken(candidate));
    const record: StandaloneRecord = {
      containerId: id,
      name: name.replace(/^\//, ''),
      hostname,
      mode,
      project: request.config.Labels?.[projectLabel],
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
        keepsWholeLog: request.keepsWholeLog,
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
      const { runtime } = this.#options;
      const { State, RestartCount } = await runtime.inspect(id);
      if (State.Restarting) throw new SkeinError('NotModified', `Container ${id} is already running`);
      this.#restarter.cancel(id);
      record.stopped = false;
      this.#register.save(record);
      // A start by the user gives the restart policy all of its attempts again.
      if (!State.Running && RestartCount > 0) await runtime.setRestarting(id, false, 0);
      await this.#starter.start(record);
    });
  }

  stop(id: string, options: { timeout?: number; signal?: string }): Promise<void> {
    return this.#end(this.#register.get(id), () => this.#options.runtime.stop(id, options));
  }

  async kill(id: string, signal: string): Promise<void> {
    const record = this.#register.get(id);
    const { runtime } = this.#options;
    const { StopSignal } = (await runtime.inspect(id)).Config;
    const number = signalNumber(signal || 'KILL');
    // As in Docker, the restart policy ignores containers that their user kills.
    const ends = ['KILL', 'TERM', String(StopSignal ?? 'TERM')].some((name) => signalNumber(name) === number);
    if (ends || runtime.state(id).Restarting) await this.#end(record, () => runtime.kill(id, signal));
    else await runtime.kill(id, signal);
  }

  async released(id?: string): Promise<void> {
    const exits = id === undefined ? [...this.#exits.values()] : [this.#exits.get(id)];
    const pending = exits.flatMap((exit) => exit?.promise ?? []);
    if (pending.length > 0) await Promise.race([Promise.all(pending), sleep(releaseMs, undefined, { ref: false })]);
  }

  async restart(id: string, options: { timeout?: number; signal?: string }): Promise<void> {
    const restarted = this.#restart(id, options);
    const settled = Promise.allSettled([restarted]);
    this.#comingBack.set(id, settled);
    await settled;
    if (this.#comingBack.get(id) === settled) this.#comingBack.delete(id);
    await restarted;
  }

  async settled(id: string): Promise<void> {
    await this.released(id);
    const restart = this.#comingBack.get(id);
    if (restart && !this.#options.runtime.state(id).Running)
      await Promise.race([restart, sleep(releaseMs, undefined, { ref: false })]);
  }

  async #restart(id: string, options: { timeout?: number; signal?: string }): Promise<void> {
    const record = this.#register.get(id);
    const { runtime } = this.#options;
    this.#kept.add(id);
    try {
      await this.#end(record, () => runtime.stop(id, options)).catch(ifCode('NotModified'));
      await this.#register.settled(id);
    } finally {
      this.#kept.delete(id);
    }
    await this.start(id).catch(ifCode('NotModified'));
    runtime.publish(id, 'restart');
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

  async update(id: string, change: Partial<HostConfig>): Promise<void> {
    const record = this.#register.get(id);
    await this.#options.runtime.update(id, change);
    if (change.RestartPolicy?.Name === 'no') await this.#register.inOrder(id, () => this.#callOffRestart(record));
  }

  networking(id: string): StandaloneNetworking | undefined {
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
    for (const exit of this.#exits.values()) exit.resolve();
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
      throw invalid(error.message, error);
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

  async #removeNow(record: StandaloneRecord, options: { force: boolean; volumes: boolean }): Promise<void> {
    const id = record.containerId;
    await this.#options.runtime.remove(id, options);
    await this.#register.inOrder(id, async () => {
      await this.#networking.down(record);
      this.#forget(record);
    });
  }

  /** @returns whether the container will be restarted, so that clients never see it as exited. */
  #beforeExit(id: string, exitCode: number): boolean {
    const record = this.#register.find(id);
    if (!record || this.#closed) return false;
    if (!this.#exits.has(id)) this.#exits.set(id, Promise.withResolvers());
    this.#announce('disconnect', record);
    const { policy, count } = this.#options.runtime.restartsOf(id);
    return restarts(policy, exitCode, count, record.stopped, false);
  }

  /** Handles the end of a container, whatever ended it. */
  #take({ type, action, actor: { id } }: EngineEvent): void {
    if (type !== 'container' || action !== 'die') return;
    const record = this.#register.find(id);
    if (!record || this.#closed) return;
    this.#register
      .inOrder(id, () => this.#ended(record))
      .catch((error: unknown) => {
        this.#options.logger.error(
          { container: record.name, error: errorText(error) },
          'failed to handle container exit',
        );
      });
  }

  async #ended(record: StandaloneRecord): Promise<void> {
    const id = record.containerId;
    const { runtime } = this.#options;
    const container = await runtime.inspect(id).catch(() => undefined);
    let removes = false;
    try {
      if (this.#register.find(id) === undefined || container?.State.Running) return;
      if (container?.State.Restarting) {
        const ranMs = Date.parse(container.State.FinishedAt) - Date.parse(container.State.StartedAt);
        return await this.#restarter.schedule(record, container.RestartCount, ranMs);
      }
      removes = container?.given.hostConfig.AutoRemove === true;
      await this.#networking.down(record);
    } finally {
      this.#exits.get(id)?.resolve();
      this.#exits.delete(id);
      removes &&= !this.#kept.has(id);
      // Its client waits for this, also if the network stays. The record then stays too, for the next daemon.
      if (removes) await runtime.remove(id, { force: true, volumes: true }).catch(ifCode('NotFound'));
    }
    if (removes) this.#forget(record);
  }

  /** Ends a container for its user: by `action`, or by calling off the restart that it waits for. */
  async #end(record: StandaloneRecord, action: () => Promise<void>): Promise<void> {
    const id = record.containerId;
    const { runtime } = this.#options;
    const { Running, Restarting } = runtime.state(id);
    record.stopped = true;
    // A start may be in progress.
    if (!Running) await this.#register.inOrder(id, () => this.#callOffRestart(record));
    if (this.#register.find(id) === undefined) return;
    record.stopped = true;
    this.#register.save(record);
    if (runtime.state(id).Running || !Restarting) await action();
    await this.released(id);
  }

  async #callOffRestart(record: StandaloneRecord): Promise<void> {
    const id = record.containerId;
    const { runtime } = this.#options;
    this.#restarter.cancel(id);
    if (this.#register.find(id) === undefined || !runtime.state(id).Restarting) return;
    await this.#networking.down(record);
    await runtime.setRestarting(id, false, runtime.restartsOf(id).count);
  }

  #forget(record: StandaloneRecord): void {
    this.#register.delete(record);
    this.#restarter.cancel(record.containerId);
  }
}
