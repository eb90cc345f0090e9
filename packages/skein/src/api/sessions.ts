/** Requests that take their connection out of HTTP: attach, the start of an exec, BuildKit's gRPC, forwards and captures. */
import { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { bodyTooLarge, maxJsonBytes, RequestBody } from './body.ts';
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

/** What Node's parser reports with `clientError`. */
export interface ParserError extends NodeJS.ErrnoException {
  readonly rawPacket?: Buffer;
  readonly bytesParsed?: number;
}

/** dockerode announces chunks for an attach, and then sends its input without them. dockerd does not read that body. */
const hasFalseBody = (request: IncomingMessage): boolean =>
  request.headers['transfer-encoding'] !== undefined && sessionOf(request)?.[1] !== undefined;

/** The way of one connection out of HTTP. Node's parser reads the request's body, and may mistake the input after it for HTTP. */
export class Handover {
  readonly request: IncomingMessage;
  readonly #begin: (handover: Handover) => void;
  #connection: Duplex | undefined;
  #isTaken = false;
  /** The packet in which the parser has met input, up to the first byte that is no HTTP, and from there. */
  #packet: readonly [Buffer, Buffer] | undefined;

  /** @param begin is called once, when the request can be answered. */
  constructor(request: IncomingMessage, begin: (handover: Handover) => void) {
    this.request = request;
    this.#begin = begin;
  }

  /** For Node's event `upgrade`. @param stream the socket, or a stand-in if the body has not ended yet. */
  upgraded(stream: Duplex, head: Buffer): void {
    // The socket reports the same error.
    stream.on('error', () => undefined);
    this.#connection = stream;
    if (head.length > 0) stream.unshift(head);
    if (hasFalseBody(this.request) && !this.request.complete) this.#take();
    this.#begin(this);
  }

  /** For Node's event `clientError`. @returns whether the parser has only stumbled over the session's input. */
  excuses({ rawPacket, bytesParsed }: ParserError): boolean {
    if (this.#isTaken) return true;
    if (!rawPacket || !(this.request.complete || hasFalseBody(this.request))) return false;
    const hasBegun = this.#connection !== undefined;
    this.#packet = [rawPacket.subarray(0, bytesParsed), rawPacket.subarray(bytesParsed)];
    this.#take();
    if (!hasBegun) this.#begin(this);
    return true;
  }

  #take(): void {
    const { socket } = this.request;
    // Until the socket has a listener, its bytes go straight to the parser.
    socket.on('data', () => undefined);
    socket.removeAllListeners('data').removeAllListeners('end').pause();
    this.#connection = socket;
    this.#isTaken = true;
  }

  /** @returns the request's body, and the connection at the first byte of input. @throws SkeinError InvalidArgument. */
  async complete(): Promise<{ body: Buffer; connection: Duplex }> {
    const { request } = this;
    const { socket } = request;
    const isExpected = !hasFalseBody(request);
    const body = isExpected ? await readBody(request) : Buffer.alloc(0);
    if (this.#packet && isExpected) {
      const [parsed, rest] = this.#packet;
      socket.unshift(Buffer.concat([parsed.subarray(endOfRequest(parsed, body, request)), rest]));
    }
    return { body, connection: this.#connection ?? socket };
  }
}

async function readBody(request: IncomingMessage): Promise<Buffer> {
  const { headers, socket, complete } = request;
  if (Number(headers['content-length']) > maxJsonBytes) throw bodyTooLarge();
  if (!complete) {
    if (headers.expect?.toLowerCase() === '100-continue') socket.write('HTTP/1.1 100 Continue\r\n\r\n');
    // Node tells only other requests that their connection has ended.
    const giveUp = (): unknown => request.complete || request.destroy(invalid('unexpected EOF'));
    socket.once('end', giveUp).once('close', giveUp);
  }
  return await new RequestBody(headers, request).bytes();
}

/** @returns where the request ends in its last packet. The packet may begin within the last bytes. */
function endOfRequest(packet: Buffer, body: Buffer, { headers }: IncomingMessage): number {
  const marker = headers['transfer-encoding'] === undefined ? body : Buffer.from('0\r\n\r\n');
  const last = marker.length > 0 ? marker : Buffer.from('\r\n\r\n');
  const found = marker.length > 0 ? packet.lastIndexOf(last) : packet.indexOf(last);
  if (found >= 0) return found + last.length;
  for (let length = last.length - 1; length > 0; length--)
    if (packet.subarray(0, length).equals(last.subarray(-length))) return length;
  return packet.length;
}
