import type { Readable } from 'node:stream';
import { SkeinError } from '../errors.ts';

/**
 * Reads one line with its end, and leaves everything after it in the stream.
 * @throws SkeinError if the stream ends first, or the line has more than `limit` bytes.
 */
export async function readLine(stream: Readable, limit = 64 * 1024): Promise<string> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of stream.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    const end = chunk.indexOf('\n') + 1;
    const length = end || chunk.length;
    size += length;
    if (size > limit) throw new SkeinError('ResourceExhausted', `a message of more than ${limit} bytes`);
    chunks.push(chunk.subarray(0, length));
    if (length < chunk.length) stream.unshift(chunk.subarray(length));
    if (end > 0) return Buffer.concat(chunks).toString();
  }
  throw new SkeinError('Unavailable', 'the connection ended early');
}
