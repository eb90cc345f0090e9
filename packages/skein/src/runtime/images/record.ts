/**
 * Images as records in containerd's image store, which is the only index. Each image has a record `sha256:<image ID>`, plus
 * one per tag and per repository digest. All of them point to the platform's manifest.
 *
 * The manifest protects the config and the layers' archives from garbage collection, and the config protects the unpacked
 * layers.
 */
import { invalid } from '../../base/index.ts';
import { skeinLabels } from '../../base/labels/index.ts';
import { type Containerd, isAlreadyExists, snapshotter } from '../containerd/client.ts';
import type { Image } from '../containerd/gen/images_pb.js';
import { chainIds, type Descriptor, digestOf, type ImageConfig, mediaTypes } from '../registry/manifest.ts';
import { keepSnapshot, type Lease, unpackLayer, writeDocument } from './content.ts';
import { keepLayer, type LayerArchive, verifyLayer } from './layers.ts';

/** Label of every record: the image ID. */
export const imageIdLabel = skeinLabels.imageId.key;
/** Label on an image's own record: RFC 3339 time of its last tag. */
export const lastTagLabel = skeinLabels.lastTag.key;
/** Label on a committed image's own record: the ID of the container's image. */
export const parentLabel = skeinLabels.parent.key;

/** Label on a tag's record: `true` while it is the tag that a migration has brought along, so its time means nothing. */
export const migratedLabel = skeinLabels.migrated.key;

/** Layers, config and manifest of an image, ready to be stored. */
export interface NewImage {
  readonly config: ImageConfig;
  readonly configBytes: Uint8Array;
  /** As received. If undefined, a manifest is generated. */
  readonly manifest?: { bytes: Uint8Array; mediaType: string };
  /** Compressed layers in the content store, in the order of the config's diff IDs. */
  readonly layers: readonly LayerArchive[];
}

interface StoreHooks {
  /** Waits for a layer that is still on its way. @returns its archive, which replaces that of the image. */
  readonly arrival?: (position: number) => Promise<LayerArchive | undefined>;
  readonly unpacked?: (position: number) => void;
  readonly signal?: AbortSignal;
}

/** Unpacks the layers, stores config and manifest, and creates the image's own record. @returns the image ID. */
export async function storeImage(
  containerd: Containerd,
  lease: Lease,
  image: NewImage,
  hooks: StoreHooks = {},
): Promise<{ id: string; target: Descriptor }> {
  const diffIds = image.config.rootfs.diff_ids;
  const chain = chainIds(diffIds);
  const labels: Record<string, string> = {};
  for (const [position, chainId] of chain.entries()) {
    const blob = (await hooks.arrival?.(position)) ?? image.layers[position];
    const diffId = diffIds[position];
    if (blob === undefined || diffId === undefined)
      throw invalid(`the image has ${diffIds.length} layers, but only ${position} were given`);
    if (await keepSnapshot(containerd, lease, chainId)) await verifyLayer(containerd, blob.digest, diffId);
    else
      await unpackLayer(containerd, lease, { blob, diffId, chainId, parent: chain[position - 1] ?? '' }, hooks.signal);
    const archive = await keepLayer(containerd, lease, blob.digest, diffId);
    if (archive !== undefined) labels[`containerd.io/gc.ref.content.l.${position}`] = archive;
    hooks.unpacked?.(position);
  }
  const id = digestOf(image.configBytes);
  const top = chain.at(-1);
  await writeDocument(containerd, lease, id, image.configBytes, {
    ...(top !== undefined && { [`containerd.io/gc.ref.snapshot.${snapshotter}`]: top }),
  });
  const manifest = image.manifest ?? makeManifest(image, id);
  const target = { mediaType: manifest.mediaType, digest: digestOf(manifest.bytes), size: manifest.bytes.length };
  labels['containerd.io/gc.ref.content.config'] = id;
  await writeDocument(containerd, lease, target.digest, manifest.bytes, labels);
  await putRecord(containerd, id, id, target);
  return { id, target };
}

/** Docker's names for the types of layers. Docker's format has no zstd. */
const dockerLayers: Readonly<Record<string, string>> = {
  [mediaTypes.ociLayer]: mediaTypes.dockerLayer,
  [mediaTypes.ociLayerGzip]: mediaTypes.dockerLayerGzip,
};

/**
 * Makes a manifest in Docker's format, because OCI's has no health checks and triggers. All types are of one format: podman and
 * buildah refuse mixtures.
 * @param id the digest of the config.
 */
export function makeManifest(image: NewImage, id: string): { bytes: Uint8Array; mediaType: string } {
  const isDocker = image.layers.every(({ mediaType }) => mediaType !== mediaTypes.ociLayerZstd);
  const mediaType = isDocker ? mediaTypes.dockerManifest : mediaTypes.ociManifest;
  const config = isDocker ? mediaTypes.dockerConfig : mediaTypes.ociConfig;
  const document = {
    schemaVersion: 2,
    mediaType,
    config: { mediaType: config, digest: id, size: image.configBytes.length },
    layers: image.layers.map(({ mediaType: type, digest, size }) => ({
      mediaType: isDocker ? (dockerLayers[type] ?? type) : type,
      digest,
      size,
    })),
  };
  return { bytes: Buffer.from(JSON.stringify(document)), mediaType };
}

/** Creates or updates a record. */
export async function putRecord(
  containerd: Containerd,
  name: string,
  imageId: string,
  target: Pick<Descriptor, 'mediaType' | 'digest' | 'size'>,
  labels: Record<string, string> = {},
): Promise<void> {
  const image = {
    name,
    labels: { [imageIdLabel]: imageId, ...labels },
    target: { mediaType: target.mediaType, digest: target.digest, size: BigInt(target.size) },
  };
  try {
    await containerd.images.create({ image });
  } catch (error) {
    if (!isAlreadyExists(error)) throw error;
    // A label that is in the mask but not in the image is removed.
    const paths = [
      'target',
      ...[...new Set([...Object.keys(image.labels), migratedLabel])].map((label) => `labels.${label}`),
    ];
    await containerd.images.update({ image, updateMask: { paths } });
  }
}

/** @returns the image ID of a record. */
export function recordImageId(record: Image): string {
  return record.labels[imageIdLabel] ?? '';
}
