const blockBytes = 512;

/**
 * The docker command leaves the last file of some archives without its padding, which Go's reader accepts.
 * An archive that ends within a file stays as it is, so that its reader still fails.
 */
export async function* padded(archive: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let [position, nextHeader, dataEnd] = [0, 0, 0];
  let header = Buffer.alloc(0);
  for await (const chunk of archive) {
    while (nextHeader + header.length < position + chunk.length) {
      const start = nextHeader + header.length - position;
      header = Buffer.concat([header, chunk.subarray(start, start + blockBytes - header.length)]);
      if (header.length < blockBytes) break;
      // Anything else is the end of the archive, or a size that only its reader understands.
      const size = /^ *([0-7]+)[ \0]*$/.exec(header.toString('latin1', 124, 136))?.[1];
      const isKnown = size !== undefined && header.toString('latin1', 257, 262) === 'ustar';
      dataEnd = isKnown ? nextHeader + blockBytes + Number.parseInt(size, 8) : Number.POSITIVE_INFINITY;
      nextHeader = Math.ceil(dataEnd / blockBytes) * blockBytes;
      header = Buffer.alloc(0);
    }
    position += chunk.length;
    yield chunk;
  }
  if (position >= dataEnd && position < nextHeader) yield Buffer.alloc(nextHeader - position);
}
