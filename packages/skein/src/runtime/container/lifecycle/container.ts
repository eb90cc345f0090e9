/**
 * The lifecycle of one container. Its record on disk is written before and after each step that a crash could interrupt.
 * `adopt` repairs what such a crash left behind.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { livenessOf } from '../../../base/host/processes.ts';
import { errorText, isDiskFull, longestTimeoutMs, SerialQueue, SkeinError } from '../../../base/index.ts';
import { formatTime, nowText } from '../../../base/time/timestamps.ts';
import { fromContainerd, isNotFound, unlessNotFound } from '../../containerd/client.ts';
import { Status } from '../../containerd/gen/task_types_pb.js';
import { withinEntryTime } from '../../containerd/stuck-entry.ts';
import { type Context, cgroupOf } from '../context.ts';
import { countersOf } from '../counters.ts';
import { Entering } from '../exec/entering.ts';
import { HealthMonitor, type ProbeResult } from '../exec/health.ts';
import { checkKernelLimits } from '../oci/kernel-limits.ts';
import { validateLimits } from '../oci/limits.ts';
import { deleteTask, type Exit, waitForExit } from '../process/exit.ts';
import { ContainerStreams } from '../process/streams.ts';
import type { ContainerRecord } from '../state.ts';
import type {
  CgroupCounters,
  ContainerState,
  HostConfig,
  LogEntry,
  LogOptions,
  LogUsage,
  ProcessStreams,
  StopOptions,
  TerminalSize,
  WaitCondition,
} from '../types.ts';
import { publishContainerEvent, publishVolumeEvents } from './events.ts';
import { writeEtcFiles } from './prepare.ts';
import { signalNumber } from './signals.ts';
import { otherFailure, startFailure } from './start-error.ts';
import { applyLimits, createTask, findTask, mayBlockShim } from './task.ts';
import { Waiters } from './waiters.ts';

/** Time for a process to exit after SIGKILL, in milliseconds. */
const killTimeoutMs = 10_000;
/** Time for an exit event to arrive after a signal could not be delivered, in milliseconds. */
const exitTimeoutMs = 2_000;
/** A kill for memory explains a failure that follows within this time. Kills that are closer together count as one. */
const memoryKillMs = 30_000;
/** 128 + SIGKILL. */
const killedCode = 137;
const never = new AbortController().signal;

/** Runs a health probe in the container. */
export type Probe = (command: string[], timeoutMs: number) => Promise<ProbeResult | undefined>;

/** Called just before an exit shows. @returns whether the container will be restarted. */
export type BeforeExit = (exitCode: number) => boolean;

export class Container {
  readonly record: ContainerRecord;
  readonly #context: Context;
  readonly #probe: Probe;
  readonly #beforeExit: BeforeExit;
  readonly #lock = new SerialQueue('this container');
  readonly #waiters = new Waiters();
  readonly #streams: ContainerStreams;
  readonly #entering: Entering;
  /** Whether its first health checks come before their interval. */
  checksEarly = false;
  #health: HealthMonitor | undefined;
  #isWaitingForStop = false;
  #stopsWithHost = false;
  #removed = false;
  /** This daemon has seen the latest run, and has sent it no signal. */
  #isUndisturbed = false;
  /** The last two of this run that this daemon has heard of. */
  #memoryKillTimes: number[] = [];
  /** The kernel's count of kills at the latest of them. */
  #heardKills = 0;
  /** Settles when the end of the current run has been recorded. */
  #ended: Promise<void> = Promise.resolve();

  constructor(record: ContainerRecord, context: Context, probe: Probe, beforeExit: BeforeExit) {
    this.record = record;
    this.#context = context;
    this.#probe = probe;
    this.#beforeExit = beforeExit;
    this.#streams = new ContainerStreams(record, context);
    this.#entering = new Entering(record.id);
  }

  get id(): string {
    return this.record.id;
  }

  get state(): ContainerState {
    return this.record.state;
  }

  get hasFinished(): boolean {
    return this.#isUndisturbed && !this.state.Running && this.state.ExitCode === 0;
  }

  get logPath(): string {
    return this.#streams.logPath;
  }

