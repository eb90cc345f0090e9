/** Finds out whether this host has what a reference means now. Registries limit downloads of manifests, and this needs none. */
import { SkeinError } from '../../base/index.ts';
import type { Containerd } from '../containerd/client.ts';
import type { RepositoryClient } from '../registry/client.ts';
import { parseImageConfig } from '../registry/manifest.ts';
import { type Reference, repositoryName } from '../registry/references.ts';
import { readDocument } from './content.ts';
import { acceptedPlatforms, isPlatform, type Platform } from './platform.ts';
import { recordImageId } from './record.ts';

export interface ImageDocuments {
  /** Of the index, or of the manifest if there is none. */
  readonly topDigest: string;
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
  if (topDigest === undefined || !record?.target) return undefined;
  const { mediaType, digest } = record.target;
  try {
    const bytes = await readDocument(containerd, digest);
    const configBytes = await readDocument(containerd, recordImageId(record));
    // An earlier pull may have chosen another platform from the same index.
    const [best] = acceptedPlatforms(platform);
    const isChoice = digest === topDigest || (best !== undefined && isPlatform(parseImageConfig(configBytes), best));
    return isChoice ? { topDigest, chosen: { mediaType, bytes }, configBytes } : undefined;
  } catch (error) {
    // Somebody has just removed the image.
    if (error instanceof SkeinError && error.code === 'NotFound') return undefined;
    throw error;
  }
}
