/**
 * Answers a unary gRPC call with Connect's interceptors, but without its streams and signals. Those cost several times as much
 * as the work of a heartbeat, of which a leader may get a hundred in each second.
 */
import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import {
  create,
  type DescMessage,
  type DescMethodUnary,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf';
import { Code, ConnectError, type ContextValues, type Interceptor, type UnaryResponse } from '@connectrpc/connect';
import { errorText } from '../../../base/index.ts';
import { managerRole } from '../../identity/index.ts';
import { grpcHeaders, refuse } from './grpc-status.ts';
import { lengthAt, prefixBytes } from './message-meter.ts';

/** The handler does not wait, so nothing has to stop it. */
const signal = new AbortController().signal;

export interface QuickRequest {
  readonly body: AsyncIterable<Uint8Array>;
  readonly mostBytes: number;
  readonly header: Headers;
  readonly contextValues: ContextValues;
}

export interface QuickCall {
  /** False for other methods, and for JSON and compression. */
  takes(headers: IncomingHttpHeaders): boolean;
  serve(stream: ServerHttp2Stream, request: QuickRequest): Promise<void>;
}

export function quickCall<I extends DescMessage, O extends DescMessage>(
  method: DescMethodUnary<I, O>,
  handle: (message: MessageShape<I>, values: ContextValues) => MessageInitShape<O>,
  interceptors: readonly Interceptor[],
): QuickCall {
  const path = `/${method.parent.typeName}/${method.name}`;
  const call = { stream: false, service: method.parent, method } as const;
  const constant = { ...call, requestMethod: 'POST', url: `https://${managerRole}${path}`, signal };
  const unused = new Headers();
  const intercepted = interceptors.reduceRight<ReturnType<Interceptor>>(
    (next, interceptor) => interceptor(next),
    async ({ message, contextValues }): Promise<UnaryResponse> => {
      const answer = create(method.output, handle(message as MessageShape<I>, contextValues));
      return { ...call, header: unused, trailer: unused, message: answer };
    },
  );
  const answer = async ({ body, mostBytes, header, contextValues }: QuickRequest): Promise<Uint8Array> => {
    const message = decode(method.input, await readBody(body, mostBytes));
    const response = await intercepted({ ...constant, header, contextValues, message });
    return toBinary(method.output, response.message as MessageShape<O>);
  };
  return {
    takes: (headers) =>
      headers[':path'] === path &&
      headers[':method'] === 'POST' &&
      headers['grpc-encoding'] === undefined &&
      /^application\/grpc(\+proto)?$/.test(headers['content-type'] ?? ''),
    serve: (stream, request) =>
      answer(request).then(
        (message) => send(stream, message),
        (error: unknown) => {
          const { code, rawMessage } = ConnectError.from(error, Code.Internal);
          refuse(stream, code, rawMessage);
        },
      ),
  };
}

async function readBody(body: AsyncIterable<Uint8Array>, mostBytes: number): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let size = -prefixBytes;
  for await (const chunk of body) {
    size += chunk.length;
    if (size > mostBytes)
      throw new ConnectError(`the message has more than ${mostBytes} bytes`, Code.ResourceExhausted);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

function decode<I extends DescMessage>(schema: I, frame: Buffer): MessageShape<I> {
  if (frame.length < prefixBytes || frame[0] !== 0 || frame.readUInt32BE(lengthAt) !== frame.length - prefixBytes)
    throw new ConnectError('expected one message without compression', Code.InvalidArgument);
  try {
    return fromBinary(schema, frame.subarray(prefixBytes));
  } catch (error) {
    throw new ConnectError(`invalid message: ${errorText(error)}`, Code.InvalidArgument);
  }
}

function send(stream: ServerHttp2Stream, message: Uint8Array): void {
  if (stream.closed || stream.destroyed) return;
  const frame = Buffer.alloc(prefixBytes + message.length);
  frame.writeUInt32BE(message.length, lengthAt);
  frame.set(message, prefixBytes);
  stream.respond(grpcHeaders, { waitForTrailers: true });
  stream.once('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
  stream.end(frame);
}
