/** Brings one layer of a pull into the content store: from another host if one has it, or else from the registry. */
import { shortId } from '../../base/index.ts';
import type { Containerd } from '../containerd/client.ts';
import type { RepositoryClient } from '../registry/client.ts';
import { keepBlob, type Lease, writeBlob } from './content.ts';
import type { LayerProgress, LayerTurns } from './layer-turns.ts';
import type { FollowedPull } from './shared-pulls.ts';
import type { BlobSource, ImageBlob, PullPeers, PullProgress } from './types.ts';

/** Interval between the progress lines of a layer, in milliseconds. */
const progressIntervalMs = 100;

interface PullContext {
  readonly containerd: Containerd;
  readonly turns: LayerTurns;
  readonly client: Pick<RepositoryClient, 'blob'>;
  readonly lease: Lease;
  /** Repository and digest. */
  readonly name: string;
  readonly peers: PullPeers | undefined;
  readonly followed: FollowedPull;
  readonly report: (progress: PullProgress) => void;
  readonly signal: AbortSignal;
}

export async function fetchLayer(context: PullContext, layer: ImageBlob): Promise<void> {
  const { containerd, turns, client, lease, name, peers, followed, report, signal } = context;
  const { digest, size } = layer;
  const id = shortId(digest);
  let reported = Number.NEGATIVE_INFINITY;
  const show: LayerProgress = (current) => {
    followed.current.set(digest, current);
    if (performance.now() - reported < progressIntervalMs) return;
    reported = performance.now();
    report({ status: 'Downloading', id, progressDetail: { current, total: size } });
  };
  const progress: LayerProgress = (current) => {
    followed.moved += Math.max(0, current - (followed.current.get(digest) ?? 0));
    show(current);
  };
  const store = (read: () => AsyncIterable<Uint8Array>): Promise<void> =>
    turns.run(digest, signal, progress, async (received) => {
      if (await keepBlob(containerd, lease, digest)) return;
      await writeBlob(containerd, lease, { digest, size }, counted(read(), received), signal);
    });
  const fromPeer = async (source: BlobSource): Promise<boolean> => {
    let before: number | undefined;
    // Not during this pull's turn: two hosts that follow each other for two images with one base would block each other.
    const found = await source.wait(digest, ({ moved, current }) => {
      followed.moved += Math.max(0, moved - (before ?? moved));
      before = moved;
      show(Math.min(current, size));
    });
    if (found === undefined) return false;
    await store(() => source.read(layer));
    return true;
  };
  if (!(await keepBlob(containerd, lease, digest))) {
    report({ status: 'Verifying Checksum', id });
    if (!(await peers?.attempt(name, fromPeer))) await store(() => client.blob(layer));
  }
  report({ status: 'Download complete', id });
}

async function* counted(source: AsyncIterable<Uint8Array>, progress: LayerProgress): AsyncGenerator<Uint8Array> {
  let received = 0;
  for await (const chunk of source) {
    received += chunk.length;
    yield chunk;
    progress(received);
  }
}
