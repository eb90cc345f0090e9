/** Headers and trailers of gRPC over HTTP/2. */
import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import type { Code } from '@connectrpc/connect';

const responseHeaders = { ':status': 200, 'content-type': 'application/grpc' } as const;

export const grpcStatus = (code: Code, message: string): Record<string, string> => ({
  'grpc-status': String(code),
  'grpc-message': encodeURIComponent(message),
});

/** Ends a call with an error, as "Trailers-Only", unless its answer has begun. */
export function refuse(stream: ServerHttp2Stream, code: Code, message: string): void {
  if (stream.closed || stream.destroyed || stream.headersSent) return;
  stream.respond({ ...responseHeaders, ...grpcStatus(code, message) }, { endStream: true });
}

export function webHeaders(headers: IncomingHttpHeaders): Headers {
  const result = new Headers();
  for (const [name, value] of Object.entries(headers)) {
    if (name.startsWith(':') || value === undefined) continue;
    for (const item of [value].flat()) result.append(name, item);
  }
  return result;
}
