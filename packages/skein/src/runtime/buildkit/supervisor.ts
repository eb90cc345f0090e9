/** Finds or starts a BuildKit when a build needs one, and stops Skein's own when it is idle. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import type { ClientHttp2Session } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { isDeepStrictEqual, promisify } from 'node:util';
import { findProgram } from '../../base/host/find-program.ts';
import {
  type Clock,
  delay,
  errorText,
  type Logger,
  SerialQueue,
  SkeinError,
  systemClock,
  type Timer,
} from '../../base/index.ts';
import type { ResolvConf } from '../../net/discovery/index.ts';
import { diskUsage } from '../build/index.ts';
import { mountsBelow, type RegistrySettings, unmount } from '../container/index.ts';
import type { PullProgress } from '../container/types.ts';
import { dial } from './grpc.ts';
import {
  type Containers,
  configurationOf,
  type Program,
  removeContainer,
  runContainer,
  runProgram,
} from './launchers.ts';
import { type ConnectStep, removePlugins, StepNetworks } from './step-networks.ts';

export interface SupervisorOptions extends Containers {
  /** For the cache of Skein's own BuildKit. */
  readonly directory: string;
  /** For its socket. */
  readonly runDirectory: string;
  /** `unix://PATH` or `tcp://HOST:PORT` of a BuildKit that someone else runs. */
  readonly address: string | undefined;
  readonly image: string;
  readonly registries: () => RegistrySettings;
  /** For the steps of Skein's own BuildKit. */
  readonly resolver: () => Promise<ResolvConf>;
  readonly connectStep: ConnectStep;
  readonly logger: Logger;
  readonly clock?: Clock;
}

/** BuildKit runs until it is disposed. */
export interface Connection extends Disposable {
  readonly session: ClientHttp2Session;
}

export const idleMs = 10 * 60_000;
const startTimeoutMs = 120_000;
const connectTimeoutMs = 10_000;
const pollMs = 50;

async function open(address: string): Promise<Socket> {
  const { protocol, hostname, port } = new URL(address);
  const socket =
    protocol === 'unix:'
      ? connect(address.slice('unix://'.length))
      : connect({ host: hostname.replace(/^\[|\]$/g, ''), port: Number(port), noDelay: true, keepAlive: true });
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(connectTimeoutMs) });
    return socket;
  } catch (error) {
    socket.destroy();
    throw error;
  }
}

/** buildkitd opens its socket before it knows whether it can work. */
async function isServing(address: string): Promise<boolean> {
  const session = await open(address).then(dial, () => undefined);
  if (session === undefined) return false;
  const signal = AbortSignal.timeout(connectTimeoutMs);
  const greeted = once(session, 'remoteSettings', { signal }).then(() => true);
  const closed = once(session, 'close').then(() => false);
  return await Promise.race([greeted, closed])
    .catch(() => false)
    .finally(() => session.destroy());
}

export class Supervisor implements AsyncDisposable {
  readonly #options: SupervisorOptions;
  /** Starts, stops and removals of the cache. */
  readonly #changes = new SerialQueue('BuildKit');
  readonly #closing = new AbortController();
  /** Each waiting build sees the pull. */
  readonly #watchers = new Set<(line: PullProgress) => void>();
  #starting: Promise<void> | undefined;
  #program: Program | undefined;
  /** From before the start of `#program` until after its end. */
  #steps: StepNetworks | undefined;
  /** The one that `#program` started with. */
  #resolver: ResolvConf | undefined;
  #users = 0;
  #idle: Timer | undefined;

