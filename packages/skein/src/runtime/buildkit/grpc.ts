/** gRPC on plain HTTP/2 streams. A gRPC library would have to know each call, and most of them only pass through here. */
import { once } from 'node:events';
import {
  type ClientHttp2Session,
  connect,
  constants,
  type Http2Session,
  type OutgoingHttpHeaders,
  performServerHandshake,
  type ServerHttp2Stream,
} from 'node:http2';
import { Duplex, type Readable } from 'node:stream';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { BytesValueSchema, StringValueSchema } from '@bufbuild/protobuf/wkt';
import { Code, ConnectError } from '@connectrpc/connect';
import { errorText, SkeinError, unlessAborted } from '../../base/index.ts';

export type Metadata = Record<string, string | string[]>;

/** A call that has arrived. */
export interface Incoming {
  readonly path: string;
  readonly headers: Metadata;
  readonly stream: ServerHttp2Stream;
  /** Aborts when the call ends. */
  readonly signal: AbortSignal;
}

/** BuildKit's own limit. */
const maximumMessageBytes = 16 * 1024 ** 2;
const windowBytes = 4 * 1024 ** 2;
/** Each line of a `.dockerignore` is a header. */
const limits = {
  maxHeaderListPairs: 16_384,
  maxSendHeaderBlockLength: 1024 ** 2,
  maxSessionMemory: 128,
  settings: { initialWindowSize: windowBytes, maxHeaderListSize: 1024 ** 2 },
};
const grpcAnswer = { 'content-type': 'application/grpc' };
/** The listeners of `close` report what the error of a stream or a session means. */
const reportedAtClose = (): void => {};

/** Messages whose only field of interest is the first. */
export const textMessage = (value: string): Uint8Array =>
  toBinary(StringValueSchema, create(StringValueSchema, { value }));
export const textOf = (message: Uint8Array): string => fromBinary(StringValueSchema, message).value;
export const bytesMessage = (value: Uint8Array): Uint8Array =>
  toBinary(BytesValueSchema, create(BytesValueSchema, { value }));

function frame(message: Uint8Array): Buffer {
  const head = Buffer.alloc(5);
  head.writeUInt32BE(message.length, 1);
  return Buffer.concat([head, message]);
}

/** @yields the messages of a stream, which stays open. */
export async function* messagesOf(stream: Readable): AsyncGenerator<Buffer> {
  let [pieces, length, needed] = [[] as Buffer[], 0, 5];
  for await (const piece of stream.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    pieces.push(piece);
    length += piece.length;
    if (length < needed) continue;
    let rest = Buffer.concat(pieces);
    for (;;) {
      needed = 5 + (rest.length < 5 ? 0 : rest.readUInt32BE(1));
      if (needed > maximumMessageBytes)
        throw new SkeinError('ResourceExhausted', `a message has more than ${maximumMessageBytes} bytes`);
      if (rest.length < needed) break;
      yield rest.subarray(5, needed);
      rest = rest.subarray(needed);
    }
    [pieces, length] = [[rest], rest.length];
  }
  if (length > 0) throw new SkeinError('Unavailable', 'the connection ended within a message');
}

/** @returns the one message of a request or an answer. */
export async function only(messages: AsyncIterable<Buffer>): Promise<Buffer> {
  let first: Buffer | undefined;
  for await (const message of messages) first ??= message;
  if (first === undefined) throw new SkeinError('Unavailable', 'the call ended without a message');
  return first;
}

/** Node would join the values of a repeated header. */
function metadataOf(raw: readonly string[]): Metadata {
  const metadata: Metadata = Object.create(null);
  for (let index = 0; index < raw.length; index += 2) {
    const [name = '', value = ''] = [raw[index], raw[index + 1]];
    const earlier = metadata[name];
    if (Array.isArray(earlier)) earlier.push(value);
    else metadata[name] = earlier === undefined ? value : [earlier, value];
  }
  return metadata;
}

/** The other side has ended a call with an error. Its status has details that clients show, such as a Dockerfile's lines. */
class CallError extends SkeinError {
  readonly status: Metadata;

  constructor(status: Metadata) {
    super('Unknown', decodeURIComponent(String(status['grpc-message'] ?? 'the call has failed')));
    this.status = Object.fromEntries(Object.entries(status).filter(([name]) => name.startsWith('grpc-')));
  }
}

function statusOf(error: unknown): Metadata {
  if (error instanceof CallError) return error.status;
  const own = error instanceof SkeinError ? Code[error.code as keyof typeof Code] : undefined;
  const [code, text] = error instanceof ConnectError ? [error.code, error.rawMessage] : [own, errorText(error)];
  return { 'grpc-status': String(code ?? Code.Unknown), 'grpc-message': encodeURI(text.toWellFormed()) };
}

const broken = (): SkeinError => new SkeinError('Unavailable', 'the connection to BuildKit or its client has ended');

/** The API's sockets stay half open when a client leaves, and its build would go on. */
function endTogether(connection: Duplex, session: Http2Session): void {
  session.on('error', reportedAtClose);
  connection.once('end', () => session.destroy());
}

export function dial(connection: Duplex): ClientHttp2Session {
  const session = connect('http://localhost', { ...limits, createConnection: () => connection });
  endTogether(connection, session);
  session.once('connect', () => session.destroyed || session.setLocalWindowSize(windowBytes));
  return session;
}

