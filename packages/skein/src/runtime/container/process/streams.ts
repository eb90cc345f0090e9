/**
 * Input and output of a container's main process: the pipes of the current run, attached clients, and the log of all runs.
 */
import { rm } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { SkeinError } from '../../../base/index.ts';
import { unlessNotFound } from '../../containerd/client.ts';
import { LogFile } from '../../logs/log-file.ts';
import { gapsFileName } from '../../logs/log-gaps.ts';
import type { Context } from '../context.ts';
import { LogShipper, remoteDrivers } from '../remote-logs/index.ts';
import type { ContainerRecord } from '../state.ts';
import type { LogEntry, LogOptions, LogUsage, ProcessStreams } from '../types.ts';
import { endOutput, type FifoPaths, initPipes, makeFifos, openFifos, presentFifos } from './fifos.ts';
import { logAttributes, logFileName, logSettings, logTag } from './log-config.ts';
import { type AttachedClient, ProcessOutput } from './output.ts';

/**
 * After a process has exited, its output is read until the pipes close, or until nothing arrives for this long. In
 * milliseconds.
 */
const silenceMs = 2_000;
/** Another process may keep the pipes open and continue printing. Its output is ignored after this time, in milliseconds. */
const outputTimeoutMs = 60_000;
const maximumEarlyClients = 100;
/** Time for sending the rest of a log when its container is removed, in milliseconds. */
const lastLinesMs = 3_000;

export class ContainerStreams {
  readonly #record: ContainerRecord;
  readonly #context: Context;
  readonly #log: LogFile;
  readonly #shipper: LogShipper | undefined;
  readonly #removed = new AbortController();
  #run: { readonly output: ProcessOutput; takesInput: boolean; isOver?: boolean } | undefined;
  /** Clients that attached before the process started. BOUNDED by `maximumEarlyClients`. */
  #early: AttachedClient[] = [];

  constructor(record: ContainerRecord, context: Context) {
    this.#record = record;
    this.#context = context;
    const gaps = join(context.runDirectory, record.id, gapsFileName);
    this.#log = new LogFile(this.logPath, logSettings(record.hostConfig.LogConfig), context.logs, gaps);
    this.#shipper = this.#openShipper();
  }

