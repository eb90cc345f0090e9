/** Makes the archive of a layer from its unpacked files. */
import { randomUUID } from 'node:crypto';
import { SkeinError } from '../../base/index.ts';
import { applyTimeoutMs, type Containerd, fromContainerd, snapshotter, unlessNotFound } from '../containerd/client.ts';
import type { Mount } from '../containerd/gen/types_pb.js';
import { mediaTypes } from '../registry/manifest.ts';
import { type Lease, openLease, relabel } from './content.ts';
import { diffIdLabel, type LayerArchive } from './layers.ts';

export interface PackedLayer {
  readonly diffId: string;
  readonly archive: LayerArchive;
}

type Tree = Pick<Mount, 'type' | 'source' | 'options'>[];

/** Packs the changes that lead from the tree `left` to the tree `right`. */
export async function packDifference(
  containerd: Containerd,
  lease: Lease,
  left: Tree,
  right: Tree,
): Promise<PackedLayer> {
  try {
    const { diff } = await containerd.diff.diff(
      { left, right, mediaType: mediaTypes.ociLayerGzip, ref: `skein-${randomUUID()}` },
      { ...lease.options, timeoutMs: applyTimeoutMs },
    );
    return await packedLayer(containerd, diff?.digest ?? '');
  } catch (error) {
    throw fromContainerd(error);
  }
}

/**
 * Packs a layer whose archive is gone: commit 1eadc96 kept none. The files are the same, but the diff ID usually differs.
 * The new archive stays with the image, so that every save and push has the same digests.
 * @param chain the chain IDs of the image, up to this layer.
 */
export async function repackLayer(
  containerd: Containerd,
  imageId: string,
  chain: readonly string[],
): Promise<PackedLayer> {
  const label = `containerd.io/gc.ref.content.repacked.${chain.length - 1}`;
  const known = (await containerd.content.info({ digest: imageId })).info?.labels[label];
  const kept = known && (await unlessNotFound(packedLayer(containerd, known)));
  if (kept) return kept;
  await using lease = await openLease(containerd);
  await using views = new AsyncDisposableStack();
  const view = async (parent: string | undefined): Promise<Tree> => {
    if (parent === undefined) return [];
    const key = `repack-${randomUUID()}`;
    const { mounts } = await containerd.snapshots.view({ snapshotter, key, parent }, lease.options);
    views.defer(async () => void (await containerd.snapshots.remove({ snapshotter, key })));
    return mounts;
  };
  const layer = await packDifference(containerd, lease, await view(chain.at(-2)), await view(chain.at(-1)));
  await relabel(containerd, imageId, { [label]: layer.archive.digest });
  return layer;
}

async function packedLayer(containerd: Containerd, digest: string): Promise<PackedLayer> {
  const { info } = await containerd.content.info({ digest });
  const diffId = info?.labels[diffIdLabel];
  if (!info || diffId === undefined) throw new SkeinError('Internal', `containerd has no diff ID for layer ${digest}`);
  return { diffId, archive: { mediaType: mediaTypes.ociLayerGzip, digest, size: Number(info.size) } };
}
