/** `docker import`: turns the archive of a root file system into an image with one layer. */
import type { Readable } from 'node:stream';
import { nowText } from '../../base/time/timestamps.ts';
import type { Containerd } from '../containerd/client.ts';
import { hostPlatform, type ImageConfig, type ImageProcessConfig, mediaTypes } from '../registry/manifest.ts';
import { decompressed } from './archive.ts';
import { openLease, writeBlob } from './content.ts';
import { applyChanges } from './instructions.ts';
import type { Platform } from './platform.ts';
import { storeImage } from './record.ts';

/** @returns the ID and manifest of the new, untagged image. */
export async function importImage(
  containerd: Containerd,
  archive: Readable,
  options: { changes: readonly string[]; message: string; platform?: Platform },
): Promise<Awaited<ReturnType<typeof storeImage>>> {
  const processConfig: ImageProcessConfig = {};
  applyChanges(processConfig, options.changes);
  await using lease = await openLease(containerd);
  const layer = await writeBlob(containerd, lease, {}, decompressed(archive));
  const created = nowText();
  const comment = options.message || 'Imported from -';
  const { variant, ...platform } = options.platform ?? { ...hostPlatform(), variant: '' };
  const config: ImageConfig = {
    ...platform,
    ...(variant && { variant }),
    created,
    comment,
    config: processConfig,
    rootfs: { type: 'layers', diff_ids: [layer.digest] },
    history: [{ created, comment }],
  };
  return await storeImage(containerd, lease, {
    config,
    configBytes: Buffer.from(JSON.stringify(config)),
    layers: [{ mediaType: mediaTypes.ociLayer, digest: layer.digest, size: layer.size }],
  });
}
