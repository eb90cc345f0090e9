/** Reads a registry's response into memory, up to the maximum size of a document. */
import type * as z from 'zod';
import { SkeinError } from '../../base/index.ts';
import { maximumDocumentBytes } from './manifest.ts';

/** Some servers compress although nobody has asked. @returns the body without its `Content-Encoding`. */
export function decodedBody({ body, headers }: Response): AsyncIterable<Uint8Array> | Uint8Array[] {
  if (body === null) return [];
  return headers.get('content-encoding') === 'gzip' ? body.pipeThrough(new DecompressionStream('gzip')) : body;
}

/** @throws SkeinError ResourceExhausted. */
export async function boundedBytes(response: Response): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of decodedBody(response)) {
    size += chunk.length;
    if (size > maximumDocumentBytes)
      throw new SkeinError('ResourceExhausted', 'the registry sent a document that is too large');
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

/** @throws SkeinError ResourceExhausted. */
export async function boundedText(response: Response): Promise<string> {
  return (await boundedBytes(response)).toString('utf8');
}

/** @param what names the document in errors. @throws SkeinError ResourceExhausted, or Unknown for another document. */
export async function boundedJson<T>(response: Response, schema: z.ZodType<T>, what: string): Promise<T> {
  const text = await boundedText(response);
  try {
    return schema.parse(JSON.parse(text));
  } catch (cause) {
    const type = response.headers.get('content-type') ?? 'no content type';
    throw new SkeinError('Unknown', `${what} is not the expected JSON (${type})`, { cause });
  }
}
