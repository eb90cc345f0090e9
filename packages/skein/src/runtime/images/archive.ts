/** Detects and removes the compression of archives by their first bytes (gzip RFC 1952, zstd RFC 8878). */
import { PassThrough, pipeline, type Readable } from 'node:stream';
import { createGunzip, createZstdDecompress } from 'node:zlib';
import { notePassed } from '../../base/host/garbage.ts';
import { mediaTypes } from '../registry/manifest.ts';

const gzipMagic = Buffer.from([0x1f, 0x8b]);
const zstdMagic = Buffer.from([0x28, 0xb5, 0x2f, 0xfd]);

/** @param start the first bytes of the layer. @returns the media type that tells containerd how to unpack it. */
export function layerMediaType(start: Uint8Array): string {
  const head = Buffer.from(start.subarray(0, zstdMagic.length));
  if (head.subarray(0, gzipMagic.length).equals(gzipMagic)) return mediaTypes.ociLayerGzip;
  if (head.equals(zstdMagic)) return mediaTypes.ociLayerZstd;
  return mediaTypes.ociLayer;
}

/** Removes gzip or zstd compression. Passes an uncompressed archive through. Errors of the source are thrown. */
export async function* decompressed(archive: Readable): AsyncGenerator<Uint8Array> {
  const iterator = archive[Symbol.asyncIterator]() as AsyncIterator<Buffer>;
  let head = Buffer.alloc(0);
  let ended = false;
  while (head.length < zstdMagic.length && !ended) {
    const { value, done } = await iterator.next();
    if (done) ended = true;
    else head = Buffer.concat([head, value]);
  }
  async function* whole(): AsyncGenerator<Buffer> {
    yield head;
    while (!ended) {
      const { value, done } = await iterator.next();
      if (done) return;
      notePassed(value);
      yield value;
    }
  }
  const mediaType = layerMediaType(head);
  const decoders: Readonly<Record<string, () => NodeJS.ReadWriteStream>> = {
    [mediaTypes.ociLayerGzip]: createGunzip,
    [mediaTypes.ociLayerZstd]: createZstdDecompress,
  };
  const decoder = decoders[mediaType]?.();
  if (!decoder) {
    yield* whole();
    return;
  }
  const output = new PassThrough();
  pipeline(whole(), decoder, output, () => undefined); // The loop below throws the error.
  yield* output as AsyncIterable<Buffer>;
}