  get counters(): CgroupCounters {
    return countersOf(cgroupOf(this.#context, this.record), this.#context.cgroupVersion);
  }

  get memoryKillTimes(): readonly number[] {
    return this.#memoryKillTimes;
  }

  /**
   * @param exitCode of a run that has just ended. Its event may still be on the way, or have come while no daemon ran.
   * @returns the limit that made the kernel kill a process a moment ago, if it did; 0 for the host's memory.
   */
  recentMemoryKill(exitCode?: number): { limit: number } | undefined {
    const { counters } = this;
    const last = this.#memoryKillTimes.at(-1);
    const isRecent = last !== undefined && Date.now() - last < memoryKillMs;
    const kills = isRecent || exitCode === killedCode ? counters.memoryKills() : 0;
    if (kills <= (isRecent ? 0 : this.#heardKills)) return undefined;
    return { limit: counters.hasReachedMemoryLimit() ? this.record.hostConfig.Memory : 0 };
  }

  /** @throws SkeinError Conflict `container X is not running`. */
  assertRunning(): void {
    if (this.state.Restarting)
      throw new SkeinError('Conflict', `Container ${this.id} is restarting, wait until the container is running`);
    if (!this.state.Running) throw new SkeinError('Conflict', `container ${this.id} is not running`);
  }

  /**
   * Runs an action that needs the main process. An exit is recorded some time after it happened, and the action may fail
   * meanwhile. The caller then gets what it would have got a moment later.
   * @param otherwise runs instead if the container does not run. @throws SkeinError Conflict without it.
   */
  async whileRunning<T>(action: () => Promise<T>, otherwise?: () => Promise<T>): Promise<T> {
    while (this.state.Running) {
      const { Pid } = this.state;
      try {
        return await action();
      } catch (error) {
        if (livenessOf(Pid) === 'alive') throw error;
        if (this.state.Pid === Pid) await this.#endsWithin(killTimeoutMs);
        if (this.state.Pid === Pid) throw error;
      }
    }
    if (otherwise === undefined) this.assertRunning();
    return await (otherwise ?? action)();
  }

  publish(action: string, attributes: Record<string, string> = {}): void {
    publishContainerEvent(this.#context, this.record, action, attributes);
  }

  async #save(change: Partial<ContainerState> = {}): Promise<void> {
    Object.assign(this.record.state, change);
    await this.#context.store.save(this.record);
  }

  start(): Promise<void> {
    return this.#lock.run(async () => {
      if (this.record.phase === 'removing')
        throw new SkeinError('Conflict', 'container is marked for removal and cannot be started');
      if (this.state.Paused) {
        throw new SkeinError('Conflict', 'cannot start a paused container, try unpause instead');
      }
      if (this.state.Running) throw new SkeinError('NotModified', `Container ${this.id} is already running`);
      await this.#ended;
      await this.#start();
    });
  }

  async #start(): Promise<void> {
    const { containerd } = this.#context;
    const hasStarted = this.record.shim !== undefined;
    if (hasStarted) await deleteTask(this.#context, this.id);
    try {
      const fifos = await this.#streams.open();
      await createTask(this.#context, this.record, fifos, () => this.#save());
      const exit = waitForExit(containerd, { containerId: this.id, execId: '' }, this.#context.closed, () =>
        this.#hasProcess(),
      );
      exit.catch(() => undefined);
      const { pid } = await containerd.tasks.start({ containerId: this.id });
      await this.#running(pid, nowText(), exit);
      this.#streams.started();
      publishVolumeEvents(this.#context, this.record, 'mount');
      this.publish('start');
    } catch (error) {
      // The user gets the error of the start itself. The next start or the removal cleans up the rest.
      const leave = (cause: unknown): void =>
        this.#context.logger.warn({ err: cause, id: this.id }, 'could not clean up after a failed start');
      await this.#streams.abandon().catch(leave);
      await unlessNotFound(
        containerd.tasks.kill({ containerId: this.id, signal: signalNumber('KILL'), all: true }),
      ).catch(leave);
      await deleteTask(this.#context, this.id).catch(leave);
      delete this.record.starting;
      const failure = startFailure(fromContainerd(error));
      await this.#save({ ExitCode: failure.exitCode, Error: failure.error.message });
      throw failure.error;
    }
  }

  /** Records a start that failed before the runtime was asked, for example because a port is taken. */
  startFailed(message: string): Promise<void> {
    return this.#lock.run(async () => {
      if (this.state.Running || this.record.phase === 'removing') return;
      this.#streams.endEarlyClients();
      await this.#save({ ExitCode: this.state.ExitCode || otherFailure, Error: message });
    });
  }

  /** @param health known from before a restart of the daemon, which must not reset it. */
  async #running(
    pid: number,
    startedAt: string,
    exit: Promise<Exit>,
    health?: ContainerState['Health'],
  ): Promise<void> {
    this.#ended = this.#recordExit(exit).catch((error: unknown) => {
      if (!this.#context.closed.aborted)
        this.#context.logger.error({ err: error, id: this.id }, 'could not record the exit of a container');
    });
    const running = { Status: 'running', Running: true, Dead: false, Pid: pid, ExitCode: 0, Error: '' } as const;
    delete this.record.starting;
    const earlierProbes = this.state.Health?.Log ?? [];
    delete this.state.Health;
    this.#isUndisturbed = true;
    this.#stopsWithHost = false;
    [this.#memoryKillTimes, this.#heardKills] = [[], 0];
    // The health shows together with the start: without one, clients conclude that there is no check.
    const saved = this.#save({ ...running, OOMKilled: false, Paused: false, Restarting: false, StartedAt: startedAt });
    this.#health = HealthMonitor.start(this.record.config.Healthcheck, {
      shell: this.record.config.Shell,
      before: health ?? { Status: 'starting', FailingStreak: 0, Log: earlierProbes },
      startedMs: Date.parse(startedAt),
      probe: this.#probe,
      checksEarly: this.checksEarly,
      paused: () => this.state.Paused,
      changed: async (health, statusChanged) => {
        if (!this.state.Running) return;
        await this.#save({ Health: health });
        if (statusChanged) this.publish(`health_status: ${health.Status}`);
      },
      logger: this.#context.logger,
    });
    await saved;
  }

