import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import { constants } from 'node:http2';
import type { Logger } from '../../../base/index.ts';
import type { NodeIdentity } from '../../identity/index.ts';
import type { Store } from '../../store/index.ts';
import { isMember } from './authorization.ts';
import type { ManagerStreams } from './connections.ts';
import type { Caller, CallHandler } from './grpc-calls.ts';
import type { ServerLimits } from './limits.ts';
import { type Listener, listen } from './listener.ts';
import { RefusalLog } from './refusal-log.ts';

export interface ManagerPortOptions {
  /** Port 0 chooses a free port. */
  readonly listen: { readonly host: string; readonly port: number };
  /** The manager's certificate. Renewals take effect at once. */
  readonly identity: NodeIdentity;
  readonly clusterId: string;
  readonly logger: Logger;
  /** Default: `defaultLimits`. */
  readonly limits?: ServerLimits | undefined;
  readonly streams?: ManagerStreams | undefined;
}

/**
 * The manager's port. It is open before the store, because the leader calls a joining manager back. Nodes that call too
 * early are refused and try again.
 */
export class ManagerPort implements AsyncDisposable {
  readonly refusals: RefusalLog;
  #listener: Listener | undefined;
  #store: Store | undefined;
  #calls: CallHandler | undefined;
  #unwatch = (): void => {};

  private constructor({ logger }: ManagerPortOptions) {
    this.refusals = new RefusalLog(logger);
  }

  /** @throws Error of the socket (EADDRINUSE, EADDRNOTAVAIL). */
  static async open(options: ManagerPortOptions): Promise<ManagerPort> {
    const port = new ManagerPort(options);
    port.#listener = await listen({
      ...options.listen,
      identity: options.identity,
      calls: { serve: (stream, headers, caller) => port.#serve(stream, headers, caller) },
      // Without a store, nobody is known to be removed.
      isMember: (subject) => port.#store === undefined || isMember(port.#store, options.clusterId, subject),
      streams: options.streams,
      refusals: port.refusals,
      logger: options.logger,
      limits: options.limits,
    });
    return port;
  }

  get host(): string {
    return this.#listener?.host ?? '';
  }

  get port(): number {
    return this.#listener?.port ?? 0;
  }

  /** Answers calls from now on, and closes the connections of nodes that are removed. */
  serve(store: Store, calls: CallHandler): void {
    this.#store = store;
    this.#calls = calls;
    // Answers wait until a commit is safe, and one of them may tell the node why it was removed.
    this.#unwatch = store.watchSettled((events) => {
      for (const { table, action, object } of events) {
        if (table === 'node' && action === 'delete') this.#listener?.expel(object.id);
      }
    });
  }

  /** Refuses new calls, because the store is about to close. */
  refuse(): void {
    this.#calls = undefined;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#unwatch();
    await this.#listener?.close();
  }

  async #serve(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, caller: Caller): Promise<void> {
    if (this.#calls !== undefined) return this.#calls.serve(stream, headers, caller);
    stream.on('error', () => {});
    stream.close(constants.NGHTTP2_REFUSED_STREAM);
  }
}
