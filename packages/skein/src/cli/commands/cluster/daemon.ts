/** The API of a daemon that may restart at any time. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CommandError } from '../../../base/command-error.ts';
import { errorText } from '../../../base/errors.ts';
import { Client } from '../../client/client.ts';
import type { Host } from '../../client/host.ts';
import type { Context } from '../../command/command.ts';

const requestMs = 120_000;
const pollMs = 500;
const silentMs = 5_000;
/** The managers wait as long for a daemon that restarts. */
const settleMs = 120_000;

export class Daemon implements Disposable {
  readonly host: Host;
  readonly #context: Context;
  #connection: { readonly client: Client; readonly closing: AbortController } | undefined;

  constructor(host: Host, context: Context) {
    this.host = host;
    this.#context = context;
  }

  /** Runs requests. After a failure, the next ones get a new connection. */
  async ask<Result>(requests: (client: Client) => Promise<Result>, timeoutMs = requestMs): Promise<Result> {
    const { signal, environment } = this.#context;
    const fresh = new AbortController();
    this.#connection ??= {
      client: new Client(this.host, AbortSignal.any([signal, fresh.signal]), environment),
      closing: fresh,
    };
    const { client, closing } = this.#connection;
    const timer = setTimeout(() => closing.abort(), timeoutMs);
    try {
      return await requests(client);
    } catch (error) {
      const isLate = closing.signal.aborted;
      this[Symbol.dispose]();
      signal.throwIfAborted();
      throw isLate ? new CommandError(`${this.host.text} did not answer within ${timeoutMs / 1000} s`) : error;
    } finally {
      clearTimeout(timer);
    }
  }

  /**
   * Waits until `problemOf` returns undefined. A failed request counts as a problem, because daemons restart.
   * @throws CommandError with `failure` and the last problem.
   */
  async until(failure: string, problemOf: (client: Client) => Promise<string | undefined>): Promise<void> {
    const { signal, out } = this.#context;
    let shown = '';
    for (const start = performance.now(); ; await sleep(pollMs, undefined, { signal })) {
      const problem = await this.ask(problemOf).catch(errorText);
      signal.throwIfAborted();
      if (problem === undefined) return;
      const waitedMs = performance.now() - start;
      if (waitedMs > settleMs) throw new CommandError(`${failure}: ${problem}`);
      if (waitedMs < silentMs || problem === shown) continue;
      out.write(`Waiting: ${problem}\n`);
      shown = problem;
    }
  }

  [Symbol.dispose](): void {
    this.#connection?.closing.abort();
    this.#connection?.client[Symbol.dispose]();
    this.#connection = undefined;
  }
}
