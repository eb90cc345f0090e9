/** The secrets of a build whose client has no session. They come before the context, because headers are too small for them. */
import { once } from 'node:events';
import type { Readable } from 'node:stream';
import * as z from 'zod';
import { jsonTimeoutMs, maxJsonBytes } from '../body.ts';
import { invalid } from '../errors.ts';

const secrets = z.record(z.string(), z.base64());

/** Reads a JSON object of `length` bytes, with IDs and their values in base64. No error quotes it. */
export async function readSecrets(body: Readable, length: number): Promise<Map<string, Uint8Array>> {
  if (length === 0) return new Map();
  if (!Number.isInteger(length) || length < 0 || length > maxJsonBytes)
    throw invalid(`invalid secretbytes: ${length}. The secrets of a build have at most ${maxJsonBytes} bytes`);
  const signal = AbortSignal.timeout(jsonTimeoutMs);
  let bytes: Buffer | null = body.read(length);
  for (; bytes === null; bytes = body.read(length)) await once(body, 'readable', { signal });
  try {
    const values = Object.entries(secrets.parse(JSON.parse(bytes.toString())));
    return new Map(values.map(([id, value]) => [id, Buffer.from(value, 'base64')]));
  } catch {
    throw invalid(`the first ${length} bytes of the body are not a JSON object with the secrets in base64`);
  }
}
