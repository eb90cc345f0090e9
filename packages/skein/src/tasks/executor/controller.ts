import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { create } from '@bufbuild/protobuf';
import { mayFinish } from '../../base/containers/compose-labels.ts';
import { evidenceText, withEvidence } from '../../base/containers/evidence.ts';
import type { PlainWait } from '../../base/containers/task-waits.ts';
import {
  errorText,
  hasCode,
  ifCode,
  type Logger,
  retryMs,
  SkeinError,
  type SocketRole,
  systemClock,
  unlessAborted,
} from '../../base/index.ts';
import type { Task } from '../../base/swarmkit/gen/objects_pb.js';
import type { ContainerSpec } from '../../base/swarmkit/gen/specs_pb.js';
import { type PortStatus, PortStatusSchema } from '../../base/swarmkit/gen/types_pb.js';
import { type ContainerNetwork, type OpenPort, portsOfProcess } from '../../net/sandbox/index.ts';
import type { ContainerNetworkSpec, StartNetwork } from '../../net/sandbox/types.ts';
import { DeadMount } from '../../runtime/container/index.ts';
import type { ContainerRuntime } from '../../runtime/container/types.ts';
import {
  type ContainerFacts,
  ContainerFailure,
  type Dependencies,
  type TaskController,
  type TaskLogEntry,
  type TaskLogOptions,
  TemporaryError,
} from '../../swarm/agent/types.ts';
import { balancingOf } from '../../swarm/spec/index.ts';
import type { TemplateContext } from '../../swarm/template/index.ts';
import { taskNameOf } from '../../swarm/template/index.ts';
import {
  containerConfig,
  containerSpecOf,
  hostConfig,
  hostnameOf,
  stopGraceSeconds,
  taskFiles,
} from './container-spec.ts';
import type { ExclusiveSlots } from './exclusive-slots.ts';
import { checkSlot, noteMounted } from './hidden-volumes.ts';
import { TaskHooks } from './hooks.ts';
import { checkScopes } from './host-ports.ts';
import { lastingVolumes } from './lasting-volumes.ts';
import { containerIdOf } from './names.ts';
import { usesDefaultBridge } from './node-network.ts';
import { usesHostNetwork } from './overlay-network.ts';
import { withOwner } from './own-volumes.ts';
import { type ProxyHost, proxyGraceSeconds } from './proxy-host.ts';
import { Readiness } from './readiness.ts';
import { type Rescue, TaskData, type TaskRescues } from './task-data.ts';
import { ImageFetch, type TaskImagesOptions } from './task-images.ts';
import { checkBindSources, volumeNames, withSocket } from './task-mounts.ts';
import { openedPorts, redirectsOf, taskNetworkSpec } from './task-network.ts';

/** How long a new task waits for the host to be in the gossip (moby executor/container/controller.go waits 30 s too). */
const joinTimeoutMs = 30_000;
/** A task says that it waits for its health check or a port after this time. Before it, that is usual. */
const startNoticeMs = 5_000;
/** How often the result of the health check is read. */
const healthPollMs = 500;

export interface ControllerContext {
  readonly rescues?: TaskRescues | undefined;
  readonly runtime: ContainerRuntime;
  readonly images: TaskImagesOptions;
  /** @returns whether the leader has had this image fetched. */
  readonly isOrdered?: (image: string) => boolean;
  readonly slots: ExclusiveSlots;
  readonly network: Pick<
    ContainerNetwork,
    | 'up'
    | 'hostNetwork'
    | 'openPorts'
    | 'introduce'
    | 'announce'
    | 'namesSettled'
    | 'publish'
    | 'setFailing'
    | 'warmUp'
    | 'listeningPorts'
    | 'setBalancing'
    | 'drain'
    | 'down'
    | 'ports'
    | 'isUp'
    | 'endpoints'
    | 'findNodeNetwork'
  >;
  readonly node: () => TemplateContext['node'];
  /** @returns the path of the host's socket for the label skein.socket. */
  readonly socketPath?: ((role: SocketRole) => string) | undefined;
  /** Only for a task of the HTTPS proxy. */
  readonly proxy?: ProxyHost | undefined;
  readonly logger: Logger;
  /** @throws Error if the task would run without its policy rules, or needs what this node does not allow. */
  readonly admit?: () => void;
  /** @returns whether connections wait for a task of this service. */
  readonly isAwaited?: () => boolean;
  /** Resolves once the host has joined the cluster's gossip. @param options.needsLeader with a leader's keys, not with stored ones. */
  readonly joined: (signal: AbortSignal, options?: { needsLeader: boolean }) => Promise<void>;
}

