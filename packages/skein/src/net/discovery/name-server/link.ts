/** The daemon's side of the name server: it keeps one running while containers need it, and tells it what has changed. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText, everyTick, type Logger } from '../../../base/index.ts';
import { QueryHistory } from '../query-history.ts';
import type { ServerPorts } from '../redirect.ts';
import type { QueryReport, Resolver } from '../types.ts';
import { receive, send } from './channel.ts';
import { Supervisor, type SupervisorOptions } from './supervisor.ts';
import type { Change, Fact, NameServer, Order, Request, Response } from './types.ts';

/**
 * A name server that misses three pings is killed. Ticks are counted, so that a paused machine misses only one. A start takes
 * long on an overloaded host, and another start would take as long. So a process gets more time for its first answer.
 */
const pings = { periodMs: 5_000, missed: 3, missedAtStart: 36 };
/** Long enough for a name server that hangs to be replaced. In milliseconds, like the following. */
const requestTimeoutMs = 60_000;
const reportTimeoutMs = 3_000;
/** It grows with each failed attempt, because the daemon has a higher priority than the process that it waits for. */
const connectPauseMs = (failures: number): number => Math.min(10 * 1.05 ** failures, 500);
/** After a start that has led to no connection. */
const startPauseMs = 5_000;

export interface LinkOptions extends SupervisorOptions {
  readonly pingPeriodMs?: number;
}

interface Pending {
  readonly request: Request;
  readonly settle: (response: Omit<Response, 'number'>) => void;
}

export class NameServerLink implements NameServer, Disposable {
  readonly #supervisor: Supervisor;
  readonly #logger: Logger;
  readonly #pinging: Disposable;
  /** All of them, for the next process. BOUNDED by the records in gossip and the containers of this host. */
  readonly #facts = new Map<string, Fact>();
  /** Keys of facts that are not sent yet. BOUNDED by the time until a silent name server is killed. */
  readonly #changed = new Set<string>();
  /** IDs of the containers that need a name server. */
  readonly #containers = new Set<string>();
  /** By number. All can be repeated. BOUNDED by their timeouts. */
  readonly #pending = new Map<number, Pending>();
  #lastNumber = 0;
  #socket: Socket | undefined;
  /** Whether there is a connection, or an attempt to make one. */
  #isActive = false;
  #missedPings = 0;
  /** This daemon has started a process, or has seen one end, and has had no answer since. */
  #isStarting = false;
  #nextStartMs = 0;
  #onRestart: (() => void) | undefined;
  #isDisposed = false;

  constructor(options: LinkOptions) {
    this.#supervisor = new Supervisor(options);
    this.#logger = options.logger;
    this.#pinging = everyTick(options.pingPeriodMs ?? pings.periodMs, () => this.#ping());
  }