  /** @returns whether the main process exists. A zombie does not count. */
  #hasProcess(): boolean {
    return this.state.Running && livenessOf(this.state.Pid) !== 'gone';
  }

  async #recordExit(waiting: Promise<Exit>, wasGone = false): Promise<void> {
    const exit = await waiting;
    this.#health?.stop();
    // The cgroup goes with the task.
    const outOfMemory = exit.exitCode === 0 ? undefined : this.recentMemoryKill(exit.exitCode);
    await this.#streams.finish();
    await deleteTask(this.#context, this.id).catch((error: unknown) => {
      this.#context.logger.warn({ err: error, id: this.id }, 'could not delete a task; the next start will retry');
    });
    const ended = { Running: false, Paused: false, Pid: 0, ExitCode: exit.exitCode };
    const ranMs = Number(exit.exitedAt / 1_000_000n) - Date.parse(this.state.StartedAt);
    this.record.lastExit = {
      code: exit.exitCode,
      ranMs,
      at: Date.now(),
      ...(wasGone && { wasGone }),
      ...(this.#stopsWithHost && { withHost: true }),
      ...(outOfMemory && { outOfMemory }),
    };
    await this.#save({
      ...ended,
      ...(outOfMemory && { OOMKilled: true }),
      ...waitingState(this.#beforeExit(exit.exitCode)),
      FinishedAt: formatTime(exit.exitedAt),
    }).catch((error: unknown) => {
      // Restart policies and clients wait for the exit, so a full disk must not hide it. The next change saves it.
      this.#context.logger.error({ err: error, id: this.id }, 'could not save the exit of a container');
    });
    await this.#streams.end();
    publishVolumeEvents(this.#context, this.record, 'unmount');
    this.publish('die', {
      exitCode: String(exit.exitCode),
      execDuration: String(Math.max(Math.floor(ranMs / 1000), 0)),
    });
    this.#waiters.exited(exit.exitCode);
  }

  /**
   * Finds the container's task after a restart of the daemon. Reconnects to its pipes and waits for its exit, or records an
   * exit that happened meanwhile.
   * @param deadline in milliseconds since the epoch. A shim that does not answer is asked again until then.
   */
  async adopt(deadline: number): Promise<void> {
    const { containerd, closed } = this.#context;
    const process = await findTask(this.#context, this.record, deadline);
    if (!process) {
      if (!this.state.Running) this.#streams.resumeLog();
      if (this.state.Running)
        await this.#recordExit(Promise.resolve({ exitCode: 255, exitedAt: BigInt(Date.now()) * 1_000_000n }), true);
      return;
    }
    if (process.status === Status.CREATED) {
      await deleteTask(this.#context, this.id);
      return;
    }
    const exit = waitForExit(containerd, { containerId: this.id, execId: '' }, closed, () => this.#hasProcess());
    if (process.status === Status.STOPPED) {
      if (this.state.Running) await this.#streams.readRest();
      await this.#recordExit(exit);
      return;
    }
    const answers = process.status !== Status.UNKNOWN;
    const pid = answers ? process.pid : this.state.Pid;
    await this.#streams.reopen(answers ? process : undefined);
    const isKnown = this.state.Running && this.state.Pid === pid;
    const startedAt = this.state.Running ? this.state.StartedAt : nowText();
    await this.#running(pid, startedAt, exit, isKnown ? this.state.Health : undefined);
    if (process.status === Status.PAUSED) await this.#save({ Status: 'paused', Paused: true });
  }

  async stop(options: StopOptions = {}): Promise<void> {
    await this.#lock.run(() => this.#stop(options));
  }

  async #stop(options: StopOptions): Promise<void> {
    if (!this.state.Running) throw new SkeinError('NotModified', `Container ${this.id} is already stopped`);
    const signal = options.signal || this.record.config.StopSignal || 'SIGTERM';
    const seconds = options.timeout ?? this.record.config.StopTimeout ?? this.#context.defaults().stopTimeout;
    if (this.state.Paused) await this.#thaw();
    this.#isWaitingForStop = true;
    this.#stopsWithHost = options.withHost ?? false;
    let hasEnded: boolean;
    try {
      await this.#signal(signalNumber(signal));
      hasEnded = await this.#endsWithin(seconds < 0 ? undefined : seconds * 1000);
    } finally {
      this.#isWaitingForStop = false;
    }
    if (!hasEnded) {
      await this.#signal(signalNumber('KILL'));
      await this.#mustEnd();
    }
    this.publish('stop');
  }

  /** @param milliseconds undefined waits forever. */
  async #endsWithin(milliseconds: number | undefined): Promise<boolean> {
    if (milliseconds === undefined) {
      await this.#ended;
      return true;
    }
    const timer = new AbortController();
    const signal = AbortSignal.any([timer.signal, this.#context.closed]);
    const timeout = sleep(Math.min(milliseconds, longestTimeoutMs), false, { signal });
    try {
      return await Promise.race([this.#ended.then(() => true), timeout]);
    } finally {
      timer.abort();
      timeout.catch(() => undefined);
    }
  }

  async #mustEnd(): Promise<void> {
    if (await this.#endsWithin(killTimeoutMs)) return;
    throw new SkeinError(
      'DeadlineExceeded',
      `Container ${this.id} did not exit within ${killTimeoutMs / 1000} s after SIGKILL`,
    );
  }

  async #signal(signal: number): Promise<void> {
    this.#isUndisturbed = false;
    try {
      await this.#context.containerd.tasks.kill({ containerId: this.id, signal });
    } catch (error) {
      // The process has exited and its exit event is on the way, or its shim is just ending ("ttrpc: closed").
      if (!isNotFound(error) && !(await this.#endsWithin(exitTimeoutMs))) throw fromContainerd(error);
    }
    this.publish('kill', { signal: String(signal) });
  }

  async kill(signal: string): Promise<void> {
    const number = signalNumber(signal || 'KILL');
    if (!this.state.Running) throw new SkeinError('Conflict', `container ${this.id} is not running`);
    const isKill = number === signalNumber('KILL');
    await this.#signal(number);
    // A frozen process cannot handle its signal. Docker also unpauses for other signals unless there is a stop signal.
    const { StopSignal } = this.record.config;
    if (this.state.Paused && (isKill || !StopSignal || number === signalNumber(StopSignal))) await this.#thaw();
    if (isKill) await this.#mustEnd();
  }

  restart(options: { timeout?: number } = {}): Promise<void> {
    return this.#lock.run(async () => {
      if (this.state.Running) await this.#stop(options);
      await this.#ended;
      await this.#start();
      this.publish('restart');
    });
  }

  pause(paused: boolean): Promise<void> {
    return this.#lock.run(async () => {
      // dockerd answers this with status 500.
      if (!paused && !this.state.Paused) throw new SkeinError('Unknown', `Container ${this.id} is not paused`);
      if (paused && this.state.Paused) throw new SkeinError('Conflict', `Container ${this.id} is already paused`);
      await this.whileRunning(() => this.#setPaused(paused));
    });
  }

  /** Runs an action while the processes are frozen, if there are any. The container may be stopped meanwhile. */
  async whileFrozen<T>(action: () => Promise<T>): Promise<T> {
    const pid = await this.#lock.run(async () => {
      if (this.state.Paused) return undefined;
      await this.whileRunning(
        () => this.#setPaused(true),
        async () => undefined,
      );
      return this.state.Pid;
    });
    try {
      return await this.withState(action);
    } finally {
      await this.#lock.run(async () => {
        if (this.state.Paused && this.state.Pid === pid) await this.#thaw();
      });
    }
  }

  /** Runs an action that puts another process into the container. @throws SkeinError Conflict if the container is paused. */
  enter<T>(action: () => Promise<T>): Promise<T> {
    return this.#entering.enter(this.state.Paused, () =>
      mayBlockShim(this.record) ? action() : withinEntryTime(this.id, action(), this.#context.logger),
    );
  }

  /** Unpauses the container, unless it ends meanwhile: runc unpauses for SIGKILL by itself. */
  #thaw(): Promise<void> {
    return this.whileRunning(
      () => this.#setPaused(false),
      async () => undefined,
    );
  }

  async #setPaused(paused: boolean): Promise<void> {
    try {
      const [{ tasks }, task] = [this.#context.containerd, { containerId: this.id }];
      await (paused ? this.#entering.freeze(() => tasks.pause(task)) : tasks.resume(task));
    } catch (error) {
      if (this.state.Running) throw fromContainerd(error);
    }
    if (!this.state.Running) return;
    await this.#save({ Status: paused ? 'paused' : 'running', Paused: paused });
    this.publish(paused ? 'pause' : 'unpause');
  }

  /** The namespace applies from the next start. The files in /etc change at once, also in a running container. */
  setNetwork(network: { networkNamespace: string; hosts: string; resolvConf: string }): Promise<void> {
    return this.#lock.run(async () => {
      const { hosts, resolvConf, networkNamespace } = network;
      const directory = this.#context.store.directoryOf(this.id);
      await writeEtcFiles(directory, { hostname: this.record.config.Hostname, hosts, resolvConf });
      if (!this.state.Running) this.record.networkNamespace = networkNamespace;
      await this.#save();
    });
  }

  setRestarting(restarting: boolean, count: number): Promise<void> {
    return this.#lock.run(async () => {
      this.record.restartCount = count;
      if (this.state.Running || this.state.Status === 'created') return this.#save();
      if (this.record.phase === 'removing') return;
      const isCalledOff = this.state.Restarting && !restarting;
      try {
        await this.#save(waitingState(restarting));
      } finally {
        if (isCalledOff) this.#waiters.exited(this.state.ExitCode);
      }
    });
  }

  /** @throws SkeinError of the runtime if a limit cannot be set. Then nothing changes. */
  update(change: Partial<HostConfig>): Promise<void> {
    return this.#lock.run(async () => {
      const next = { ...this.record.hostConfig, ...change };
      validateLimits(next);
      await checkKernelLimits(next, this.#context.cgroupVersion);
      const apply = () => applyLimits(this.#context, this.record, next);
      await this.whileRunning(apply, async () => undefined);
      if (next.Memory !== this.record.hostConfig.Memory) {
        // What happened under another limit says nothing about this one.
        this.#memoryKillTimes = [];
        if (this.state.Running && this.record.lastExit?.outOfMemory) delete this.record.lastExit;
      }
      this.record.hostConfig = next;
      await this.#save();
      this.publish('update');
    });
  }

  /** Runs an action that needs a stopped container to stay stopped. It does not block a running one. */
  async withState<T>(action: (state: ContainerState) => Promise<T>): Promise<T> {
    if (this.state.Running) return await action(this.state);
    return await this.#lock.run(() => action(this.state));
  }

  rename(name: string): Promise<void> {
    return this.#lock.run(async () => {
      if (this.#removed) throw new SkeinError('NotFound', `No such container: ${this.id}`);
      const oldName = `/${this.record.name}`;
      this.record.name = name;
      await this.#save();
      this.publish('rename', { oldName });
    });
  }

  /**
   * Kills the container if it is running and `force` is set, then releases its resources.
   * @param volumes false keeps its anonymous volumes.
   */
  async remove(
    { force, volumes = true }: { force: boolean; volumes?: boolean },
    release: () => Promise<void>,
  ): Promise<void> {
    // Otherwise the removal would wait for the grace period of a stop in progress.
    if (force && this.#isWaitingForStop) await this.#signal(signalNumber('KILL'));
    await this.#lock.run(async () => {
      if (this.#removed) throw new SkeinError('NotFound', `No such container: ${this.id}`);
      if (this.state.Running) {
        if (!force) throw this.#cannotRemove();
        await this.#signal(signalNumber('KILL'));
        if (this.state.Paused) await this.#thaw();
        await this.#mustEnd();
      } else if (this.state.Restarting && !force) throw this.#cannotRemove();
      await this.#ended;
      await this.#discard(volumes, release).catch((error: unknown) => {
        this.#waiters.removalFailed(this.state.ExitCode, `cannot remove the container: ${errorText(error)}`);
        throw error;
      });
      this.#removed = true;
      this.#streams.endEarlyClients();
      this.publish('destroy');
      this.#waiters.removed(this.state.ExitCode);
    });
  }

  async #discard(volumes: boolean, release: () => Promise<void>): Promise<void> {
    await this.#streams.sendLastLines();
    await this.#streams.closeLog();
    this.record.phase = 'removing';
    // Saved before the removal starts: the next daemon may have to finish it.
    if (!volumes) this.record.anonymousVolumes = [];
    await this.#save({ Status: 'removing' }).catch((error: unknown) => {
      // The removal makes room. Only if the daemon dies now, the next one finds a container without its files.
      if (!isDiskFull(errorText(error))) throw error;
    });
    await release();
  }

  #cannotRemove(): SkeinError {
    const why = this.state.Paused
      ? 'container is paused and must be unpaused first'
      : `container is ${this.state.Status}: stop the container before removing or force remove`;
    return new SkeinError('Conflict', `cannot remove container "${this.record.name}": ${why}`);
  }

  async wait(condition: WaitCondition, signal: AbortSignal = never): Promise<{ exitCode: number; error: string }> {
    if (this.#removed || (condition === 'not-running' && !this.state.Running && !this.state.Restarting))
      return { exitCode: this.state.ExitCode, error: this.state.Error };
    return await this.#waiters.wait(condition, AbortSignal.any([signal, this.#context.closed]));
  }

  logUsage(): Promise<LogUsage> {
    return this.#streams.logUsage();
  }

  logs(options: LogOptions): AsyncIterable<LogEntry> {
    return this.#streams.logs(options);
  }

  /** If the container is stopped, these are the streams of its next run, as `docker start --attach` expects. */
  attach(options: { stdin: boolean }): ProcessStreams {
    return this.#streams.attach(options);
  }

  async resize(size: TerminalSize): Promise<void> {
    const { columns: width, rows: height } = size;
    await this.whileRunning(() =>
      this.#context.containerd.tasks.resizePty({ containerId: this.id, execId: '', width, height }),
    );
    this.publish('resize', { height: String(height), width: String(width) });
  }

  async recordOutOfMemory(): Promise<void> {
    // The exit may have been recorded before. The next start clears the flag.
    if (this.state.Status === 'created' || this.record.phase === 'removing') return;
    const now = Date.now();
    this.#memoryKillTimes = [...this.#memoryKillTimes.filter((time) => now - time > memoryKillMs).slice(-1), now];
    // Version 1 of cgroups sends the event before the kill.
    this.#heardKills = Math.max(this.#heardKills + 1, this.counters.memoryKills());
    await this.#save({ OOMKilled: true });
    this.publish('oom');
  }

  /** Closes pipes and timers. The container keeps running. */
  async release(): Promise<void> {
    this.#health?.stop();
    await this.#streams.release();
    await this.#ended;
    await this.#streams.closeLog();
  }
}

/** @returns the state of a container that has run. */
function waitingState(restarting: boolean): Pick<ContainerState, 'Restarting' | 'Status'> {
  return { Restarting: restarting, Status: restarting ? 'restarting' : 'exited' };
}
