/** Answers a frequent call without Connect's handler, which costs several times as much as a heartbeat itself. */
import { constants, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import {
  create,
  type DescMessage,
  type DescMethodUnary,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf';
import { Code, ConnectError, type ContextValues, type Interceptor } from '@connectrpc/connect';
import { managerRole } from '../../identity/index.ts';
import { isForwarded } from './authorization.ts';
import { refuse, responseHeaders, webHeaders } from './grpc-headers.ts';
import { lengthAt, prefixBytes } from './message-meter.ts';

/** Larger requests count for the caller's budget, so Connect reads them. */
const mostBytes = 1024;
const contentTypes: readonly unknown[] = ['application/grpc', 'application/grpc+proto'];

export interface ShortCall {
  readonly path: string;
  /** @returns false for an unusual request. It is then unread, and Connect has to answer it. */
  answer(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, values: ContextValues): Promise<boolean>;
}

/** @param interceptors those of the other calls. They see the request's headers only if a manager has forwarded it. */
export function shortCall<I extends DescMessage, O extends DescMessage>(
  method: DescMethodUnary<I, O>,
  implementation: (request: MessageShape<I>, values: ContextValues) => MessageInitShape<O>,
  interceptors: readonly Interceptor[],
): ShortCall {
  const path = `/${method.parent.typeName}/${method.name}`;
  const none = new Headers();
  const common = { stream: false, service: method.parent, method, header: none } as const;
  const request = {
    ...common,
    requestMethod: 'POST',
    url: `https://${managerRole}${path}`,
    signal: new AbortController().signal,
  };
  const call = interceptors.reduceRight<Parameters<Interceptor>[0]>(
    (next, interceptor) => interceptor(next),
    async ({ message, contextValues }) => {
      const response = create(method.output, implementation(message as MessageShape<I>, contextValues));
      return { ...common, trailer: none, message: response };
    },
  );
  return {
    path,
    async answer(stream, headers, contextValues) {
      if (headers[':method'] !== 'POST' || !contentTypes.includes(headers['content-type'])) return false;
      const message = await readWhole(stream, method.input);
      if (message === undefined) return false;
      // A unary call has one message.
      stream.once('data', () => stream.close(constants.NGHTTP2_PROTOCOL_ERROR));
      const header = isForwarded(headers) ? webHeaders(headers) : none;
      try {
        const response = await call({ ...request, header, contextValues, message });
        respond(stream, toBinary(method.output, response.message as MessageShape<O>));
      } catch (error) {
        const { code, rawMessage } = ConnectError.from(error, Code.Internal);
        refuse(stream, code, rawMessage);
      }
      return true;
    },
  };
}

/** @returns the message if the first bytes that arrive are exactly one. Else they stay in the stream. */
function readWhole<I extends DescMessage>(stream: ServerHttp2Stream, schema: I): Promise<MessageShape<I> | undefined> {
  return new Promise((resolve) => {
    const take = (): void => {
      stream.off('readable', take).off('close', take);
      const chunk = stream.readableLength > 0 ? (stream.read() as Buffer | null) : null;
      const message = chunk === null ? undefined : decode(chunk, schema);
      if (chunk !== null && message === undefined) stream.unshift(chunk);
      resolve(message);
    };
    stream.on('readable', take).on('close', take);
  });
}

function decode<I extends DescMessage>(chunk: Buffer, schema: I): MessageShape<I> | undefined {
  const isPlain = chunk.length >= prefixBytes && chunk.length <= mostBytes && chunk[0] === 0;
  if (!isPlain || chunk.readUInt32BE(lengthAt) !== chunk.length - prefixBytes) return undefined;
  try {
    return fromBinary(schema, chunk.subarray(prefixBytes));
  } catch {
    return undefined; // Connect tells the caller why.
  }
}

function respond(stream: ServerHttp2Stream, message: Uint8Array): void {
  if (stream.closed || stream.destroyed) return;
  const framed = Buffer.allocUnsafe(prefixBytes + message.length);
  framed[0] = 0;
  framed.writeUInt32BE(message.length, lengthAt);
  framed.set(message, prefixBytes);
  stream.respond(responseHeaders, { waitForTrailers: true });
  stream.once('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
  stream.end(framed);
}