/** Answers calls until the connection ends or the signal aborts. A handler's error becomes the call's status. */
export async function serve(
  connection: Duplex,
  signal: AbortSignal,
  handle: (call: Incoming) => Promise<void>,
): Promise<void> {
  const session = performServerHandshake(connection, limits);
  endTogether(connection, session);
  session.once('remoteSettings', () => session.destroyed || session.setLocalWindowSize(windowBytes));
  session.on('stream', (stream: ServerHttp2Stream, _headers: unknown, _flags: unknown, raw?: string[]) => {
    const ended = new AbortController();
    stream.on('error', reportedAtClose).once('close', () => ended.abort());
    const headers = metadataOf(raw ?? []);
    handle({ path: String(headers[':path']), headers, stream, signal: ended.signal }).catch((error: unknown) => {
      if (stream.destroyed || stream.closed) return;
      if (stream.headersSent) finish(stream, statusOf(error));
      else stream.respond({ ...grpcAnswer, ...statusOf(error) }, { endStream: true });
      stream.resume();
    });
  });
  const closed = new Promise<void>((resolve) => session.once('close', resolve));
  await unlessAborted(closed, signal).catch(() => session.destroy());
}

function finish(stream: ServerHttp2Stream, status: Metadata): void {
  stream.once('wantTrailers', () => stream.sendTrailers(status));
  stream.end();
  // An unread request would keep the stream open.
  stream.resume();
}

/** Answers with messages. */
export async function answer(
  { stream, signal }: Incoming,
  messages: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): Promise<void> {
  stream.respond(grpcAnswer, { waitForTrailers: true });
  for await (const message of messages) if (!stream.write(frame(message))) await once(stream, 'drain', { signal });
  finish(stream, { 'grpc-status': '0' });
}

/** Passes a call on, byte by byte. */
export async function forward({ headers, stream, signal }: Incoming, to: ClientHttp2Session): Promise<void> {
  const { call, status } = begin(to, headers, signal);
  stream.pipe(call);
  const [, , raw] = await Promise.race([
    once(call, 'response'),
    once(call, 'close').then(() => Promise.reject(broken())),
  ]);
  const head = metadataOf(raw);
  if ('grpc-status' in head) throw new CallError(head);
  stream.respond(head, { waitForTrailers: true });
  for await (const piece of call) if (!stream.write(piece)) await once(stream, 'drain', { signal });
  finish(stream, status());
}

/** @returns also the call's status, for when it has ended. */
function begin(session: ClientHttp2Session, headers: OutgoingHttpHeaders, signal: AbortSignal) {
  signal.throwIfAborted();
  if (session.destroyed || session.closed) throw broken();
  const call = session.request({ ':method': 'POST', te: 'trailers', ...grpcAnswer, ...headers }, { endStream: false });
  let status = statusOf(broken());
  const keep = (received: Metadata, _flags: unknown, raw?: string[]): void => {
    if ('grpc-status' in received) status = metadataOf(raw ?? []);
  };
  const cancel = (): void => {
    call.close(constants.NGHTTP2_CANCEL);
    call.destroy();
  };
  signal.addEventListener('abort', cancel, { once: true });
  call.once('close', () => signal.removeEventListener('abort', cancel));
  call
    .on('error', reportedAtClose)
    .on('response', keep as never)
    .on('trailers', keep as never);
  return { call, status: (): Metadata => status };
}

/** Makes a call. @yields the answers. @throws SkeinError with the other side's message. */
export async function* request(
  session: ClientHttp2Session,
  headers: Metadata,
  message: Uint8Array,
  signal: AbortSignal,
): AsyncGenerator<Buffer> {
  const { call, status } = begin(session, headers, signal);
  try {
    call.end(frame(message));
    yield* messagesOf(call);
  } catch (error) {
    throw signal.aborted || error instanceof SkeinError ? error : broken();
  } finally {
    call.close(constants.NGHTTP2_CANCEL);
  }
  if (status()['grpc-status'] !== '0') throw new CallError(status());
}

/** @returns a connection that runs inside a call, as messages of bytes in both directions. */
export function tunnel(session: ClientHttp2Session, headers: Metadata, signal: AbortSignal): Duplex {
  const { call } = begin(session, headers, signal);
  async function* received(): AsyncGenerator<Uint8Array> {
    for await (const message of messagesOf(call)) yield fromBinary(BytesValueSchema, message).value;
  }
  const pieces = received();
  const connection: Duplex = new Duplex({
    highWaterMark: 256 * 1024,
    read: () => {
      const pushNext = async (): Promise<void> => {
        const { done, value } = await pieces.next();
        if (done) connection.destroy();
        else if (value.length === 0) await pushNext();
        else connection.push(value);
      };
      pushNext().catch(() => connection.destroy());
    },
    writev: (chunks, done) => {
      const bytes = Buffer.concat(chunks.map(({ chunk }) => chunk));
      // The other side takes messages of 4 MiB at most.
      const frames: Buffer[] = [];
      for (let start = 0; start < bytes.length; start += 1024 ** 2)
        frames.push(frame(bytesMessage(bytes.subarray(start, start + 1024 ** 2))));
      call.write(Buffer.concat(frames), () => done());
    },
    destroy: (_error, done) => {
      call.close(constants.NGHTTP2_CANCEL);
      done(null);
    },
  });
  return connection;
}
