/**
 * Sends requests over one connection without waiting for the earlier answers (RFC 9112, 9.3.2). Node's own client cannot do
 * that, and would need a connection for each request. No request is ever sent twice.
 */
import type { IncomingHttpHeaders } from 'node:http';
import type { Duplex, Readable } from 'node:stream';
import { readLine } from '../../base/network/read-line.ts';

const { validateHeaderName, validateHeaderValue } = process.getBuiltinModule('node:http');

/** Requests that are sent, but not answered yet. */
const depth = 8;

export interface WholeRequest {
  readonly method: string;
  /** With its query. Both are encoded already. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | undefined;
}

export interface WholeAnswer {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
}

interface Exchange extends PromiseWithResolvers<WholeAnswer> {
  readonly bytes: Buffer;
}

export class Pipeline {
  readonly #connection: Duplex;
  readonly #onEnd: (isReusable: boolean) => void;
  /** In the order of their answers. BOUNDED by the callers, who wait for them. */
  readonly #exchanges: Exchange[] = [];

  /** @param onEnd is called when all requests are answered, or have failed. The pipeline takes no more after that. */
  constructor(connection: Duplex, onEnd: (isReusable: boolean) => void) {
    // The reader of the answers reports it.
    this.#connection = connection.on('error', () => {});
    this.#onEnd = onEnd;
  }

  /** @param bytes from `encodeRequest`. */
  send(bytes: Buffer): Promise<WholeAnswer> {
    const exchange = { bytes, ...Promise.withResolvers<WholeAnswer>() };
    const count = this.#exchanges.push(exchange);
    if (count <= depth) this.#connection.write(bytes);
    if (count === 1) void this.#readAnswers();
    return exchange.promise;
  }

  async #readAnswers(): Promise<void> {
    try {
      while (this.#exchanges.length > 0) {
        const answer = await readAnswer(this.#connection);
        this.#exchanges.shift()?.resolve(answer);
        if (answer.headers.connection === 'close') throw new Error('the daemon closed the connection');
        const next = this.#exchanges[depth - 1];
        if (next) this.#connection.write(next.bytes);
      }
      this.#onEnd(true);
    } catch (error) {
      for (const { reject } of this.#exchanges.splice(0)) reject(this.#connection.errored ?? error);
      this.#onEnd(false);
    }
  }
}

/** @throws TypeError for a header that HTTP does not allow. */
export function encodeRequest({ method, path, headers, body = '' }: WholeRequest): Buffer {
  const length = method === 'GET' ? {} : { 'Content-Length': String(Buffer.byteLength(body)) };
  const lines = Object.entries({ Host: 'skein', ...headers, ...length }).map(([name, value]) => {
    validateHeaderName(name);
    validateHeaderValue(name, value);
    return `${name}: ${value}\r\n`;
  });
  return Buffer.from(`${method} ${path} HTTP/1.1\r\n${lines.join('')}\r\n${body}`);
}

async function readAnswer(input: Readable): Promise<WholeAnswer> {
  const line = await readLine(input);
  const status = Number(/^HTTP\/1\.[01] (\d{3})\b/.exec(line)?.[1]);
  // A login script that prints something is the usual cause.
  if (!status) throw new Error(`expected an answer in HTTP, but got ${JSON.stringify(line.slice(0, 100))}`);
  const headers = await readHeaders(input);
  if (status < 200) return await readAnswer(input);
  if (status === 204 || status === 304) return { status, headers, text: '' };
  if (headers['transfer-encoding'] === 'chunked') return { status, headers, text: await readChunks(input) };
  const length = headers['content-length'];
  if (length !== undefined) return { status, headers, text: (await readBytes(input, Number(length))).toString() };
  return {
    status,
    headers: { ...headers, connection: 'close' },
    text: Buffer.concat(await input.toArray()).toString(),
  };
}

async function readHeaders(input: Readable): Promise<IncomingHttpHeaders> {
  const headers: IncomingHttpHeaders = {};
  for (let line = await readLine(input); line.trim() !== ''; line = await readLine(input)) {
    const colon = line.indexOf(':');
    headers[line.slice(0, colon).toLowerCase()] = line.slice(colon + 1).trim();
  }
  return headers;
}

async function readChunks(input: Readable): Promise<string> {
  const chunks: Buffer[] = [];
  for (;;) {
    const length = Number.parseInt(await readLine(input), 16);
    if (length === 0) break;
    chunks.push(await readBytes(input, length));
    await readLine(input);
  }
  // The trailers.
  await readHeaders(input);
  return Buffer.concat(chunks).toString();
}

async function readBytes(input: Readable, length: number): Promise<Buffer> {
  if (!Number.isSafeInteger(length) || length < 0) throw new Error('the answer has an invalid length');
  if (length === 0) return Buffer.alloc(0);
  const chunks: Buffer[] = [];
  let missing = length;
  for await (const chunk of input.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    chunks.push(chunk);
    if (chunk.length > missing) input.unshift(chunk.subarray(missing));
    missing -= chunk.length;
    if (missing <= 0) return Buffer.concat(chunks, length);
  }
  throw new Error('the connection ended within an answer');
}
