/** A node's side: gets the image of a task from whichever manager has it. */
import {
  type Clock,
  delay,
  errorText,
  KeyedQueue,
  type Logger,
  retryMs,
  SkeinError,
  systemClock,
} from '../../base/index.ts';
import type { ImageBlob, ImageExchange, PullProgress } from '../../runtime/container/index.ts';
import type { NodeChannels, NodeQueries } from '../../swarm/rpc/index.ts';
import { BlobReader } from './blob-reader.ts';
import { frames, imageChannel, offerShape } from './protocol.ts';

/** For how long managers are asked again: those that cannot be reached, and those that are busy with other nodes. */
const patienceMs: Readonly<Record<string, number>> = {
  Unavailable: 20_000,
  ResourceExhausted: 1_800_000,
};

export interface ImageDownloadsOptions {
  readonly queries: Pick<NodeQueries, 'nodes'> & Pick<NodeChannels, 'open'>;
  readonly images: Pick<ImageExchange, 'receive'>;
  /** @returns the node IDs of the other managers. */
  readonly managers: () => Promise<readonly string[]>;
  readonly logger: Logger;
  readonly clock?: Clock;
}

type Report = (line: PullProgress) => void;

interface Failure {
  readonly error: unknown;
  readonly code: string;
  /** When the manager first failed with this code. */
  readonly since: number;
}

export class ImageDownloads {
  readonly #options: ImageDownloadsOptions;
  /** One image at a time, so that images with a common base get it once. */
  readonly #turns = new KeyedQueue();

  constructor(options: ImageDownloadsOptions) {
    this.#options = options;
  }

  /** Resolves when this host has the image. @throws SkeinError with what each manager said. */
  async download(id: string, signal: AbortSignal, report: Report = () => {}): Promise<void> {
    const { managers, clock = systemClock } = this.#options;
    const failures = new Map<string, Failure>();
    const isWorthAsking = (nodeId: string): boolean => {
      const failure = failures.get(nodeId);
      return failure === undefined || clock.elapsed() - failure.since < (patienceMs[failure.code] ?? -Infinity);
    };
    // The list is read in each round, because managers come and go.
    for (let left = await managers(); left.length > 0; left = (await managers()).filter(isWorthAsking)) {
      if (failures.size > 0) await delay(clock, retryMs.steady, signal);
      for (const nodeId of left) {
        try {
          return await this.#turns.run('', () => this.#transfer(nodeId, id, signal, report));
        } catch (error) {
          signal.throwIfAborted();
          const code = error instanceof SkeinError ? error.code : 'Unknown';
          const before = failures.get(nodeId);
          failures.set(nodeId, { error, code, since: before?.code === code ? before.since : clock.elapsed() });
        }
      }
    }
    throw this.#explain(id, failures);
  }

  async #transfer(nodeId: string, id: string, signal: AbortSignal, report: Report): Promise<void> {
    const { queries, images, logger } = this.#options;
    using channel = await queries.open(nodeId, imageChannel, id, signal);
    const offer = await channel.expectJson(frames.offer, offerShape);
    const blobs = new BlobReader(channel);
    try {
      const source = { ...offer, read: (blob: ImageBlob) => reported(blob, blobs.read(blob), report) };
      const bytes = await images.receive(id, source, signal, () => channel[Symbol.dispose]());
      logger.info({ image: id, manager: nodeId, bytes }, 'received an image from a manager');
    } catch (error) {
      // containerd's client replaces the error of the stream that it writes.
      const cause = blobs.failure ?? error;
      logger.warn({ image: id, manager: nodeId, error: errorText(cause) }, 'the transfer of an image failed');
      const code = blobs.failure instanceof SkeinError ? blobs.failure.code : 'Aborted';
      throw new SkeinError(code, `the transfer failed: ${errorText(cause)}`, { cause });
    }
  }

  #explain(id: string, failures: ReadonlyMap<string, Failure>): SkeinError {
    const nodes = this.#options.queries.nodes();
    const reasons = [...failures]
      .filter(([, { code }]) => code !== 'NotFound')
      .map(([nodeId, { error }]) => {
        const name = nodes.find((node) => node.nodeId === nodeId)?.hostname || nodeId;
        return `manager ${name}: ${errorText(error)}`;
      });
    return reasons.length === 0
      ? new SkeinError('NotFound', `no manager has ${id}: build or load it on a manager, and update the service`)
      : new SkeinError('Unavailable', reasons.join('; '));
  }
}

async function* reported(
  { digest: id, size: total }: ImageBlob,
  chunks: AsyncIterable<Uint8Array>,
  report: Report,
): AsyncGenerator<Uint8Array> {
  let current = 0;
  for await (const chunk of chunks) {
    current += chunk.length;
    report({ status: 'Downloading', id, progressDetail: { current, total } });
    yield chunk;
  }
}
