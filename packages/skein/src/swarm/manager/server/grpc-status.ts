/** The status of a call, as gRPC over HTTP/2 sends it. */
import type { ServerHttp2Stream } from 'node:http2';
import type { Code } from '@connectrpc/connect';

export const grpcHeaders = { ':status': 200, 'content-type': 'application/grpc' } as const;

export const status = (code: Code, message: string): Record<string, string> => ({
  'grpc-status': String(code),
  'grpc-message': encodeURIComponent(message),
});

/** Answers with "Trailers-Only", unless that is too late. */
export function refuse(stream: ServerHttp2Stream, code: Code, message: string): void {
  if (stream.closed || stream.destroyed || stream.headersSent) return;
  stream.respond({ ...grpcHeaders, ...status(code, message) }, { endStream: true });
}
