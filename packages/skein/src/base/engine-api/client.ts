import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import type { Readable } from 'node:stream';
import type { ListRoutes, ObjectRoutes, PostRoutes } from './routes.ts';

export type Query = Readonly<Record<string, string | number | bigint | boolean | undefined | readonly string[]>>;

/** The optional parts of a request. */
export interface CallOptions<Body = unknown> {
  readonly query?: Query;
  /** Sent as JSON. */
  readonly body?: Body;
  /** Sent unchanged, as `application/x-tar`. */
  readonly stream?: Readable;
  readonly headers?: Readonly<Record<string, string>>;
  /** By default the client's own. With null, the request outlives Ctrl-C. */
  readonly signal?: AbortSignal | null;
}

export type PostOptions<Path extends keyof PostRoutes> = CallOptions<PostRoutes[Path]['body']>;

/** A reply whose body has not been read yet. */
export interface Reply {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: IncomingMessage;
}

/** A client of the Engine API. A status of 400 or higher makes each request throw an `EngineError`. */
export interface EngineClient {
  /** @returns the newest API version that both sides support. */
  version(): Promise<string>;
  get<Path extends keyof ObjectRoutes>(path: Path, options?: CallOptions<never>): Promise<ObjectRoutes[Path]>;
  list<Path extends keyof ListRoutes>(path: Path, options?: CallOptions<never>): Promise<ListRoutes[Path][]>;
  post<Path extends keyof PostRoutes>(path: Path, options?: PostOptions<Path>): Promise<PostRoutes[Path]['answer']>;
  /** Like `post`, without parsing the answer. */
  send<Path extends keyof PostRoutes>(path: Path, options?: PostOptions<Path>): Promise<void>;
  /** @returns the reply's body as text. */
  text(method: string, path: string, options?: CallOptions): Promise<string>;
  /** The caller reads the reply's body. */
  call(method: string, path: string, options?: CallOptions): Promise<Reply>;
}
