/**
 * Shares the connections of one command through ssh. Each login costs about ten round trips, and perhaps a password or the touch
 * of a key. sshd also refuses many at once. So short requests share one connection, and a stream gets one that is idle.
 */
import type { Agent } from 'node:http';
import { Duplex } from 'node:stream';
import { encodeRequest, Pipeline, type WholeAnswer, type WholeRequest } from './pipeline.ts';

export class Logins implements Disposable {
  /** For requests that need a connection to themselves. */
  readonly agent: Agent = new (process.getBuiltinModule('node:http').Agent)({ keepAlive: true });
  readonly #dial: () => Duplex;
  /** BOUNDED by the requests that ran at once. */
  readonly #idle = new Set<Duplex>();
  #shared: { readonly loan: Loan; readonly pipeline: Pipeline } | undefined;

  constructor(dial: () => Duplex) {
    this.#dial = dial;
    this.agent.createConnection = () => this.#lend();
    // The agent destroys what it does not keep, and the connection is back here by then.
    this.agent.keepSocketAlive = (loan) => {
      if (loan instanceof Loan) loan.giveBack();
      return false;
    };
  }

  /** @param signal ends the shared connection, so all requests have to use the same one. */
  async send(request: WholeRequest, signal: AbortSignal | undefined): Promise<WholeAnswer> {
    const bytes = encodeRequest(request);
    signal?.throwIfAborted();
    this.#shared ??= this.#share(signal);
    try {
      return await this.#shared.pipeline.send(bytes);
    } catch (error) {
      signal?.throwIfAborted();
      throw error;
    }
  }

  [Symbol.dispose](): void {
    this.agent.destroy();
    this.#shared?.loan.destroy();
    for (const connection of this.#idle) connection.destroy();
  }

  #share(signal: AbortSignal | undefined): { loan: Loan; pipeline: Pipeline } {
    const loan = this.#lend();
    const abort = (): void => void loan.destroy();
    signal?.addEventListener('abort', abort);
    const pipeline = new Pipeline(loan, (isReusable) => {
      signal?.removeEventListener('abort', abort);
      this.#shared = undefined;
      if (isReusable) loan.giveBack();
      loan.destroy();
    });
    return { loan, pipeline };
  }

  #lend(): Loan {
    const connection = this.#idle.values().find(({ writable }) => writable) ?? this.#open();
    this.#idle.delete(connection);
    // It flows while it is idle, so that its end is noticed.
    return new Loan(connection, () => this.#idle.add(connection.resume()));
  }

  #open(): Duplex {
    const connection = this.#dial();
    // An idle connection may fail. The next request then logs in again.
    return connection.on('error', () => {}).once('close', () => this.#idle.delete(connection));
  }
}

/** A connection for some time. Destroying the loan also destroys the connection, unless that was given back. */
class Loan extends Duplex {
  #connection: Duplex | undefined;
  readonly #onReturn: () => void;
  readonly #onData = (chunk: Buffer): void => void (this.push(chunk) || this.#connection?.pause());
  readonly #onEnd = (): void => void this.push(null);
  readonly #onError = (error: Error): void => void this.destroy(error);

  constructor(connection: Duplex, onReturn: () => void) {
    super({ allowHalfOpen: false });
    this.#connection = connection.on('data', this.#onData).on('end', this.#onEnd).on('error', this.#onError);
    this.#onReturn = onReturn;
  }

  giveBack(): void {
    if (this.#connection === undefined || this.#connection.destroyed) return;
    this.#connection.off('data', this.#onData).off('end', this.#onEnd).off('error', this.#onError);
    this.#connection = undefined;
    this.#onReturn();
  }

  override _read(): void {
    this.#connection?.resume();
  }

  /** The connection's end or its error tells why a write has failed. */
  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    if (this.#connection?.writable) this.#connection.write(chunk, () => done());
    else done();
  }

  override _final(done: () => void): void {
    this.#connection?.end();
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#connection?.destroy();
    done(error);
  }
}
