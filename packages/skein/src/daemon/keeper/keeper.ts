/** The daemon's side: it takes the API's socket from the former keeper, and keeps one of its own ready. */

import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, lstatSync, rmSync } from 'node:fs';
import type { Socket } from 'node:net';
import { resolve } from 'node:path';
import { copyDescriptor, unixListener } from '@skein/netlink';
import { ownCommand } from '../../base/host/own-processes.ts';
import { backoffMs, errorText, everyTick, type Logger, makePrivateDirectory, paces } from '../../base/index.ts';
import { writeCache } from '../../base/state/index.ts';
import { openProcessLog } from '../../base/state/process-log.ts';
import {
  backlog,
  descriptors,
  type KeeperRecord,
  keeperFiles,
  leadsTo,
  noRestart,
  removeSocket,
  type SocketFile,
} from './files.ts';
import { ask, FormerKeeper } from './former.ts';
import { SideSockets } from './side-sockets.ts';

/** The daemon writes a dot this often, in milliseconds. */
const pulseMs = 5_000;
/**
 * A shell needs a thirtieth of Node's memory. It becomes the keeper when the daemon says so, or has died. While no dot arrives,
 * `keeper-watch` runs. The command ends with `keeper` and two directories.
 */
const standby = `
listen() { pulse=; IFS= read -r -N 1 "$@" pulse <&${descriptors.parent}; }
pulse=.
while [[ $pulse == . ]]; do
  listen -t ${(3 * pulseMs) / 1000}
  (($? > 128)) && [[ -z $pulse ]] || continue
  "\${@:1:$#-3}" keeper-watch "\${@: -2}" $PPID ${Object.values(descriptors).join('>&- ')}>&- &
  listen && kill $! && wait $!
done
exec "$@"`;
/** A stopping daemon waits this long until its keeper is ready, in milliseconds. */
const wakeTimeoutMs = 5_000;

export interface KeeperOptions {
  readonly dataRoot: string;
  readonly execRoot: string;
  readonly socketPath: string;
  /** Further names that the socket may get. The last keeper removes them. */
  readonly links: readonly string[];
  readonly logger: Logger;
}

/** The daemon calls `contact`, `takeOver`, `openSocket`, `start` and `wake`, in this order. */
export class Keeper implements Disposable {
  readonly sides = new SideSockets();
  readonly #options: KeeperOptions;
  readonly #former: FormerKeeper | undefined;
  #socket: { readonly fd: number; readonly file: SocketFile } | undefined;
  /** Whether the socket's file has no keeper yet that would remove it. */
  #isSocketNew = false;
  #link: Socket | undefined;
  #child: ChildProcess | undefined;
  #restart: NodeJS.Timeout | undefined;
  #failures = 0;
  #isLeaving = false;
  readonly #pulse = everyTick(pulseMs, () => this.#isLeaving || this.#link?.write('.'));

  private constructor(options: KeeperOptions, former: FormerKeeper | undefined) {
    this.#options = options;
    this.#former = former;
  }

  /** Call it before the data root is locked: a keeper makes way for any daemon that has not contacted it. */
  static async contact(options: KeeperOptions): Promise<Keeper> {
    makePrivateDirectory(keeperFiles(options.execRoot).directory);
    return new Keeper(options, await FormerKeeper.contact(options));
  }

  /** Takes the socket and the containers' output from the former keeper. One of an earlier release answers lookups until `start`. */
  async takeOver(): Promise<void> {
    const former = this.#former;
    if (former === undefined) return;
    const { logger } = this.#options;
    try {
      this.#socket = { fd: former.copySocket(), file: former.socket };
    } catch (error) {
      logger.warn({ error: errorText(error) }, "cannot take the API's socket from the keeper");
    }
    this.sides.takeOver(former, logger);
    if (await former.releaseOutput()) return;
    logger.warn('the keeper does not answer: ending it');
    await former.end('SIGKILL');
  }