  constructor(options: SupervisorOptions) {
    this.#options = options;
    this.#inBackground(async () => {
      await removeContainer(options);
      await this.#releaseSteps();
    });
  }

  get #clock(): Clock {
    return this.#options.clock ?? systemClock;
  }

  get #ownAddress(): string {
    return `unix://${join(this.#options.runDirectory, 'buildkitd.sock')}`;
  }

  /** @throws SkeinError FailedPrecondition if no BuildKit can be had. */
  async connect(report: (line: PullProgress) => void = () => {}): Promise<Connection> {
    const { address } = this.#options;
    this.#users += 1;
    this.#clock.clearTimeout(this.#idle);
    this.#watchers.add(report);
    try {
      if (address === undefined) {
        this.#starting ??= this.#changes
          .run(async () => {
            try {
              await this.#start();
            } finally {
              await this.#releaseSteps();
            }
          })
          .finally(() => {
            this.#starting = undefined;
          });
        await this.#starting;
      }
      const socket = await open(address ?? this.#ownAddress).catch((error: unknown) => {
        const remedy = address === undefined ? 'Build again' : 'Start it, or correct "buildkit-address" in daemon.json';
        const text = `BuildKit does not answer at ${address ?? this.#ownAddress}: ${errorText(error)}. ${remedy}`;
        throw new SkeinError('FailedPrecondition', text, { cause: error });
      });
      const session = dial(socket);
      session.once('close', () => this.#release());
      return { session, [Symbol.dispose]: () => session.destroy() };
    } catch (error) {
      this.#release();
      throw error;
    } finally {
      this.#watchers.delete(report);
    }
  }

  #release(): void {
    this.#users -= 1;
    if (this.#users > 0 || this.#program === undefined || this.#closing.signal.aborted) return;
    const stopIfIdle = async (): Promise<void> => (this.#users === 0 ? await this.#stop() : undefined);
    this.#idle = this.#clock.setTimeout(() => this.#inBackground(stopIfIdle), idleMs);
  }

  #inBackground(change: () => Promise<void>): void {
    this.#changes.run(change).catch((error: unknown) => {
      this.#options.logger.warn({ error: errorText(error) }, 'could not stop BuildKit');
    });
  }

  async #start(): Promise<void> {
    const resolver = await this.#options.resolver();
    // BuildKit reads its configuration once, and other builds must not lose it.
    if (this.#users === 1 && !isDeepStrictEqual(resolver, this.#resolver)) await this.#stop();
    if (this.#program) return;
    this.#resolver = resolver;
    const { directory: state, runDirectory: run, image, logger } = this.#options;
    const { signal } = this.#closing;
    signal.throwIfAborted();
    const launch = { state, run, registries: this.#options.registries() };
    for (const path of [state, run]) await mkdir(path, { recursive: true, mode: 0o700 });
    await rm(join(run, 'buildkitd.sock'), { force: true });
    await writeFile(join(run, 'buildkitd.toml'), configurationOf(launch, resolver));
    const path = findProgram('buildkitd');
    logger.info(path ? { path } : { image }, 'starting BuildKit');
    const report = (line: PullProgress): void => {
      for (const watcher of this.#watchers) watcher(line);
    };
    await this.#releaseSteps();
    const steps = await StepNetworks.open(run, this.#options.connectStep, logger);
    this.#steps = steps;
    const program = path
      ? runProgram(path, launch)
      : await runContainer(image, launch, this.#options, { report, signal });
    steps.serve(program.processes);
    let lastWords: string | undefined;
    void program.ended.then((log) => {
      lastWords = log;
      if (this.#program !== program) return;
      // The next build starts another.
      this.#program = undefined;
      logger.warn({ log }, 'BuildKit has ended');
      this.#inBackground(() => this.#releaseSteps());
    });
    const deadline = performance.now() + startTimeoutMs;
    while (!(await isServing(this.#ownAddress)) || lastWords !== undefined) {
      if (lastWords === undefined && performance.now() < deadline && !signal.aborted) {
        await delay(systemClock, pollMs);
        continue;
      }
      const reason = lastWords?.trim() ?? 'it does not answer';
      await program.stop();
      throw new SkeinError('FailedPrecondition', `BuildKit (${path ?? image}) did not start: ${reason}`);
    }
    this.#program = program;
  }

  async #stop(): Promise<void> {
    const program = this.#program;
    this.#program = undefined;
    await program?.stop();
    await this.#releaseSteps();
  }

  /** Removes what is left of the networks of steps, unless BuildKit runs. */
  async #releaseSteps(): Promise<void> {
    if (this.#program) return;
    const { directory, runDirectory } = this.#options;
    await this.#steps?.[Symbol.asyncDispose]();
    this.#steps = undefined;
    await removePlugins(runDirectory);
    // A killed BuildKit leaves its namespaces mounted.
    if (existsSync(directory))
      for (const path of await mountsBelow(directory)) if (path.includes('/net/cni/')) await unmount(path);
  }

  /** @returns the bytes of the cache on this host. */
  async size(): Promise<number> {
    const { directory } = this.#options;
    // A failed start leaves an empty directory, for which a prune must not start BuildKit.
    return existsSync(directory) && (await readdir(directory)).length > 0 ? await diskUsage(directory) : 0;
  }

  /** Removes the whole cache, without starting BuildKit for that. @returns false if it runs. */
  async removeCache(): Promise<boolean> {
    if (this.#starting !== undefined) return false;
    return await this.#changes.run(async () => {
      if (this.#program === undefined) await removeTree(this.#options.directory);
      return this.#program === undefined;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort();
    this.#clock.clearTimeout(this.#idle);
    await this.#changes.run(() => this.#stop());
  }
}

/** A killed BuildKit may have left mounts there. */
const removeTree = (path: string): Promise<unknown> =>
  promisify(execFile)('rm', ['-rf', '--one-file-system', path], { timeout: 600_000 });
