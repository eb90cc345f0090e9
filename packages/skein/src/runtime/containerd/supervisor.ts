/**
 * Runs our own containerd. It gets a session of its own, so that it and the containers' shims outlive the daemon. A
 * restarted daemon finds it by its socket. If it dies, it is started again.
 */

import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { type FileHandle, mkdir, open, readFile, rename, rm } from 'node:fs/promises';
import { connect } from 'node:net';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { processFile, processLink, signalProcess } from '../../base/host/processes.ts';
import {
  Backoff,
  errorText,
  invalid,
  type Logger,
  makePrivateDirectory,
  paces,
  SkeinError,
  untilTick,
  waitUntil,
} from '../../base/index.ts';
import { writeDurably, writeDurablySync } from '../../base/state/index.ts';

/** Paths of a supervised containerd: its data on disk, its runtime state, its socket. */
export interface ManagedContainerd {
  readonly root: string;
  readonly state: string;
  readonly socket: string;
}

/** Time for containerd to listen after its start, also on a small server that is busy, in milliseconds. */
const startTimeoutMs = 120_000;
/** Time for containerd to exit, in milliseconds. */
const stopTimeoutMs = 10_000;
const pollMs = 50;
/** Of containerd's own log, which contains only warnings and errors. */
const maximumLogBytes = 10 * 1024 * 1024;
const maximumLineLength = 300;
/** Length of sockaddr_un's sun_path (unix(7)) without the final zero byte and the suffix of the ttrpc socket. */
const maximumSocketBytes = 107 - '.ttrpc'.length;
/** Interval of the liveness check, in milliseconds. */
const watchIntervalMs = 1_000;
/** While the same process runs the same program, its socket is tried only this often: each connection wakes containerd. */
const socketIntervalMs = 15_000;

/** Plugins that we do not need, or that the kernel or the machine may not support. */
const disabledPlugins = [
  'io.containerd.grpc.v1.cri',
  'io.containerd.internal.v1.opt',
  'io.containerd.internal.v1.tracing',
  'io.containerd.snapshotter.v1.aufs',
  'io.containerd.snapshotter.v1.btrfs',
  'io.containerd.snapshotter.v1.devmapper',
  'io.containerd.snapshotter.v1.zfs',
  'io.containerd.tracing.processor.v1.otlp',
];

function configuration(paths: ManagedContainerd): string {
  const quote = (text: string): string => JSON.stringify(text);
  return [
    'version = 2',
    `root = ${quote(paths.root)}`,
    `state = ${quote(paths.state)}`,
    `disabled_plugins = [${disabledPlugins.map(quote).join(', ')}]`,
    '[grpc]',
    `address = ${quote(paths.socket)}`,
    '[ttrpc]',
    `address = ${quote(`${paths.socket}.ttrpc`)}`,
    '[debug]',
    'level = "warn"',
    '',
  ].join('\n');
}

const pidPath = (paths: ManagedContainerd): string => join(paths.state, 'containerd.pid');

/** @returns false if nothing listens on a Unix socket. A full queue, or a lack of descriptors here, is no proof of that. */
export function isListening(socket: string): Promise<boolean> {
  return new Promise((resolve) => {
    const connection = connect(socket);
    connection.once('connect', () => {
      connection.destroy();
      resolve(true);
    });
    connection.once('error', ({ code = '' }: NodeJS.ErrnoException) =>
      resolve(['EAGAIN', 'EMFILE', 'ENFILE'].includes(code)),
    );
  });
}

async function start(paths: ManagedContainerd, signal: AbortSignal): Promise<void> {
  // They contain the root file systems of all containers.
  for (const path of [paths.root, paths.state]) makePrivateDirectory(path);
  await mkdir(dirname(paths.socket), { recursive: true });
  const configPath = join(paths.state, 'containerd.toml');
  await writeDurably(configPath, configuration(paths), 0o600);
  const log = join(paths.root, 'containerd.log');
  const logFile = await openLog(log);
  try {
    const { size: begin } = await logFile.stat();
    // Nothing waits from here until the process ID is stored, or `stopManagedContainerd` could miss this process.
    signal.throwIfAborted();
    const child = spawn('containerd', ['--config', configPath], {
      detached: true,
      stdio: ['ignore', logFile.fd, logFile.fd],
    });
    const failed = new Promise<never>((_, reject) => {
      child.once('error', (cause) => {
        const remedy = 'install the package containerd, or pass --containerd with the socket of a running one';
        reject(new SkeinError('Unavailable', `could not start containerd (${cause.message}): ${remedy}`, { cause }));
      });
      child.once('exit', (code, killedBy) => {
        const fail = (words: string) =>
          reject(new SkeinError('Unavailable', `containerd exited with ${killedBy ?? code}: see ${log}${words}`));
        void lastLine(log, begin).then(
          (line) => fail(line && `, which ends with: ${line}`),
          () => fail(''),
        );
      });
    });
    failed.catch(() => undefined);
    child.unref();
    if (child.pid !== undefined) writeDurablySync(pidPath(paths), `${child.pid}\n`, 0o644);
    await Promise.race([failed, untilListening(paths.socket, signal)]);
  } finally {
    await logFile.close();
  }
}

/** @param begin the size of the log before this run. */
async function lastLine(log: string, begin: number): Promise<string> {
  const lines = (await readFile(log)).subarray(begin).toString().trimEnd();
  return lines.slice(lines.lastIndexOf('\n') + 1).slice(0, maximumLineLength);
}

/** Opens the log for another run. A large log of earlier runs becomes `.1`. */
async function openLog(path: string): Promise<FileHandle> {
  const file = await open(path, 'a', 0o600);
  if ((await file.stat()).size < maximumLogBytes) return file;
  await file.close();
  await rename(path, `${path}.1`);
  return await open(path, 'a', 0o600);
}

