/** Images with everything that another host or a registry needs. */
import type { Containerd } from '../containerd/client.ts';
import { chainIds, digestOf, mediaTypes, parseImageConfig, parseManifest } from '../registry/manifest.ts';
import { readDocument } from './content.ts';
import { findLayer, type LayerArchive } from './layers.ts';
import { type PackedLayer, repackLayer } from './pack.ts';
import { makeManifest } from './record.ts';

export interface PortableImage {
  readonly id: string;
  readonly configBytes: Buffer;
  readonly manifest: { readonly bytes: Uint8Array; readonly mediaType: string; readonly digest: string };
  /** In the order of the config's diff IDs. */
  readonly layers: readonly LayerArchive[];
}

/**
 * @param target the image's manifest.
 * @returns the image. It has another ID if a layer had to be packed again, because the ID covers the diff IDs.
 */
export async function portableImage(
  containerd: Containerd,
  id: string,
  target: { readonly digest: string; readonly mediaType: string },
): Promise<PortableImage> {
  const storedBytes = await readDocument(containerd, id);
  const config = parseImageConfig(storedBytes);
  const bytes = await readDocument(containerd, target.digest);
  const { config: configDescriptor, layers: received } = parseManifest(bytes);
  // Earlier versions of Skein made such manifests.
  const isMixed = target.mediaType === mediaTypes.ociManifest && configDescriptor.mediaType === mediaTypes.dockerConfig;
  const chain = chainIds(config.rootfs.diff_ids);
  const packed: PackedLayer[] = [];
  for (const [position, diffId] of config.rootfs.diff_ids.entries()) {
    const own = received[position];
    const found = await findLayer(containerd, diffId, own?.digest);
    if (found) packed.push({ diffId, archive: found.digest === own?.digest ? own : found });
    else packed.push(await repackLayer(containerd, id, chain.slice(0, position + 1)));
  }
  const layers = packed.map(({ archive }) => archive);
  const configBytes = withDiffIds(
    storedBytes,
    packed.map(({ diffId }) => diffId),
  );
  const portableId = digestOf(configBytes);
  const isAsReceived = !isMixed && layers.every(({ digest }, position) => digest === received[position]?.digest);
  const manifest = isAsReceived
    ? { bytes, mediaType: target.mediaType }
    : makeManifest({ config, configBytes, layers }, portableId);
  return { id: portableId, configBytes, manifest: { ...manifest, digest: digestOf(manifest.bytes) }, layers };
}

/** @returns the config with these diff IDs; the same bytes if it has them already. */
function withDiffIds(configBytes: Buffer, diffIds: readonly string[]): Buffer {
  const config = JSON.parse(configBytes.toString()) as { rootfs: { diff_ids: readonly string[] } };
  if (diffIds.every((diffId, position) => diffId === config.rootfs.diff_ids[position])) return configBytes;
  return Buffer.from(JSON.stringify({ ...config, rootfs: { ...config.rootfs, diff_ids: diffIds } }));
}
