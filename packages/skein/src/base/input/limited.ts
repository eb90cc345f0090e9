/** Reads input up to a limit, so that a dump or a device that was named by mistake does not fill the memory. */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import type { Readable } from 'node:stream';
import { CommandError } from '../command-error.ts';
import { bytesSize } from '../text/size.ts';

export interface InputLimit {
  /** The largest size that is accepted. */
  readonly bytes: number;
  /** States the limit, and the remedy. */
  readonly rule: string;
}

const [KiB, MiB] = [1024, 1024 ** 2];
/** swarmkit's MaxSecretSize and MaxConfigSize. The data has to be smaller. */
export const [maxSecretBytes, maxConfigBytes] = [500 * KiB, 1000 * KiB];

const atMost = (what: string, bytes: number, remedy = 'check that it is the right input'): InputLimit => ({
  bytes,
  rule: `the limit for ${what} is ${bytesSize(bytes)}: ${remedy}`,
});
const below = (kind: string, bytes: number): InputLimit => ({
  bytes: bytes - 1,
  rule: `${kind} data must be less than ${bytes} bytes: put larger data into a volume or an image`,
});

/** docs/reference/limits.md lists these. */
export const inputLimits = {
  secret: below('secret', maxSecretBytes),
  config: below('config', maxConfigBytes),
  /** In base64, the secrets of a build have to fit into a JSON body. */
  buildSecret: atMost("a build's secrets", 1.5 * MiB, 'put larger data into the build context'),
  project: atMost('a stack file, env file or label file', 64 * MiB),
  recipe: atMost('a Dockerfile or .dockerignore', 16 * MiB),
  settings: atMost('settings, keys and passwords', 16 * MiB),
  facts: atMost("the doctor's facts", 512 * MiB),
  package: atMost('a package', 1024 * MiB),
} as const;

export class TooLarge extends CommandError {
  /** @param size unknown for a pipe or a device. */
  constructor(name: string, { rule }: InputLimit, size?: number) {
    super(`${name} is too large${size === undefined ? '' : ` (${size} bytes)`}: ${rule}`);
  }
}

const chunkBytes = 64 * KiB;

/** @throws TooLarge, or an error of the file system. */
export function readLimited(path: string, limit: InputLimit): Buffer {
  using cleanup = new DisposableStack();
  const file = cleanup.adopt(openSync(path, 'r'), closeSync);
  const { size } = fstatSync(file);
  if (size > limit.bytes) throw new TooLarge(path, limit, size);
  // A pipe or a device has the size 0, and a file may grow. The byte beyond the limit shows an excess.
  let buffer = Buffer.allocUnsafe(Math.min(size || chunkBytes, limit.bytes) + 1);
  for (let length = 0; length <= limit.bytes;) {
    if (length === buffer.length) buffer = Buffer.concat([buffer], Math.min(4 * length, limit.bytes + 1));
    const count = readSync(file, buffer, length, buffer.length - length, null);
    if (count === 0) return buffer.subarray(0, length);
    length += count;
  }
  throw new TooLarge(path, limit);
}

/** Reads a stream to its end. @returns undefined, and destroys the stream, as soon as it has more than `bytes`. */
export async function collectUpTo(source: AsyncIterable<Buffer | string>, bytes: number): Promise<Buffer | undefined> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of source) {
    chunks.push(typeof chunk === 'string' ? Buffer.from(chunk) : chunk);
    length += Buffer.byteLength(chunk);
    if (length > bytes) return undefined;
  }
  return Buffer.concat(chunks);
}

/** @throws TooLarge, or the stream's error. */
export async function readLimitedStream(name: string, source: Readable, limit: InputLimit): Promise<Buffer> {
  const bytes = await collectUpTo(source, limit.bytes);
  if (bytes === undefined) throw new TooLarge(name, limit);
  return bytes;
}
