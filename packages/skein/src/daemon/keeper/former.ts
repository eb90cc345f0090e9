/** The keeper that an earlier daemon has left, as a starting daemon sees it. */

import { existsSync, lstatSync, realpathSync, statSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { dirname } from 'node:path';
import { copyDescriptor } from '@skein/netlink';
import { allProcesses, fromProc, processLink, signalProcess } from '../../base/host/processes.ts';
import { lockHolder } from '../../base/state/index.ts';
import { waitUntil } from '../../base/time/wait.ts';
import {
  descriptors,
  type KeeperRecord,
  keeperFiles,
  leadsTo,
  readRecord,
  type SideName,
  type SocketFile,
} from './files.ts';

/** Time for a keeper to start and to answer, or to exit, also on a busy host. In milliseconds. */
const answerTimeoutMs = 20_000;
const pollMs = 10;

/** Sends a request to a keeper. @returns whether it has answered in time. */
export function ask(link: Socket, request: string, timeoutMs: number): Promise<boolean> {
  if (link.destroyed) return Promise.resolve(false);
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const timer = setTimeout(resolve, timeoutMs, false);
  link.once('data', () => resolve(true)).once('close', () => resolve(false));
  link.write(request);
  return promise.finally(() => clearTimeout(timer));
}

export class FormerKeeper implements Disposable {
  readonly socket: SocketFile;
  readonly sides: Readonly<Record<string, SocketFile>>;
  readonly #pid: number;
  readonly #execRoot: string;
  readonly #control: Socket;

  private constructor({ pid, socket, sides = {} }: KeeperRecord, execRoot: string, control: Socket) {
    this.socket = socket;
    this.sides = sides;
    this.#pid = pid;
    this.#execRoot = execRoot;
    this.#control = control;
  }

  /** Tells the keeper that a daemon is starting, until disposal. @returns undefined if no keeper runs. */
  static async contact(own: { execRoot: string; socketPath: string }): Promise<FormerKeeper | undefined> {
    const execRoot = runningKeeper(own.execRoot) ? own.execRoot : otherExecRoot(own.socketPath);
    const record = execRoot && runningKeeper(execRoot);
    if (!record) return undefined;
    const control = connect(keeperFiles(execRoot).control);
    // After an error, the keeper counts as one that does not answer.
    await new Promise((resolve) => control.once('connect', resolve).on('error', resolve));
    return new FormerKeeper(record, execRoot, control);
  }

  /** @returns a descriptor of one of the API's sockets. @throws SystemError. */
  copySocket(name: 'api' | SideName = 'api'): number {
    return copyDescriptor(descriptors[name], this.#pid);
  }

  /** @returns whether the keeper has closed the containers' pipes and logs. */
  releaseOutput(): Promise<boolean> {
    return ask(this.#control, '\n', answerTimeoutMs);
  }

  /** Ends the keeper, and leaves the socket's files. @throws Error if it does not exit. */
  async end(signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
    if (!isKeeper(this.#pid, this.#execRoot)) return;
    signalProcess(this.#pid, signal);
    if (await waitUntil(() => !isKeeper(this.#pid, this.#execRoot), answerTimeoutMs, pollMs)) return;
    if (signal === 'SIGKILL') throw new Error(`the keeper (pid ${this.#pid}) does not exit`);
    await this.end('SIGKILL');
  }

  [Symbol.dispose](): void {
    this.#control.destroy();
  }
}

function runningKeeper(execRoot: string): KeeperRecord | undefined {
  const record = readRecord(execRoot);
  return record && isKeeper(record.pid, execRoot) ? record : undefined;
}

/** @returns the former exec root, if that setting has changed and its keeper holds the socket without a daemon. */
function otherExecRoot(socketPath: string): string | undefined {
  if (!existsSync(socketPath)) return undefined;
  return allProcesses()
    .map(directoryOf)
    .filter((directory) => directory === keeperFiles(dirname(directory)).directory)
    .map(dirname)
    .find((execRoot) => {
      // Any user can make a directory that looks like a keeper's.
      const file = lstatSync(keeperFiles(execRoot).record, { throwIfNoEntry: false });
      const record = file?.uid === 0 ? runningKeeper(execRoot) : undefined;
      return record && leadsTo(socketPath, record.socket) && lockHolder(record.dataRoot, execRoot) === undefined;
    });
}

/** @returns the working directory of a process of root; '' for any other, and for one that has exited. */
const directoryOf = (pid: number): string =>
  fromProc(() => statSync(`/proc/${pid}`).uid) === 0 ? processLink(pid, 'cwd') : '';

/** The process ID may have been reused. A command line would not do: it is empty while the shell becomes Node. */
function isKeeper(pid: number, execRoot: string): boolean {
  const { directory } = keeperFiles(execRoot);
  return existsSync(directory) && directoryOf(pid) === realpathSync(directory);
}
