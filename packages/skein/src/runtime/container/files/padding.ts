/** Finds the end of a tar archive, to add or remove padding. */
const blockBytes = 512;

/** Follows the headers of an archive. All numbers are offsets in it. */
export class HeaderWalk {
  position = 0;
  nextHeader = 0;
  dataEnd = 0;
  /** After the two empty blocks. It stays infinite after a header that only a real reader understands. */
  end = Number.POSITIVE_INFINITY;
  #header = Buffer.alloc(0);

  add(chunk: Uint8Array): void {
    while (this.nextHeader + this.#header.length < this.position + chunk.length) {
      const start = this.nextHeader + this.#header.length - this.position;
      this.#header = Buffer.concat([this.#header, chunk.subarray(start, start + blockBytes - this.#header.length)]);
      if (this.#header.length < blockBytes) break;
      this.#pass(this.#header);
      this.#header = Buffer.alloc(0);
    }
    this.position += chunk.length;
  }

  #pass(header: Buffer): void {
    if (header.every((byte) => byte === 0)) this.end = this.nextHeader + 2 * blockBytes;
    const size = /^ *([0-7]+)[ \0]*$/.exec(header.toString('latin1', 124, 136))?.[1];
    const isKnown = size !== undefined && header.toString('latin1', 257, 262) === 'ustar';
    this.dataEnd = isKnown ? this.nextHeader + blockBytes + Number.parseInt(size, 8) : Number.POSITIVE_INFINITY;
    this.nextHeader = Math.ceil(this.dataEnd / blockBytes) * blockBytes;
  }
}

/**
 * The docker command leaves the last file of some archives without its padding, which Go's reader accepts.
 * An archive that ends within a file stays as it is, so that its reader still fails.
 */
export async function* padded(archive: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const walk = new HeaderWalk();
  for await (const chunk of archive) {
    walk.add(chunk);
    yield chunk;
  }
  const { position, dataEnd, nextHeader } = walk;
  if (position >= dataEnd && position < nextHeader) yield Buffer.alloc(nextHeader - position);
}
