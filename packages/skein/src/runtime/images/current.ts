/** Finds out whether this host has what a reference means now. Registries limit downloads of manifests, and this needs none. */
import { SkeinError } from '../../base/index.ts';
import type { Containerd } from '../containerd/client.ts';
import type { Image } from '../containerd/gen/images_pb.js';
import type { RepositoryClient } from '../registry/client.ts';
import { parseImageConfig } from '../registry/manifest.ts';
import { type Reference, repositoryName } from '../registry/references.ts';
import { readDocument } from './content.ts';
import { acceptedPlatforms, isPlatform, type Platform } from './platform.ts';
import { recordImageId } from './record.ts';

export interface ImageDocuments {
  /** Of the index, or of the manifest if there is none. */
  readonly topDigest: string;
  /** The index, if it was downloaded. */
  readonly index?: Buffer | undefined;
  /** The manifest of the platform. */
  readonly chosen: { readonly mediaType: string; readonly bytes: Buffer };
  readonly configBytes: Buffer;
}

/** @returns the stored documents of the image; undefined if they must be downloaded. */
export async function findCurrent(
  containerd: Containerd,
  client: RepositoryClient,
  reference: Reference,
  platform: Platform | undefined,
): Promise<ImageDocuments | undefined> {
  const prefix = `${repositoryName(reference)}@`;
  const { images } = await containerd.images.list({});
  const known = images.filter(({ name }) => name.startsWith(prefix + (reference.digest ?? '')));
  if (known.length === 0) return undefined;
  const topDigest = await client.digest(reference.digest ?? reference.tag ?? 'latest');
  const record = known.find(({ name }) => name === prefix + topDigest);
  const documents = topDigest && record && (await storedDocuments(containerd, record, topDigest));
  if (!documents) return undefined;
  // An earlier pull may have chosen another platform from the same index.
  const [best] = acceptedPlatforms(platform);
  const isChoice =
    record.target?.digest === topDigest ||
    (best !== undefined && isPlatform(parseImageConfig(documents.configBytes), best));
  return isChoice ? documents : undefined;
}

/** @param record of the repository digest `topDigest`. */
export async function storedDocuments(
  containerd: Containerd,
  record: Image,
  topDigest: string,
): Promise<ImageDocuments | undefined> {
  if (!record.target) return undefined;
  const { mediaType, digest } = record.target;
  try {
    const bytes = await readDocument(containerd, digest);
    const configBytes = await readDocument(containerd, recordImageId(record));
    return { topDigest, chosen: { mediaType, bytes }, configBytes };
  } catch (error) {
    // Somebody has just removed the image.
    if (error instanceof SkeinError && error.code === 'NotFound') return undefined;
    throw error;
  }
}
