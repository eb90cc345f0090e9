/** Reads an image from a node that pulls it or has pulled it, for as long as that node is fast enough. */
import { type Clock, SkeinError } from '../../base/index.ts';
import type { BlobSource, ImageBlob, PulledImage } from '../../runtime/container/index.ts';
import type { Channel, NodeChannels } from '../../swarm/rpc/index.ts';
import { BlobReader } from './blob-reader.ts';
import { frames, pulledChannel, stateShape } from './protocol.ts';

/** A source may fall this far behind the minimum rate. Only time in which this node waits for it counts. */
export const patienceMs = 10_000;
const minimumBytesPerMs = 1_000;
/** For the round trips of each blob. */
const blobAllowanceMs = 500;
/** This node stops counting the progress of a source after this time, so that the wait for a blob ends. */
const longestWaitMs = 1_800_000;

export class NodeSource implements BlobSource, Disposable {
  readonly nodeId: string;
  readonly #clock: Clock;
  readonly #ending = new AbortController();
  readonly #open: () => Promise<Channel>;
  readonly #blobs: BlobReader;
  #channel: Promise<Channel> | undefined;
  #creditMs = patienceMs;
  #moved = 0;
  /** Whether it was given up for its speed. */
  isSlow = false;

  constructor(
    queries: Pick<NodeChannels, 'open'>,
    nodeId: string,
    image: PulledImage,
    clock: Clock,
    signal: AbortSignal,
  ) {
    this.nodeId = nodeId;
    this.#clock = clock;
    this.#open = () =>
      queries.open(nodeId, pulledChannel, { ...image }, AbortSignal.any([signal, this.#ending.signal]));
    this.#blobs = new BlobReader({
      send: (kind, payload) => this.#timed((channel) => channel.send(kind, payload)),
      expect: async (kind) => {
        const chunk = await this.#timed((channel) => channel.expect(kind));
        this.#credit(chunk.length / minimumBytesPerMs);
        return chunk;
      },
    });
  }

  /** The error of a read. containerd's client replaces the error of the stream that it writes. */
  get failure(): unknown {
    return this.#blobs.failure;
  }

  async wait(digest: string, progress: Parameters<BlobSource['wait']>[1]): Promise<number | undefined> {
    const began = this.#clock.elapsed();
    await this.#timed((channel) => channel.send(frames.wait, Buffer.from(digest)));
    for (;;) {
      const state = await this.#timed((channel) => channel.expectJson(frames.state, stateShape));
      if ('size' in state) {
        this.#credit(blobAllowanceMs);
        return state.size ?? undefined;
      }
      if (this.#clock.elapsed() - began < longestWaitMs)
        this.#credit(Math.max(0, state.moved - this.#moved) / minimumBytesPerMs);
      this.#moved = state.moved;
      progress(state);
    }
  }

  read(blob: ImageBlob): AsyncIterable<Uint8Array> {
    return this.#blobs.read(blob);
  }

  [Symbol.dispose](): void {
    this.#ending.abort(new SkeinError('Canceled', 'the pull is over'));
  }

  #credit(milliseconds: number): void {
    this.#creditMs = Math.min(patienceMs, this.#creditMs + milliseconds);
  }

  async #timed<T>(work: (channel: Channel) => Promise<T>): Promise<T> {
    const giveUp = (): void => {
      this.isSlow = true;
      this.#ending.abort(new SkeinError('DeadlineExceeded', 'the node has stalled, or is too slow'));
    };
    if (this.#creditMs <= 0) giveUp();
    const began = this.#clock.elapsed();
    const timer = this.#clock.setTimeout(giveUp, Math.max(0, this.#creditMs));
    try {
      this.#channel ??= this.#open();
      return await work(await this.#channel);
    } finally {
      this.#clock.clearTimeout(timer);
      this.#creditMs -= this.#clock.elapsed() - began;
    }
  }
}
