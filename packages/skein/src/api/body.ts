/** Reads request bodies, with limits on size and time. */

import type { IncomingHttpHeaders } from 'node:http';
import type { Readable } from 'node:stream';
import { errorText } from '../base/index.ts';
import { collectUpTo } from '../base/input/limited.ts';
import { invalid } from './errors.ts';
import { parse } from './json.ts';
import { syntaxError } from './json-errors.ts';

/** Largest JSON body: a config of 1,000 KB (swarmkit's limit) takes 1.4 MB as base64. */
export const maxJsonBytes = 2 * 1024 * 1024;
/** How long a client may take to send a JSON body. */
export const jsonTimeoutMs = 60_000;

/** A request's body. It is kept when it was read, because the leader may have to answer the request. */
export class RequestBody {
  readonly #headers: IncomingHttpHeaders;
  readonly #source: Readable;
  #bytes: Promise<Buffer> | undefined;

  constructor(headers: IncomingHttpHeaders, source: Readable) {
    this.#headers = headers;
    this.#source = source;
  }

  /** @returns the parsed JSON; `{}` without a body. @throws SkeinError InvalidArgument in dockerd's words (httputils.ReadJSON). */
  async json(): Promise<unknown> {
    const type = this.#headers['content-type'] ?? '';
    if (type !== '' || !this.#isEmpty) requireJson(type);
    if (this.#isEmpty) return {};
    const text = (await this.bytes()).toString('utf8');
    try {
      return parse(text);
    } catch (error) {
      throw invalid(syntaxError(text, errorText(error)), error);
    }
  }

  /** The whole body. @throws SkeinError InvalidArgument if it is larger than any JSON that Docker sends. */
  bytes(): Promise<Buffer> {
    this.#bytes ??= this.#isEmpty ? Promise.resolve(Buffer.alloc(0)) : readAll(this.#source);
    return this.#bytes;
  }

  /** @returns the parameters in a form, as `curl -d` sends them. */
  async form(): Promise<URLSearchParams> {
    const isForm = /^application\/x-www-form-urlencoded\b/i.test(this.#headers['content-type'] ?? '');
    return new URLSearchParams(isForm ? (await this.bytes()).toString('utf8') : '');
  }

  /** For archives, which are not kept. */
  stream(): Readable {
    return this.#source;
  }

  get #isEmpty(): boolean {
    const { 'transfer-encoding': encoding, 'content-length': length = 0 } = this.#headers;
    return encoding === undefined && Number(length) === 0;
  }
}

/** A web page can send only some other types without a CORS preflight, so this check keeps it from sending JSON. */
function requireJson(type: string): void {
  const [essence = ''] = type.split(';');
  if (essence.trim() === '') throw invalid(`malformed Content-Type header (${type}): mime: no media type`);
  if (essence.trim().toLowerCase() !== 'application/json') {
    throw invalid(`unsupported Content-Type header (${type}): must be 'application/json'`);
  }
}

async function readAll(source: Readable): Promise<Buffer> {
  const timer = setTimeout(() => source.destroy(invalid('timed out while reading the request body')), jsonTimeoutMs);
  const bytes = await collectUpTo(source, maxJsonBytes).finally(() => clearTimeout(timer));
  if (bytes === undefined) throw bodyTooLarge();
  return bytes;
}

export const bodyTooLarge = (): Error =>
  invalid(
    `http: request body too large: the limit is ${maxJsonBytes} bytes, so put large data into a volume or an image`,
  );
