/** The connection to containerd: one HTTP/2 session over its Unix socket. Every call is in the namespace `skein`. */
import { connect } from 'node:net';
import { type Client, Code, ConnectError, createClient, type Interceptor } from '@connectrpc/connect';
import { createGrpcTransport } from '@connectrpc/connect-node';
import { type ErrorCode, SkeinError } from '../../base/index.ts';
import { SessionManager } from '../../base/network/session-manager.ts';
import { Containers } from './gen/containers_pb.js';
import { Content } from './gen/content_pb.js';
import { Diff } from './gen/diff_pb.js';
import { Events } from './gen/events_pb.js';
import { Images } from './gen/images_pb.js';
import { Leases } from './gen/leases_pb.js';
import { Namespaces } from './gen/namespaces_pb.js';
import { Snapshots } from './gen/snapshots_pb.js';
import { Tasks } from './gen/tasks_pb.js';
import { Version } from './gen/version_pb.js';

/** Our namespace in containerd. */
export const containerdNamespace = 'skein';
/** The snapshotter that holds images and containers. */
export const snapshotter = 'overlayfs';
/** Default timeout of a call, in milliseconds: creating a task under load takes seconds. */
const callTimeoutMs = 60_000;
/** For calls that wait for an event. The caller passes an AbortSignal. */
export const noTimeout = { timeoutMs: 0 } as const;
/** Timeout for applying one layer, in milliseconds. */
export const applyTimeoutMs = 600_000;

/** The services of one containerd. The runtime owns the connection and closes it. */
export interface Containerd extends Disposable {
  readonly containers: Client<typeof Containers>;
  readonly content: Client<typeof Content>;
  readonly diff: Client<typeof Diff>;
  readonly events: Client<typeof Events>;
  readonly images: Client<typeof Images>;
  readonly leases: Client<typeof Leases>;
  readonly namespaces: Client<typeof Namespaces>;
  readonly snapshots: Client<typeof Snapshots>;
  readonly tasks: Client<typeof Tasks>;
  readonly version: Client<typeof Version>;
}

const inNamespace: Interceptor = (next) => (request) => {
  request.header.set('containerd-namespace', containerdNamespace);
  return next(request);
};

/** @param address path of containerd's Unix socket. The first call opens the session; a lost one is reopened. */
export function connectContainerd(address: string): Containerd {
  const baseUrl = 'http://localhost';
  const sessionManager = new SessionManager(baseUrl, {}, { createConnection: () => connect(address) });
  const transport = createGrpcTransport({
    baseUrl,
    sessionManager,
    interceptors: [inNamespace],
    defaultTimeoutMs: callTimeoutMs,
  });
  return {
    containers: createClient(Containers, transport),
    content: createClient(Content, transport),
    diff: createClient(Diff, transport),
    events: createClient(Events, transport),
    images: createClient(Images, transport),
    leases: createClient(Leases, transport),
    namespaces: createClient(Namespaces, transport),
    snapshots: createClient(Snapshots, transport),
    tasks: createClient(Tasks, transport),
    version: createClient(Version, transport),
    [Symbol.dispose]: () => sessionManager.abort(),
  };
}

export function hasCode(error: unknown, code: Code): boolean {
  return error instanceof ConnectError && error.code === code;
}

/** @returns whether containerd answered that the object does not exist. */
export function isNotFound(error: unknown): boolean {
  return hasCode(error, Code.NotFound);
}

/** @returns whether containerd answered that the object exists already. */
export function isAlreadyExists(error: unknown): boolean {
  return hasCode(error, Code.AlreadyExists);
}

/** Connect reports these codes if the connection ends before containerd answers: `Canceled` if containerd resets the stream. */
const connectionCodes = [Code.Unavailable, Code.Aborted, Code.DeadlineExceeded, Code.Canceled];

/** @returns whether the call failed because of the connection, so that a retry makes sense. */
export function isUnavailable(error: unknown): boolean {
  return connectionCodes.some((code) => hasCode(error, code));
}

/** Awaits a removal or lookup. @returns undefined if the object does not exist. */
export async function unlessNotFound<T>(call: Promise<T>): Promise<T | undefined> {
  try {
    return await call;
  } catch (error) {
    if (isNotFound(error)) return undefined;
    throw error;
  }
}

/** Converts a containerd error, keeping its text and code. */
export function fromContainerd(error: unknown): SkeinError {
  if (error instanceof SkeinError) return error;
  const connectError = ConnectError.from(error);
  const code = Code[connectError.code] as ErrorCode | undefined;
  return new SkeinError(code ?? 'Unknown', connectError.rawMessage, { cause: error });
}
