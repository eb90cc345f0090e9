/** `docker save`: an OCI layout with Docker's manifest.json, which every version of `docker load` reads. */
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { type Pack, pack } from 'tar-stream';
import { type Containerd, noTimeout } from '../containerd/client.ts';
import { mediaTypes } from '../registry/manifest.ts';
import { fullReference, parseReference } from '../registry/references.ts';
import { openLease } from './content.ts';
import type { PortableImage } from './portable.ts';

export interface SavedImage {
  readonly image: PortableImage;
  /** Familiar, as in `ubuntu:latest`. */
  readonly tags: readonly string[];
}

const pathOf = (digest: string): string => `blobs/${digest.replace(':', '/')}`;
/** Docker's archives have no meaningful times. Equal images make equal archives. */
const mtime = new Date(0);

/**
 * @param known layers that the reader has. The archive names them, but lacks their files.
 * @yields the archive. Each layer is stored once. A reader who leaves ends the work.
 */
export async function* saveImages(
  containerd: Containerd,
  images: readonly SavedImage[],
  signal: AbortSignal,
  known: PortableImage['layers'] = [],
): AsyncGenerator<Uint8Array> {
  // The images stay complete even if somebody removes them meanwhile.
  await using lease = await openLease(containerd);
  // A layer is only known on top of the same layers.
  const needed = images.flatMap(({ image: { layers } }) => {
    const first = layers.findIndex(({ digest }, position) => digest !== known[position]?.digest);
    return first < 0 ? [] : layers.slice(first);
  });
  const blobs = new Map(needed.map(({ digest, size }) => [digest, size] as const));
  for (const id of blobs.keys())
    await containerd.leases.addResource({ id: lease.id, resource: { id, type: 'content' } });
  const archive = pack();
  const writing = write(containerd, archive, images, blobs, signal).catch((error: unknown) => {
    archive.destroy(error instanceof Error ? error : new Error(String(error)));
  });
  try {
    yield* archive as AsyncIterable<Uint8Array>;
  } finally {
    archive.destroy();
    await writing;
  }
}

async function write(
  containerd: Containerd,
  archive: Pack,
  images: readonly SavedImage[],
  layers: ReadonlyMap<string, number>,
  signal: AbortSignal,
): Promise<void> {
  async function* contents(digest: string): AsyncGenerator<Uint8Array> {
    for await (const { data } of containerd.content.read({ digest }, { ...noTimeout, signal })) yield data;
  }
  for (const name of ['blobs/', 'blobs/sha256/']) archive.entry({ name, type: 'directory', mode: 0o755, mtime });
  for (const [digest, size] of layers)
    await pipeline(Readable.from(contents(digest)), archive.entry({ name: pathOf(digest), size, mode: 0o644, mtime }));
  const documents = new Map<string, Uint8Array | string>([
    ...images.flatMap(({ image }) => [
      [pathOf(image.id), image.configBytes] as const,
      [pathOf(image.manifest.digest), image.manifest.bytes] as const,
    ]),
    ['index.json', JSON.stringify(indexOf(images))],
    ['manifest.json', JSON.stringify(images.map(manifestEntry))],
    ['oci-layout', '{"imageLayoutVersion":"1.0.0"}'],
  ]);
  for (const [name, bytes] of documents) archive.entry({ name, mode: 0o644, mtime }, Buffer.from(bytes));
  archive.finalize();
}

function manifestEntry({ image, tags }: SavedImage): Record<string, unknown> {
  const Layers = image.layers.map(({ digest }) => pathOf(digest));
  return { Config: pathOf(image.id), RepoTags: tags.length > 0 ? tags : null, Layers };
}

function indexOf(images: readonly SavedImage[]): Record<string, unknown> {
  const manifests = images.flatMap(({ image: { manifest }, tags }) => {
    const descriptor = { mediaType: manifest.mediaType, digest: manifest.digest, size: manifest.bytes.length };
    const named = tags.map((tag) => {
      const reference = parseReference(tag);
      const annotations = {
        'io.containerd.image.name': fullReference(reference),
        'org.opencontainers.image.ref.name': reference.tag,
      };
      return { ...descriptor, annotations };
    });
    return named.length > 0 ? named : [descriptor];
  });
  return { schemaVersion: 2, mediaType: mediaTypes.ociIndex, manifests };
}