  #openShipper(): LogShipper | undefined {
    const { LogConfig } = this.#record.hostConfig;
    const driver = remoteDrivers[LogConfig.Type];
    if (driver === undefined) return undefined;
    const { id, name, imageId, config, created } = this.#record;
    return new LogShipper({
      driver,
      options: LogConfig.Config,
      origin: {
        containerId: id,
        containerName: name,
        imageId,
        imageName: config.Image,
        command: [...(config.Entrypoint ?? []), ...(config.Cmd ?? [])].join(' '),
        created,
        hostname: hostname(),
        tag: logTag(this.#record),
      },
      read: (options, lost) => this.#log.read(options, lost),
      positionFile: join(this.#context.store.directoryOf(id), 'sent'),
      openDatagrams: this.#context.openDatagrams,
      problems: this.#context.logProblems,
      signal: AbortSignal.any([this.#removed.signal, this.#context.closed]),
    });
  }

  get logPath(): string {
    return join(this.#context.store.directoryOf(this.#record.id), logFileName(this.#record));
  }

  /**
   * Creates and opens the pipes of a new run. Waiting clients get its output now, and are connected to its input in
   * `started`.
   */
  async open(): Promise<FifoPaths> {
    const { Tty, OpenStdin } = this.#record.config;
    const fifos = await makeFifos(this.#fifoDirectory, { stdin: OpenStdin, stdout: true, stderr: !Tty });
    this.#run = { output: await this.#connect(fifos), takesInput: false };
    for (const client of this.#early) this.#run.output.connect(client);
    return fifos;
  }

  /** Opens the pipes of a run that an earlier daemon started. @param fifos by default the existing ones. */
  async reopen(fifos: FifoPaths = presentFifos(this.#fifoDirectory)): Promise<void> {
    this.#run = { output: await this.#connect(fifos), takesInput: true };
  }

  /** Opens the pipes of a run that ended while no daemon ran. They have content only if another process kept them open. */
  async readRest(): Promise<void> {
    const fifos = { ...presentFifos(this.#fifoDirectory), stdin: '' };
    await this.reopen(fifos);
    await endOutput(fifos);
  }

  /**
   * Connects the input of waiting clients when the process is running. Input that ended before the shim had opened the pipe
   * would be lost, together with the end itself.
   */
  started(): void {
    if (this.#run) this.#run.takesInput = true;
    for (const client of this.#early.splice(0)) this.#connectInput(client);
  }

  /**
   * Cleans up after a failed start. Without pipes, a shim that is still creating the process fails instead of waiting for a
   * reader.
   */
  async abandon(): Promise<void> {
    try {
      await rm(this.#fifoDirectory, { recursive: true, force: true });
    } finally {
      this.#run?.output.close();
      this.#run?.output.disconnect();
      this.#run = undefined;
      this.endEarlyClients();
      await this.#log.finish();
    }
  }

  /** Called after the process has exited. Resolves when its output has been logged. */
  async finish(): Promise<void> {
    if (!this.#run) return;
    const { output } = this.#run;
    output.exited();
    await outputEnds(output);
    output.close();
    await output.ended;
    this.#run.isOver = true;
  }

  /** Called after the exit has been recorded. Ends the streams of all clients, which may then ask for the exit code. */
  async end(): Promise<void> {
    this.#run?.output.disconnect();
    this.#run = undefined;
    await this.#log.finish();
  }

  /** If the container is stopped, these are the streams of its next run, as `docker start --attach` expects. */
  attach(options: { stdin: boolean }): ProcessStreams {
    const { OpenStdin, Tty } = this.#record.config;
    // A client that has seen the exit wants the next run.
    const run = this.#run?.isOver && !this.#record.state.Running ? undefined : this.#run;
    const client: AttachedClient = {
      stdin: options.stdin && OpenStdin ? new PassThrough() : undefined,
      stdout: new PassThrough(),
      stderr: Tty ? undefined : new PassThrough(),
      isOwner: !run?.takesInput,
    };
    if (!run?.takesInput) this.#awaitStart(client);
    run?.output.connect(client);
    if (run?.takesInput) this.#connectInput(client);
    return client;
  }

  #awaitStart(client: AttachedClient): void {
    // Drop clients that have disconnected.
    this.#early = this.#early.filter(({ stdout, stderr }) => !stdout.destroyed && !stderr?.destroyed);
    if (this.#early.length >= maximumEarlyClients) {
      const why = `Container ${this.#record.id} already has ${maximumEarlyClients} clients waiting for its start`;
      throw new SkeinError('ResourceExhausted', why);
    }
    this.#early.push(client);
  }

  /** Disconnects clients that wait for a start, because there will be none. */
  endEarlyClients(): void {
    for (const client of this.#early.splice(0)) {
      client.stdout.end();
      client.stderr?.end();
    }
  }

  logs(options: LogOptions): AsyncIterable<LogEntry> {
    if (!this.#keepsLog) {
      throw new SkeinError('Unimplemented', 'configured logging driver does not support reading');
    }
    const signals = [this.#context.closed, ...(options.signal ? [options.signal] : [])];
    return this.#log.read({ ...options, signal: AbortSignal.any(signals) });
  }

  async logUsage(): Promise<LogUsage> {
    const { maximumBytes } = logSettings(this.#record.hostConfig.LogConfig);
    return { path: this.logPath, bytes: await this.#log.size(), isRotated: Number.isFinite(maximumBytes) };
  }

  /** Sends what an earlier daemon did not send of the log of a stopped container. */
  resumeLog(): void {
    this.#shipper?.ship();
  }

  /** Before a removal: lets a remote log get the last lines. */
  async sendLastLines(): Promise<void> {
    if (this.#shipper === undefined) return;
    const patience = new AbortController();
    const late = sleep(lastLinesMs, undefined, { signal: patience.signal, ref: false }).then(
      () => {
        const { id, name } = this.#record;
        this.#context.logger.warn({ id, container: name }, 'removed a container before its log was sent completely');
      },
      () => undefined,
    );
    await Promise.race([this.#shipper.settled(), late]);
    patience.abort();
  }

  async closeLog(): Promise<void> {
    this.#removed.abort();
    await this.#log[Symbol.asyncDispose]();
  }

  /** Closes the pipes. The process keeps running. */
  async release(): Promise<void> {
    this.#run?.output.close();
    await this.#run?.output.ended;
    this.#run?.output.disconnect();
    this.endEarlyClients();
  }

  get #fifoDirectory(): string {
    return join(this.#context.runDirectory, this.#record.id, initPipes);
  }

  get #keepsLog(): boolean {
    return this.#record.hostConfig.LogConfig.Type !== 'none';
  }

  async #connect(fifos: FifoPaths): Promise<ProcessOutput> {
    this.#log.begin();
    this.#shipper?.ship();
    const { containerd, logger, logProblems } = this.#context;
    const { id, name, state } = this.#record;
    const attributes = await logAttributes(this.#record);
    return new ProcessOutput(await openFifos(fifos), this.#keepsLog ? this.#log : undefined, {
      logger,
      attributes,
      turns: this.#context.logs.turns,
      maximumBufferBytes: logSettings(this.#record.hostConfig.LogConfig).maximumBufferBytes,
      dropped: () =>
        logProblems.warn(`${id} dropped`, { container: name }, 'dropped output of a container: its log buffer is full'),
      closeInput: async () => {
        if (state.Running) await unlessNotFound(containerd.tasks.closeIO({ containerId: id, stdin: true }));
      },
    });
  }

  /**
   * A process keeps running when the client of its terminal disconnects, as in dockerd (moby container/stream/attach.go).
   */
  #connectInput(client: AttachedClient): void {
    const { StdinOnce = true, Tty } = this.#record.config;
    this.#run?.output.connectInput(client, { endsInput: StdinOnce && !Tty });
  }
}

async function outputEnds(output: ProcessOutput): Promise<void> {
  const deadline = performance.now() + outputTimeoutMs;
  for (let bytes = -1; bytes < output.bytes && performance.now() < deadline;) {
    bytes = output.bytes;
    const timer = new AbortController();
    const silence = sleep(silenceMs, undefined, { signal: timer.signal, ref: false }).catch(() => undefined);
    await Promise.race([output.ended.then(() => timer.abort()), silence]);
  }
}
