/** Compressed files of a log. */
import { createReadStream, createWriteStream } from 'node:fs';
import { type FileHandle, open, rename, rm } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import { createGunzip, createGzip } from 'node:zlib';
import { newHexId } from '../../base/index.ts';

export const archiveSuffix = '.gz';

/** Replaces a file with a compressed one. */
export async function compressFile(path: string): Promise<void> {
  const partial = `${path}.partial`;
  await pipeline(createReadStream(path), createGzip(), createWriteStream(partial, { mode: 0o640 }));
  await rename(partial, `${path}${archiveSuffix}`);
  await rm(path);
}

/** @param archive is closed. @returns its content, in a file without a name. */
export async function unpackFile(archive: FileHandle, directory: string): Promise<FileHandle> {
  const path = `${directory}/unpacked-${newHexId().slice(0, 12)}`;
  const file = await open(path, 'wx+', 0o600);
  try {
    await rm(path);
    await pipeline(archive.createReadStream({ start: 0 }), createGunzip(), async (content: AsyncIterable<Buffer>) => {
      for await (const chunk of content) await file.appendFile(chunk);
    });
    return file;
  } catch (error) {
    await file.close();
    throw error;
  }
}