  /** Ends the former keeper and removes its socket. */
  async dismiss(): Promise<void> {
    if (this.#former === undefined) return;
    await this.#former.end();
    removeSocket(this.#former.socket);
    for (const file of Object.values(this.#former.sides))
      if (!this.sides.paths.includes(file.paths[0] ?? '')) removeSocket(file);
  }

  /**
   * @param claim makes way for a new socket at the path.
   * @returns a descriptor of the API's socket, owned by the caller.
   */
  async openSocket(claim: (path: string) => Promise<void>): Promise<number> {
    const { socketPath, links } = this.#options;
    if (this.#socket === undefined || !leadsTo(socketPath, this.#socket.file)) {
      await this.dismiss();
      this.#closeSocket();
      await claim(socketPath);
      const fd = unixListener(socketPath, backlog);
      const { ino, dev } = lstatSync(socketPath);
      this.#socket = { fd, file: { paths: [socketPath, ...links], ino, dev } };
      this.#isSocketNew = true;
    }
    return copyDescriptor(this.#socket.fd);
  }

  /** Replaces the former keeper, which may be of another build. Call it when the name server has all containers. */
  async start(): Promise<void> {
    this.#keepRunning();
    await this.#former?.end();
    this.#former?.[Symbol.dispose]();
    // A keeper that has followed the gossip leaves its copy of the networks' state.
    rmSync(keeperFiles(this.#options.execRoot).overlayState, { recursive: true, force: true });
  }

  /** Replaces the waiting keeper, which holds only the sockets that were open when it started. */
  renew(): void {
    if (this.#isLeaving) return;
    // It would take the end of its link for the daemon's death.
    this.#child?.removeAllListeners('exit').kill('SIGKILL');
    this.#link?.destroy();
    clearTimeout(this.#restart);
    this.#keepRunning();
  }

  /**
   * Wakes the keeper, so that it is ready for the containers' output. It takes that over when this object is disposed.
   * @param isRestart whether clients of the API should wait for the next daemon.
   */
  async wake({ isRestart }: { isRestart: boolean }): Promise<void> {
    if (this.#link === undefined) this.#keepRunning();
    this.#isLeaving = true;
    clearTimeout(this.#restart);
    const isAwake = this.#link && (await ask(this.#link, `\n${isRestart ? '' : noRestart}`, wakeTimeoutMs));
    if (!isAwake) this.#options.logger.warn('the keeper is not ready: the containers’ output waits until it is');
  }

  [Symbol.dispose](): void {
    this.#isLeaving = true;
    clearTimeout(this.#restart);
    this.#pulse[Symbol.dispose]();
    this.#link?.destroy();
    this.#former?.[Symbol.dispose]();
    if (this.#isSocketNew && this.#socket) removeSocket(this.#socket.file);
    this.#closeSocket();
    this.sides[Symbol.dispose]();
  }

  #closeSocket(): void {
    if (this.#socket !== undefined) closeSync(this.#socket.fd);
    this.#socket = undefined;
  }

  /** The daemon works without a keeper, so a failure only leads to another attempt. */
  #keepRunning(): void {
    const startedMs = performance.now();
    const again = (reason: string): void => {
      this.#link?.destroy();
      this.#link = undefined;
      if (this.#isLeaving) return;
      this.#options.logger.warn({ reason }, 'the keeper does not run: starting it again');
      if (performance.now() - startedMs > backoffMs(paces.persistent, this.#failures + 1)) this.#failures = 0;
      clearTimeout(this.#restart);
      this.#restart = setTimeout(() => this.#keepRunning(), backoffMs(paces.persistent, ++this.#failures)).unref();
    };
    try {
      this.#spawn(again);
    } catch (error) {
      again(errorText(error));
    }
  }

  #spawn(ended: (reason: string) => void): void {
    if (this.#socket === undefined) throw new Error("the API's socket is not open");
    const [dataRoot, execRoot] = [resolve(this.#options.dataRoot), resolve(this.#options.execRoot)];
    const files = keeperFiles(this.#options.execRoot);
    using opened = new DisposableStack();
    const log = opened.adopt(openProcessLog(files.log), closeSync);
    rmSync(files.control, { force: true });
    const control = opened.adopt(unixListener(files.control, backlog), closeSync);
    // The daemon's young generation is larger than the keeper needs. The last flag counts.
    const words = ownCommand('keeper', dataRoot, execRoot).toSpliced(
      process.execArgv.length,
      0,
      '--max-semi-space-size=1',
    );
    const command = [process.execPath, ...words];
    const sides = this.sides.forKeeper();
    const child = spawn('bash', ['-c', standby, 'skein-keeper', ...command], {
      cwd: files.directory,
      detached: true,
      stdio: ['ignore', log, log, this.#socket.fd, control, 'pipe', ...sides.fds],
    });
    child.once('error', (error) => ended(errorText(error))).unref();
    if (child.pid === undefined) return;
    try {
      writeCache(
        files.record,
        JSON.stringify({
          pid: child.pid,
          dataRoot,
          socket: this.#socket.file,
          sides: sides.files,
        } satisfies KeeperRecord),
      );
    } catch (error) {
      child.kill('SIGKILL');
      throw error;
    }
    this.#child = child;
    child.once('exit', (code, signal) => ended(`it exited with ${signal ?? code}`));
    // The exit reports a broken link.
    this.#link = (child.stdio.at(descriptors.parent) as Socket).on('error', () => undefined).unref();
    this.#isSocketNew = false;
  }
}