  tell([key, fact]: Change): void {
    if (fact !== undefined) this.#facts.set(key, fact);
    else if (!this.#facts.delete(key)) return;
    if (this.#socket === undefined) return;
    if (this.#changed.size === 0) queueMicrotask(() => this.#socket?.writableNeedDrain || this.#sendChanges());
    this.#changed.add(key);
  }

  async settled(): Promise<void> {
    await this.#ask({ type: 'ping' });
  }

  async serve(resolver: Resolver, wanted: ServerPorts | undefined): Promise<ServerPorts> {
    const { containerId } = resolver;
    const isNew = !this.#containers.has(containerId);
    this.#containers.add(containerId);
    try {
      return (await this.#ask({ type: 'serve', resolver, wanted })) as ServerPorts;
    } catch (error) {
      if (isNew) this.#containers.delete(containerId);
      throw error;
    }
  }

  async close(containerId: string): Promise<void> {
    this.#containers.delete(containerId);
    await this.#ask({ type: 'close', containerId });
  }

  async report(): Promise<QueryReport> {
    const report = await this.#ask({ type: 'report' }, reportTimeoutMs);
    return (report as QueryReport | undefined) ?? new QueryHistory().report();
  }

  onRestart(listener: () => void): void {
    this.#onRestart = listener;
  }

  /** Call it when all containers of the host are served. */
  endOthers(): Promise<void> {
    return this.#supervisor.end('others');
  }

  /** Call it when no container is left. */
  endAll(): Promise<void> {
    return this.#supervisor.end('all');
  }

  /** The name server keeps running. */
  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#pinging[Symbol.dispose]();
    this.#sendChanges();
    this.#socket?.end().unref();
    this.#socket = undefined;
    this.#settleAll({ error: 'the daemon is stopping' });
  }

  /** @returns undefined also if no name server runs, and no container needs one. */
  async #ask(request: Request, timeoutMs = requestTimeoutMs): Promise<Response['result']> {
    if (this.#isDisposed) throw new Error('the daemon is stopping');
    const number = ++this.#lastNumber;
    const { promise, resolve: settle } = Promise.withResolvers<Omit<Response, 'number'>>();
    const silence = `the name server has not answered for ${timeoutMs / 1000} s: see ${this.#supervisor.log}`;
    const timer = setTimeout(settle, timeoutMs, { error: silence });
    this.#pending.set(number, { request, settle });
    this.#sendChanges();
    this.#send({ number, request });
    if (!this.#isActive) void this.#keepConnected();
    const { result, error } = await promise;
    clearTimeout(timer);
    this.#pending.delete(number);
    if (error !== undefined) throw new Error(error);
    return result;
  }

  #send(order: Order): void {
    if (this.#socket !== undefined) send(this.#socket, order);
  }

  #sendChanges(): void {
    const changes = [...this.#changed].map((key): Change => [key, this.#facts.get(key)]);
    this.#changed.clear();
    if (changes.length > 0) this.#send({ changes, isComplete: false });
  }

  #settleAll(response: Omit<Response, 'number'>): void {
    for (const { settle } of this.#pending.values()) settle(response);
  }

  async #keepConnected(): Promise<void> {
    this.#isActive = true;
    this.#missedPings = 0;
    let failures = 0;
    for (let isFirst = true; !this.#isDisposed; await sleep(connectPauseMs(failures++))) {
      try {
        if (!this.#supervisor.isRunning() && !this.#startIfNeeded()) break;
      } catch (error) {
        const text = `cannot start the name server: ${errorText(error)}`;
        this.#logger.error(text);
        this.#settleAll({ error: text });
        await sleep(startPauseMs, undefined, { ref: false });
      }
      const socket = connect(this.#supervisor.control);
      // It does not listen yet, or no longer.
      socket.on('error', () => undefined);
      const closed = new Promise((resolve) => socket.once('close', resolve));
      if (!(await once(socket, 'connect').catch(() => undefined))) continue;
      if (this.#isDisposed) return void socket.destroy();
      this.#begin(socket);
      if (!isFirst) this.#onRestart?.();
      isFirst = false;
      failures = 0;
      await closed;
      this.#socket = undefined;
      this.#isStarting = true;
      if (this.#containers.size > 0 && !this.#isDisposed)
        this.#logger.warn('the name server has ended: it starts again');
    }
    this.#isActive = false;
    this.#settleAll({});
  }

  /** @returns whether a name server is needed. */
  #startIfNeeded(): boolean {
    if (this.#containers.size === 0) return false;
    if (performance.now() < this.#nextStartMs) return true;
    this.#nextStartMs = performance.now() + startPauseMs;
    this.#isStarting = true;
    this.#supervisor.start();
    return true;
  }

  #begin(socket: Socket): void {
    this.#socket = socket;
    this.#nextStartMs = 0;
    socket.on('drain', () => this.#sendChanges());
    receive<Response>(socket, (response) => {
      this.#missedPings = 0;
      this.#isStarting = false;
      this.#pending.get(response.number)?.settle(response);
    });
    this.#changed.clear();
    this.#send({ changes: [...this.#facts], isComplete: true });
    for (const [number, { request }] of this.#pending) this.#send({ number, request });
  }

  #ping(): void {
    if (!this.#isActive) return;
    this.#send({ number: 0, request: { type: 'ping' } });
    if (++this.#missedPings <= (this.#isStarting ? pings.missedAtStart : pings.missed)) return;
    this.#missedPings = 0;
    this.#logger.error({ log: this.#supervisor.log }, 'the name server does not answer: ending it');
    this.#supervisor.kill();
  }
}
