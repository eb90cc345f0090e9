/** The keeper's child `skein keeper-gossip`. In a process of its own, it cannot take socket and logs down with it. */

import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { ownCommand } from '../../base/host/own-processes.ts';
import { Backoff, errorText, type Logger, paces } from '../../base/index.ts';
import { keeperFiles } from './files.ts';

/** systemd brings a daemon back sooner than this, and each change of places costs a round of gossip. In milliseconds. */
const startDelayMs = 2_000;

export class GossipProcess {
  readonly #dataRoot: string;
  readonly #execRoot: string;
  readonly #logger: Logger;
  #running: { readonly child: ChildProcess; readonly ended: Promise<void> } | undefined;
  /** By `performance.now()`. Infinite while a daemon has the networks, or nothing is left to do. */
  #dueMs = Number.POSITIVE_INFINITY;
  #isWanted = false;
  readonly #backoff = new Backoff(paces.patient);

  constructor(dataRoot: string, execRoot: string, logger: Logger) {
    this.#dataRoot = dataRoot;
    this.#execRoot = execRoot;
    this.#logger = logger;
  }

  /** Call it when no daemon has the networks. */
  take(): void {
    if (!this.#isWanted) this.#dueMs = performance.now() + startDelayMs;
    this.#isWanted = true;
  }

  /** Call it regularly while no daemon is starting. */
  startIfDue(): void {
    if (performance.now() < this.#dueMs) return;
    this.#dueMs = Number.POSITIVE_INFINITY;
    if (!existsSync(keeperFiles(this.#execRoot).place)) return;
    const words = ownCommand('keeper-gossip', this.#dataRoot, this.#execRoot, String(process.pid));
    const child = spawn(process.execPath, words, { cwd: '/', stdio: ['ignore', 'inherit', 'inherit'] });
    const failure = new Promise<string | undefined>((resolve) => {
      child.on('error', (error) => resolve(errorText(error)));
      child.once('exit', (code, signal) => resolve(code === 0 ? undefined : `it exited with ${signal ?? code}`));
    });
    this.#running = { child, ended: failure.then((reason) => this.#ended(reason)) };
  }

  /** Resolves when the process is gone. */
  async release(): Promise<void> {
    this.#isWanted = false;
    this.#dueMs = Number.POSITIVE_INFINITY;
    this.#running?.child.kill('SIGKILL');
    await this.#running?.ended;
  }

  #ended(reason: string | undefined): void {
    this.#running = undefined;
    if (!this.#isWanted || reason === undefined) return;
    this.#logger.warn({ reason }, 'the keeper does not follow the gossip: trying again');
    this.#dueMs = performance.now() + this.#backoff.next();
  }
}