/** Runs one task as a container. TaskController documents the steps. */
export class ContainerController implements TaskController {
  readonly containerId: string;
  readonly #context: ControllerContext;
  readonly #dependencies: Dependencies;
  readonly #readiness: Readiness;
  readonly #data: TaskData;
  readonly #hooks: TaskHooks;
  #task: Task;
  /** Whether this daemon has connected the container as `#task` wants it. */
  #isConnected = false;
  /** Whether this daemon has published the running container. */
  #isPublished = false;
  /** Whether this daemon has started the container, connections wait for it, and it could not take one yet. */
  #isAwaited = false;
  #hasFailedToStart = false;
  #fetch: ImageFetch | undefined;
  /** Resolves when the container has started, or never will. */
  readonly #started = Promise.withResolvers<void>();

  constructor(task: Task, dependencies: Dependencies, context: ControllerContext) {
    this.#task = task;
    this.#dependencies = dependencies;
    this.#context = context;
    this.containerId = containerIdOf(task.id);
    this.#data = new TaskData(context.runtime, this.containerId, () => this.#template());
    this.#hooks = new TaskHooks(context.runtime, this.containerId);
    this.#readiness = new Readiness(systemClock, {
      task,
      look: () => this.#listeningPorts(),
      ownOf: (ports) => portsOfProcess(context.runtime.state(this.containerId).Pid, ports),
      isRunning: () => this.#exists() && context.runtime.state(this.containerId).Running,
      ageMs: () => Math.max(0, Date.now() - Date.parse(context.runtime.state(this.containerId).StartedAt)),
      hasHealthCheck: () => context.runtime.state(this.containerId).Health !== undefined,
      isRouter: () => this.#networkSpec().filtersPackets,
    });
    context.slots.manage(task);
  }

  update(task: Task): void {
    const [before, balancing] = [changeableOf(this.#task), changeableOf(task)];
    this.#task = task;
    this.#readiness.update(task);
    this.#isConnected = false;
    this.#context.slots.manage(task);
    if (isDeepStrictEqual(before, balancing)) return;
    try {
      this.#context.network.setBalancing(this.containerId, balancing);
    } catch (error) {
      this.#context.logger.error({ err: error, task: task.id }, 'could not apply the changed balancing of a service');
    }
  }

  async prepare(signal: AbortSignal): Promise<void> {
    const spec = this.#spec();
    this.#context.admit?.();
    checkScopes(this.#task);
    await this.#orShutdown(signal, async () => {
      await this.#data.prepare();
      await checkBindSources(spec, this.#template());
      const imageId = this.#exists() ? undefined : await this.#provideImage(spec, signal);
      if (!this.#exists()) await checkSlot(this.#context.runtime, this.#task, imageId ?? spec.image);
      signal.throwIfAborted();
      const network = await this.#networkUp(signal);
      if (!this.#hasCheck()) this.#context.network.introduce(this.containerId);
      if (this.#exists()) return;
      await this.#data.createVolumes();
      await this.#create(spec, network, imageId);
    });
  }

  async start(signal: AbortSignal): Promise<void> {
    await this.#orShutdown(signal, async () => {
      const state = this.#context.runtime.state(this.containerId);
      // An earlier daemon has started it, and it has ended since. Another start would run a job twice.
      if (state.Status === 'exited') return await this.#untilHealthy(signal).then(() => this.#untilReady(signal));
      if (state.Running) {
        // The container of an earlier daemon keeps running even if no manager answers, so there is no timeout.
        if (!usesHostNetwork(this.#task)) await this.#context.joined(signal);
        await this.#networkUp(signal);
        await this.#context.network.openPorts(this.containerId).catch(throwReconnectFailure);
      } else {
        await this.#data.prepare();
        await this.#context.slots.start(this.#task, await this.#data.slotVolumes(), signal, async () => {
          await this.#data.take();
          if (!this.#isConnected) await this.#networkUp(signal);
          await this.#context.network.openPorts(this.containerId);
          // Its first lookups may come before `start` returns.
          if (this.#hasCheck()) this.#context.network.announce(this.containerId);
          else this.#context.network.introduce(this.containerId);
          await this.#context.network.namesSettled();
          this.#isAwaited = this.#context.isAwaited?.() ?? false;
          await this.#context.runtime
            .start(this.containerId, { checksEarly: this.#isAwaited })
            .catch((error: unknown) => {
              this.#hasFailedToStart = this.#context.runtime.state(this.containerId).Status === 'created';
              throwStartFailure(error);
            });
          this.#hasFailedToStart = false;
          this.#started.resolve();
        });
      }
      await this.#hooks.postStart(this.#spec(), signal);
      if (this.#context.runtime.state(this.containerId).Health?.Status === 'starting')
        this.#context.network.announce(this.containerId, this.#isAwaited);
      await this.#untilHealthy(signal);
      const isRunning = (): boolean => this.#context.runtime.state(this.containerId).Running;
      await this.#context.proxy?.start(this.containerId, isRunning, signal);
      this.#publish();
      this.#isPublished = true;
      await this.#context.network.namesSettled();
      await this.#untilReady(signal);
    });
  }

  follow(signal: AbortSignal, changed: () => Promise<void>): Promise<void> {
    return this.#readiness.follow(signal, changed);
  }

  async wait(signal: AbortSignal): Promise<void> {
    const ending = new AbortController();
    const both = AbortSignal.any([signal, ending.signal]);
    const serving = this.#keepServing(both);
    this.#context.proxy?.adopt(this.containerId);
    try {
      // An earlier release may have started the container. It keeps running if the disk is full.
      if (!this.#isPublished)
        await noteMounted(this.#context.runtime, this.#task, this.containerId).catch((err: unknown) =>
          this.#context.logger.warn({ err, task: this.#task.id }, 'cannot mark the anonymous volumes of a task'),
        );
      const exit = this.#context.runtime.wait(this.containerId, 'not-running', both);
      const outcome = await Promise.race([exit, this.#untilUnhealthy(both)]);
      if (outcome === 'unhealthy') throw await this.#failure('task: non-zero exit (unhealthy container)', 'health');
      const words = `task: non-zero exit (${outcome.exitCode})${outcome.error ? `: ${outcome.error}` : ''}`;
      if (outcome.exitCode !== 0) throw await this.#failure(words, 'exit');
    } finally {
      ending.abort();
      await serving;
      // The container may still be running. The agent does not call `shutdown` for a failed task.
      if (!signal.aborted) await this.shutdown(signal);
    }
  }

  async shutdown(signal: AbortSignal): Promise<void> {
    this.#started.resolve();
    let rescue: Rescue | undefined;
    if (this.#exists()) {
      rescue = await this.#data.prepareRescue(this.#context.rescues);
      const state = this.#context.runtime.state(this.containerId);
      if (state.Running) {
        await this.#context.network.drain(this.containerId, signal);
        await this.#context.proxy?.beforeStop(this.#spec().image, signal);
        await this.#hooks.preStop(this.#spec(), signal, this.#context.logger);
        await this.#stop();
      }
    }
    await this.#networkDown();
    await this.#context.proxy?.release(this.containerId);
    // The task's successor may mount its volumes on another node as soon as it has ended.
    const volumes = volumeNames(containerSpecOf(this.#task), this.#template());
    await this.#context.runtime.releaseMounts(this.containerId, volumes).catch((cause: unknown) => {
      throw hasCode(cause, 'Unavailable') ? new TemporaryError(errorText(cause)) : cause;
    });
    await rescue?.(signal).catch((cause: unknown) => {
      // Somebody has removed the container.
      if (!this.#exists()) return;
      const remedy = `to give them up, run "docker rm ${taskNameOf(this.#task)}" on its node`;
      throw new TemporaryError(`cannot keep the files beside the task's volume (${errorText(cause)}): ${remedy}`, {
        cause,
      });
    });
  }

  async remove(_signal: AbortSignal): Promise<void> {
    if (this.#exists()) await this.#context.runtime.remove(this.containerId, { force: true });
    this.#context.slots.forget(this.#task);
    await this.#networkDown();
  }

  /** @throws TemporaryError: a task has not ended while its container runs, so the step is repeated. */
  async #stop(): Promise<void> {
    try {
      const timeout = stopGraceSeconds(this.#spec(), this.#context.proxy && proxyGraceSeconds);
      await this.#context.runtime.stop(this.containerId, { timeout });
    } catch (error) {
      if (error instanceof SkeinError && (error.code === 'NotModified' || error.code === 'NotFound')) return;
      throw new TemporaryError(`cannot stop the container: ${errorText(error)}`, { cause: error });
    }
  }

  /** Stops an unhealthy container, but first reads what it has printed until then. @param words dockerd's. */
  async #failure(words: string, about: 'exit' | 'health'): Promise<ContainerFailure> {
    // Somebody may have removed it.
    const evidence = await this.#context.runtime.evidence(this.containerId, about).catch(ifCode('NotFound'));
    if (about === 'health') await this.#stop();
    return new ContainerFailure(withEvidence(words, evidence ? evidenceText(evidence) : ''));
  }

  async waitsFor(): Promise<PlainWait | undefined> {
    if (this.#fetch) return this.#fetch.progress ? { kind: 'step', detail: this.#fetch.progress } : undefined;
    const state = this.#exists() ? this.#context.runtime.state(this.containerId) : undefined;
    if (!state?.Running) return undefined;
    const isNew = Date.now() - Date.parse(state.StartedAt) < startNoticeMs;
    if (state.Health?.Status !== 'starting')
      return isNew && this.#task.expectedPorts ? undefined : this.#readiness.awaited;
    if (isNew) return undefined;
    const { health } =
      (await this.#context.runtime.evidence(this.containerId, 'health').catch(ifCode('NotFound'))) ?? {};
    const detail = health ? `failing ${evidenceText({ health, output: '' })}` : 'no health check has ended yet';
    return { kind: 'step', detail };
  }

  async containerFacts(): Promise<ContainerFacts | undefined> {
    if (!this.#exists()) return undefined;
    const slotVolumes = { names: [...(await this.#data.slotVolumes())] };
    const state = this.#context.runtime.state(this.containerId);
    // A server's clean exit is an outage. A restart policy that the user has written decides by itself.
    const mayEnd = this.#task.spec?.restart !== undefined || !this.#readiness.isServer;
    const finished =
      mayEnd && mayFinish(this.#task.serviceAnnotations?.labels) && this.#context.runtime.hasFinished(this.containerId);
    const { listening, lateness } = this.#readiness;
    const neverReady = (this.#isAwaited || this.#readiness.isPending) && !state.Running;
    const stoppedWithHost = this.#context.runtime.hasStoppedWithHost(this.containerId);
    const own = {
      ...(finished && { finished }),
      ...(listening && { listening }),
      ...(lateness && { lateness }),
      ...(this.#hasFailedToStart && { neverStarted: true }),
      ...(neverReady && { neverReady }),
      ...(stoppedWithHost && { stoppedWithHost }),
    };
    return { containerId: this.containerId, pid: state.Pid, exitCode: state.ExitCode, slotVolumes, ...own };
  }

  portStatus(): Promise<PortStatus | undefined> {
    const ports = openedPorts(this.#task, this.#context.network.ports(this.containerId));
    return Promise.resolve(ports.length === 0 ? undefined : create(PortStatusSchema, { ports }));
  }

  /** Followers wait for the container to start. */
  async *logs(options: TaskLogOptions): AsyncIterable<TaskLogEntry> {
    const hasStarted = this.#exists() && this.#context.runtime.state(this.containerId).Status !== 'created';
    if (options.follow && !hasStarted) await unlessAborted(this.#started.promise, options.signal);
    if (!this.#exists()) return;
    yield* this.#context.runtime.logs(this.containerId, options);
  }

  #spec(): ContainerSpec {
    const spec = containerSpecOf(this.#task);
    if (!spec)
      throw new SkeinError(
        'Unimplemented',
        `task ${this.#task.id} is not a container: Skein does not support runtime ${this.#task.spec?.runtime.case ?? 'unknown'}`,
      );
    return spec;
  }

  /** The image may have a health check all the same. */
  #hasCheck(): boolean {
    const [check = 'NONE'] = this.#spec().healthcheck?.test ?? [];
    return check !== 'NONE';
  }

  #template(): TemplateContext {
    return { task: this.#task, node: this.#context.node() };
  }

  #exists(): boolean {
    try {
      this.#context.runtime.find(this.containerId);
      return true;
    } catch (error) {
      if (error instanceof SkeinError && error.code === 'NotFound') return false;
      throw error;
    }
  }

  /** Cleans up if the step fails. No other step follows a failed one, and the manager may reuse the task's addresses. */
  async #orShutdown(signal: AbortSignal, action: () => Promise<void>): Promise<void> {
    try {
      await action();
    } catch (error) {
      if (error instanceof DeadMount)
        throw new TemporaryError(`waiting for ${error.subject}`, { cause: error, kind: 'mount' });
      // An interrupted step is repeated, or followed by `shutdown`.
      if (!signal.aborted && !(error instanceof TemporaryError)) await this.#shutdownOfFailed(signal);
      throw error;
    }
  }

  async #shutdownOfFailed(signal: AbortSignal): Promise<void> {
    try {
      await this.shutdown(signal);
    } catch (error) {
      if (error instanceof TemporaryError) throw error;
      this.#context.logger.error({ err: error, task: this.#task.id }, 'could not clean up a failed task');
    }
  }

  async #networkUp(signal: AbortSignal): Promise<StartNetwork> {
    const { network, joined } = this.#context;
    if (usesHostNetwork(this.#task)) return network.hostNetwork(hostConfig(this.#spec(), this.#template()));
    // A stored task that has not started yet may have been replaced while the daemon was away.
    const isRunning = this.#exists() && this.#context.runtime.state(this.containerId).Running;
    await joined(AbortSignal.any([signal, AbortSignal.timeout(joinTimeoutMs)]), { needsLeader: !isRunning });
    const start = await network.up(this.#networkSpec()).catch((error: unknown) => {
      if (isRunning) throwReconnectFailure(error);
      // A range may have a single address, which the old task frees when it has stopped.
      const isFull = error instanceof SkeinError && error.code === 'ResourceExhausted';
      if (!isFull || !this.#context.slots.leaving(this.#task).some((id) => network.isUp(id))) throw error;
      throw new TemporaryError(`waiting for another task to stop: ${errorText(error)}`, { cause: error });
    });
    this.#isConnected = true;
    return start;
  }

  async #networkDown(): Promise<void> {
    this.#isConnected = false;
    this.#isPublished = false;
    await this.#context.network.down(this.containerId);
  }

  #networkSpec(): ContainerNetworkSpec {
    const [spec, template] = [this.#spec(), this.#template()];
    const id = this.containerId;
    const container = { id, hostname: hostnameOf(spec, id, template), hostConfig: hostConfig(spec, template) };
    const { network } = this.#context;
    const wanted = taskNetworkSpec(this.#task, container);
    const bridge = usesDefaultBridge(this.#task) ? network.findNodeNetwork('bridge') : undefined;
    // Earlier versions ran such a task on docker_gwbridge. It stays there.
    if (!bridge || (network.isUp(id) && !network.endpoints(id).some(({ networkId }) => networkId === bridge.id)))
      return wanted;
    const place = { kind: 'bridge', networkId: bridge.id, request: { aliases: [], ipv4Address: '', mac: '' } } as const;
    return { ...wanted, networks: [...wanted.networks, place] };
  }

  /**
   * Repairs and publishes the network of a task that an earlier daemon started, once the host is in the gossip. Retries
   * until that works.
   */
  async #keepServing(signal: AbortSignal): Promise<void> {
    if (this.#isPublished || usesHostNetwork(this.#task)) return;
    while (!signal.aborted) {
      try {
        await this.#context.joined(signal);
        await this.#context.network.up(this.#networkSpec());
        await this.#context.network.openPorts(this.containerId);
        await this.#untilHealthy(signal);
        this.#publish();
        return;
      } catch (error) {
        if (signal.aborted) return;
        this.#context.logger.warn(
          { err: error, task: this.#task.id },
          'could not connect a running task to its networks; retrying',
        );
        await sleep(retryMs.steady, undefined, { signal }).catch(() => undefined);
      }
    }
  }

  async #create(spec: ContainerSpec, network: StartNetwork, imageId: string | undefined): Promise<void> {
    const template = this.#template();
    const host = withSocket(hostConfig(spec, template), spec, this.#context.socketPath);
    const { proxy } = this.#context;
    await this.#context.runtime.create({
      id: this.containerId,
      name: taskNameOf(this.#task),
      config: containerConfig(spec, this.containerId, template),
      imageId,
      hostConfig: {
        ...host,
        Mounts: [...withOwner(this.#task, host.Mounts, template), ...(proxy ? [proxy.mount()] : [])],
      },
      ...network,
      files: taskFiles(spec, this.#dependencies, template),
      nameVolume: lastingVolumes(this.#task, this.#context.runtime),
    });
  }

  /** @returns the image's ID, unless the spec's name leads to it. */
  async #provideImage(spec: ContainerSpec, signal: AbortSignal): Promise<string | undefined> {
    this.#fetch = new ImageFetch(this.#context.images, spec);
    try {
      return await this.#fetch.run(signal, this.#context.isOrdered?.(spec.image));
    } finally {
      this.#fetch = undefined;
    }
  }

  async #untilHealthy(signal: AbortSignal): Promise<void> {
    for (;;) {
      const state = this.#context.runtime.state(this.containerId);
      if (state.Health === undefined || state.Health.Status === 'healthy' || state.Health.Status === 'none') return;
      // `wait` reports how the container ended.
      if (!state.Running && state.ExitCode === 0) return;
      if (!state.Running) throw await this.#failure(`task: non-zero exit (${state.ExitCode})`, 'exit');
      if (state.Health.Status === 'unhealthy') throw await this.#failure('unhealthy container', 'health');
      await sleep(healthPollMs, undefined, { signal });
    }
  }

  /** A task that an earlier daemon has started may not be ready yet, either. */
  #publish(): void {
    const { network } = this.#context;
    const warmedUp = (): void => {
      this.#isAwaited = false;
    };
    if (this.#isAwaited || this.#readiness.isPending)
      network.warmUp(this.containerId, () => this.#readiness.portsOpen(), warmedUp);
    network.publish(this.containerId);
  }

  async #untilReady(signal: AbortSignal): Promise<void> {
    await this.#readiness.untilReady(signal);
    if (!this.#readiness.isPending) return;
    const { Running, ExitCode } = this.#context.runtime.state(this.containerId);
    if (!Running && ExitCode !== 0) throw await this.#failure(`task: non-zero exit (${ExitCode})`, 'exit');
  }

  #listeningPorts(): OpenPort[] | undefined {
    try {
      return this.#context.network.listeningPorts(this.containerId);
    } catch (error) {
      this.#context.logger.warn({ err: error, task: this.#task.id }, 'cannot tell on which ports a task listens');
      return undefined;
    }
  }

  async #untilUnhealthy(signal: AbortSignal): Promise<'unhealthy'> {
    const state = this.#context.runtime.state(this.containerId);
    if (state.Health === undefined) return new Promise(() => {});
    for (;;) {
      await sleep(healthPollMs, undefined, { signal });
      const health = this.#context.runtime.state(this.containerId).Health;
      if (health?.Status === 'unhealthy') return 'unhealthy';
      this.#context.network.setFailing(this.containerId, (health?.FailingStreak ?? 0) > 0);
    }
  }
}

/** @returns the parts of a task's network that the leader may change while it runs. */
const changeableOf = (task: Task) => ({
  balancing: balancingOf(task.serviceAnnotations?.labels ?? {}),
  redirects: redirectsOf(task),
});

/** The container of an earlier daemon keeps running. On a full disk, that daemon may not have stored that it runs. */
function throwReconnectFailure(cause: unknown): never {
  throw new TemporaryError(`cannot connect the running container to its networks: ${errorText(cause)}`, { cause });
}

/** Uses dockerd's wording (moby executor/container/controller.go). */
function throwStartFailure(error: unknown): never {
  if (error instanceof DeadMount) throw error;
  const code = error instanceof SkeinError ? error.code : 'Internal';
  throw new SkeinError(code, `starting container failed: ${errorText(error)}`, { cause: error });
}
