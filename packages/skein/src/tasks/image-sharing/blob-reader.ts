import { invalid, SkeinError } from '../../base/index.ts';
import type { ImageBlob } from '../../runtime/container/index.ts';
import type { Channel } from '../../swarm/rpc/index.ts';
import { frames } from './protocol.ts';

/** Reads one blob after the other from a channel. */
export class BlobReader {
  readonly #channel: Pick<Channel, 'send' | 'expect'>;
  /** Bytes of the current blob that are still to come. */
  #missing = 0;
  failure: unknown;

  constructor(channel: Pick<Channel, 'send' | 'expect'>) {
    this.#channel = channel;
  }

  async *read({ digest, size }: ImageBlob): AsyncGenerator<Uint8Array> {
    try {
      // containerd stops reading a blob that a pull has stored meanwhile. The next attempt skips it.
      if (this.#missing !== 0)
        throw new SkeinError('Unavailable', 'a concurrent pull stored a layer of this image during the transfer');
      this.#missing = size;
      await this.#channel.send(frames.want, Buffer.from(digest));
      while (this.#missing > 0) {
        const chunk = await this.#channel.expect(frames.data);
        this.#missing -= chunk.length;
        if (this.#missing < 0) throw invalid(`${digest} has more than ${size} bytes`);
        yield chunk;
      }
    } catch (error) {
      this.failure = error;
      throw error;
    }
  }
}
