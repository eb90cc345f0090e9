/**
 * What the two ends of a patch share. They compare blocks at equal offsets, because databases overwrite their pages in place.
 * The target sends the digests of each file, chunk by chunk, and the source answers with the blocks that differ.
 */
import { createCipheriv, type KeyObject } from 'node:crypto';
import { readSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { setImmediate as turn } from 'node:timers/promises';

/** A page of PostgreSQL. Larger blocks send much that has not changed, and smaller ones take longer to hash. */
export const blockBytes = 8 * 1024;
export const blocksPerChunk = 64;
export const chunkBytes = blockBytes * blocksPerChunk;

export const patchFrames = {
  /** From the target: the name of the next file. An empty one ends the conversation. */
  file: 1,
  /** From the target: the digests of the next chunk. An empty frame ends the file. */
  digests: 2,
  /** From the source: a byte of `changes` for each block of the next chunk, and then the blocks with data. */
  chunk: 3,
  /** From the source: `FileEnd` as JSON. */
  end: 4,
  /** From the target, before all others: the key of the digests. */
  key: 5,
} as const;

export const changes = { none: 0, data: 1, zeros: 2 } as const;

export const keyBytes = 16;
const digestBytes = 16;
const nonce = Buffer.alloc(12);
const zeroBlock = Buffer.alloc(blockBytes);
const zeroDigest = Buffer.alloc(digestBytes);

export const isZeros = (block: Buffer): boolean => zeroBlock.compare(block, 0, block.length, 0, block.length) === 0;

/**
 * The digest is a GMAC, which is faster than SHA-256. It hides nothing, so one nonce will do. With a random key that the data's
 * author does not know, two blocks have the same digest with a chance of less than 2^-100.
 */
export function digestOf(key: KeyObject, block: Buffer): Buffer {
  // Zeros are not hashed, so holes cost little.
  if (isZeros(block)) return zeroDigest;
  const cipher = createCipheriv('aes-128-gcm', key, nonce).setAAD(block);
  cipher.final();
  return cipher.getAuthTag();
}

/** Beyond its end, a file has zeros, because it will be extended with them. */
export const digestAt = (digests: Buffer, index: number): Buffer =>
  index * digestBytes < digests.length ? digests.subarray(index * digestBytes, (index + 1) * digestBytes) : zeroDigest;

/** Yields the blocks of each chunk, which are valid until the next one. A file that has shrunk meanwhile ends with zeros. */
export async function* readChunks(file: FileHandle, size: number): AsyncIterable<Buffer[]> {
  const buffer = Buffer.allocUnsafe(Math.min(size, chunkBytes));
  for (let offset = 0; offset < size; offset += chunkBytes) {
    const chunk = buffer.subarray(0, size - offset);
    // The connection is served in between. A read in another thread would take longer.
    await turn();
    readWhole(file, chunk, offset);
    yield Array.from({ length: Math.ceil(chunk.length / blockBytes) }, (_, index) =>
      chunk.subarray(index * blockBytes, (index + 1) * blockBytes),
    );
  }
}

function readWhole({ fd }: FileHandle, chunk: Buffer, offset: number): void {
  let filled = 0;
  while (filled < chunk.length) {
    const bytesRead = readSync(fd, chunk, filled, chunk.length - filled, offset + filled);
    if (bytesRead === 0) break;
    filled += bytesRead;
  }
  chunk.fill(0, filled);
}

/** The file as the source has opened it, with its time in nanoseconds. Null if it is no regular file any more. */
export type FileEnd = { readonly size: number; readonly modified: string } | null;