async function untilListening(socket: string, signal: AbortSignal): Promise<void> {
  if (!(await waitUntil(() => isListening(socket), startTimeoutMs, pollMs, signal)))
    throw new SkeinError('Unavailable', `containerd does not listen on ${socket} after ${startTimeoutMs / 1000} s`);
}

/** Keeps a containerd running at `paths.socket` until disposal, which leaves it running. */
export class ContainerdSupervisor implements Disposable {
  readonly #paths: ManagedContainerd;
  readonly #logger: Logger;
  readonly #restarting: () => void;
  readonly #ended = new AbortController();
  #pid: number | undefined;
  #failure = '';

  private constructor(paths: ManagedContainerd, logger: Logger, restarting: () => void) {
    this.#paths = paths;
    this.#logger = logger;
    this.#restarting = restarting;
  }

  /**
   * Finds or starts containerd. @param restarting is called before containerd starts again, perhaps in another version.
   * @throws SkeinError Unavailable if it does not start.
   */
  static async start(
    paths: ManagedContainerd,
    logger: Logger,
    restarting: () => void = () => undefined,
  ): Promise<ContainerdSupervisor> {
    if (Buffer.byteLength(paths.socket) > maximumSocketBytes) {
      const limit = `use a path of at most ${maximumSocketBytes} bytes`;
      throw invalid(`containerd's socket ${paths.socket} is too long: ${limit}`);
    }
    const supervisor = new ContainerdSupervisor(paths, logger, restarting);
    await supervisor.#stopReplaced();
    if (!(await isListening(paths.socket))) await start(paths, supervisor.#ended.signal);
    supervisor.#watch().catch((error: unknown) => {
      if (!supervisor.#ended.signal.aborted) logger.error({ err: error }, 'stopped monitoring containerd');
    });
    return supervisor;
  }

  /** As it was last seen listening. */
  get pid(): number | undefined {
    return this.#pid;
  }

  /** Why the last start has failed; '' while containerd listens. */
  get failure(): string {
    return this.#failure;
  }

  async #watch(): Promise<void> {
    const { signal } = this.#ended;
    const backoff = new Backoff(paces.persistent);
    let isUnchanged = (): boolean => false;
    while (!signal.aborted) {
      await sleep(untilTick(watchIntervalMs), undefined, { signal, ref: false });
      if (isUnchanged()) continue;
      await this.#stopReplaced();
      if (await isListening(this.#paths.socket)) {
        backoff.reset();
        [this.#pid, this.#failure] = [await readPid(this.#paths), ''];
        isUnchanged = cheapCheck(this.#pid);
        continue;
      }
      if (signal.aborted) return;
      this.#logger.warn('containerd has exited; restarting it');
      this.#restarting();
      try {
        await start(this.#paths, signal);
      } catch (error) {
        if (signal.aborted) return;
        this.#failure = errorText(error);
        this.#logger.error(`could not restart containerd: ${this.#failure}`);
        await sleep(backoff.next(), undefined, { signal, ref: false });
      }
    }
  }

  /**
   * Stops containerd after an upgrade of its package. It would start the new version's shims, and containerd 1.7 cannot talk
   * to those of 2.0 (containerd issue 10984). A new containerd can talk to old shims.
   */
  async #stopReplaced(): Promise<void> {
    const pid = await readPid(this.#paths);
    if (pid === undefined || !isReplaced(pid)) return;
    this.#logger.info({ pid }, 'containerd was upgraded; stopping the old version');
    await stopManagedContainerd(this.#paths);
  }

  [Symbol.dispose](): void {
    this.#ended.abort();
  }
}

/** Stops a supervised containerd if it is running. Shims of running containers stay. Safe to repeat. */
export async function stopManagedContainerd(paths: ManagedContainerd): Promise<void> {
  const pid = await readPid(paths);
  if (pid !== undefined) {
    const deadline = performance.now() + stopTimeoutMs;
    signalProcess(pid, 'SIGTERM');
    while (isContainerd(pid, paths)) {
      if (performance.now() > deadline) signalProcess(pid, 'SIGKILL');
      await sleep(pollMs);
    }
  }
  await rm(pidPath(paths), { force: true });
}

async function readPid(paths: ManagedContainerd): Promise<number | undefined> {
  try {
    const pid = Number.parseInt(await readFile(pidPath(paths), 'utf8'), 10);
    return isContainerd(pid, paths) ? pid : undefined;
  } catch {
    return undefined;
  }
}

/** The process ID may have been reused, so the command line must name our configuration. */
const isContainerd = (pid: number, paths: ManagedContainerd): boolean =>
  processFile(pid, 'cmdline').includes(join(paths.state, 'containerd.toml'));

/** @returns the path of a program whose file has been removed. The kernel marks it so (proc(5)). */
const removedPath = (program: string): string | undefined => /^(.*) \(deleted\)$/.exec(program)?.[1];

/** @returns whether another file has taken the place of a process's program. */
function isReplaced(pid: number): boolean {
  const path = removedPath(processLink(pid, 'exe'));
  return path !== undefined && existsSync(path);
}

/** @returns a function that tells whether the process still runs its program, until the socket is due again. */
function cheapCheck(pid: number | undefined): () => boolean {
  const program = pid === undefined ? '' : processLink(pid, 'exe');
  if (pid === undefined || program === '' || removedPath(program) !== undefined) return () => false;
  const until = performance.now() + socketIntervalMs;
  return () => performance.now() < until && processLink(pid, 'exe') === program;
}
