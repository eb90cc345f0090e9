/** Requests that take their connection out of HTTP: attach, the start of an exec, BuildKit's gRPC, forwards and captures. */
import { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { bodyTooLarge, jsonTimeoutMs, maxJsonBytes } from './body.ts';
import { invalid } from './errors.ts';
import { withoutVersion } from './router.ts';
import { readUrl } from './url.ts';

const sessionPath =
  /^\/(?:grpc|session|exec\/.+\/start|containers\/.+\/(attach)|skein\/services\/.+\/(?:forward|capture))$/s;

function sessionOf({ method, url = '' }: IncomingMessage): RegExpExecArray | null {
  const target = method === 'POST' ? readUrl(url) : undefined;
  return target?.kind === 'clean' ? sessionPath.exec(withoutVersion(target.path)) : null;
}

/**
 * Node hands over the connection of a request whose `upgrade` is true, and sets it from the headers. dockerd decides by the
 * route: a session gets input without an `Upgrade` header, and other routes ignore one, such as Java's offer of HTTP/2.
 */
export class ApiRequest extends IncomingMessage {
  get upgrade(): boolean {
    return sessionOf(this) !== null;
  }

  set upgrade(_fromHeaders: boolean) {}
}

interface Split {
  readonly body: Buffer;
  /** The beginning of the session's input. */
  readonly rest: Buffer;
}

/** Reads the body of a session's request, because Node's parser stops after its headers. @throws SkeinError InvalidArgument. */
export async function splitBody(request: IncomingMessage, socket: Socket, head: Buffer): Promise<Split> {
  const { 'transfer-encoding': encoding, 'content-length': length = 0, expect } = request.headers;
  // dockerode announces chunks for an attach, and never sends the last one. dockerd does not read that body.
  if (encoding !== undefined && sessionOf(request)?.[1]) return { body: Buffer.alloc(0), rest: Buffer.alloc(0) };
  if (Number(length) > maxJsonBytes) throw bodyTooLarge();
  const split = (data: Buffer) => (encoding === undefined ? splitAt(data, Number(length)) : splitChunks(data));
  let received = head;
  const early = split(received);
  if (early !== undefined) return early;
  if (expect?.toLowerCase() === '100-continue') socket.write('HTTP/1.1 100 Continue\r\n\r\n');
  const timer = setTimeout(() => socket.destroy(), jsonTimeoutMs);
  try {
    for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
      received = Buffer.concat([received, chunk as Buffer]);
      const parts = split(received);
      if (parts !== undefined) return parts;
      if (received.length > maxJsonBytes) throw bodyTooLarge();
    }
  } finally {
    clearTimeout(timer);
  }
  throw invalid('unexpected EOF');
}

function splitAt(data: Buffer, length: number): Split | undefined {
  return data.length < length ? undefined : { body: data.subarray(0, length), rest: data.subarray(length) };
}

/** Decodes a chunked body (RFC 9112, 7.1). @returns undefined if it is incomplete. @throws SkeinError InvalidArgument. */
export function splitChunks(data: Buffer): Split | undefined {
  const chunks: Buffer[] = [];
  for (let start = 0; ;) {
    const lineEnd = data.indexOf('\r\n', start);
    if (lineEnd < 0) return undefined;
    const digits = /^([0-9a-f]{1,8})[ \t]*(?:;|$)/i.exec(data.toString('latin1', start, lineEnd))?.[1];
    if (digits === undefined) throw invalid('invalid byte in chunk length');
    const length = Number.parseInt(digits, 16);
    if (length === 0) {
      const end = data.indexOf('\r\n\r\n', lineEnd);
      return end < 0 ? undefined : { body: Buffer.concat(chunks), rest: data.subarray(end + 4) };
    }
    const end = lineEnd + 2 + length;
    if (data.length < end + 2) return undefined;
    if (data.toString('latin1', end, end + 2) !== '\r\n') throw invalid('malformed chunked encoding');
    chunks.push(data.subarray(lineEnd + 2, end));
    start = end + 2;
  }
}
