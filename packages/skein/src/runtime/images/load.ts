/** `docker load`: reads archives of `docker save` and OCI image layouts in one pass into the content store. */
import { posix } from 'node:path';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { extract } from 'tar-stream';
import * as z from 'zod';
import { invalid, SkeinError } from '../../base/index.ts';
import { goObject } from '../../base/text/go-json.ts';
import { nowText } from '../../base/time/timestamps.ts';
import type { Containerd } from '../containerd/client.ts';
import {
  type Descriptor,
  type ImageConfig,
  isIndex,
  parse,
  parseImageConfig,
  parseIndex,
  parseManifest,
} from '../registry/manifest.ts';
import {
  familiarReference,
  fullReference,
  parseReference,
  type Reference,
  withDefaultTag,
} from '../registry/references.ts';
import { decompressed, layerMediaType } from './archive.ts';
import { type Lease, openLease, readDocument, writeBlob } from './content.ts';
import { findLayer, keepLayer } from './layers.ts';
import { isIdAsName, requireUnambiguous } from './names.ts';
import { acceptedPlatforms, type Platform, platformText, selectPlatform, suitsPlatform } from './platform.ts';
import { lastTagLabel, putRecord, storeImage } from './record.ts';

/** Entries per archive. Real images have far fewer. */
const maximumEntries = 20_000;
/** Errors of tar-stream (3) for an archive that ends within a header or a file. */
const cutMessages = new Set(['Unexpected end of data', 'Stream was destroyed']);
/** Annotations with an image's name in an OCI layout (image-spec annotations.md; containerd images/annotations.go). */
const nameAnnotations = ['io.containerd.image.name', 'org.opencontainers.image.ref.name'];

const saveManifest = z
  .array(
    goObject({ Config: z.string(), RepoTags: z.array(z.string()).nullish(), Layers: z.array(z.string()).default([]) }),
  )
  .max(1024);

type Blob = Omit<Descriptor, 'annotations' | 'platform'>;

const missing = (path: string): SkeinError => invalid(`invalid archive: ${path} is missing`);

/** Archive path → blob in the content store. BOUNDED by `maximumEntries`. */
class ArchiveIndex {
  readonly #blobs = new Map<string, Blob>();
  readonly #links = new Map<string, string>();

  add(path: string, blob: Blob): void {
    this.#assertRoom();
    this.#blobs.set(posix.normalize(path), blob);
  }

  /** Old versions of `docker save` store a repeated layer as a link. */
  link(path: string, target: string): void {
    this.#assertRoom();
    this.#links.set(posix.normalize(path), posix.normalize(target));
  }

  #assertRoom(): void {
    if (this.#blobs.size + this.#links.size < maximumEntries) return;
    throw new SkeinError('ResourceExhausted', `the archive has more than ${maximumEntries} files`);
  }

  find(path: string): Blob | undefined {
    const normal = posix.normalize(path);
    return this.#blobs.get(normal) ?? this.#blobs.get(this.#links.get(normal) ?? '');
  }

  get(path: string): Blob {
    const blob = this.find(path);
    if (!blob) throw missing(path);
    return blob;
  }

  blob(digest: string): Blob {
    return this.get(`blobs/${digest.replace(':', '/')}`);
  }
}

async function readArchive(
  containerd: Containerd,
  lease: Lease,
  archive: Readable,
  signal?: AbortSignal,
): Promise<ArchiveIndex> {
  const index = new ArchiveIndex();
  const entries = extract();
  const feeding = pipeline(Readable.from(decompressed(archive)), entries, signal ? { signal } : {});
  feeding.catch(() => undefined); // The loop throws the same error.
  try {
    for await (const entry of entries) {
      const { name, type, linkname } = entry.header;
      if (type === 'file' || type === 'contiguous-file') {
        const { digest, size, head } = await writeBlob(containerd, lease, {}, entry as AsyncIterable<Buffer>, signal);
        index.add(name, { digest, size, mediaType: layerMediaType(head) });
      } else {
        if (type === 'symlink' && linkname) index.link(name, posix.join(posix.dirname(name), linkname));
        if (type === 'link' && linkname) index.link(name, linkname);
        entry.resume();
      }
    }
    await feeding;
  } catch (error) {
    if (!(error instanceof Error) || !cutMessages.has(error.message)) throw error;
    throw invalid('unexpected EOF', error);
  }
  return index;
}

/** An image found in an archive, ready to be stored. */
interface Found {
  readonly config: Blob;
  /** The path of a layer that the archive lacks. */
  readonly layers: readonly (Blob | string)[];
  readonly manifest?: Descriptor;
  readonly tags: readonly string[];
}

async function imagesOfSave(containerd: Containerd, index: ArchiveIndex, manifest: Blob): Promise<Found[]> {
  const bytes = await readDocument(containerd, manifest.digest);
  return parse(saveManifest, bytes, 'invalid archive: manifest.json').map((entry) => ({
    config: index.get(entry.Config),
    layers: entry.Layers.map((path) => index.find(path) ?? path),
    tags: entry.RepoTags ?? [],
  }));
}

async function imagesOfLayout(
  containerd: Containerd,
  index: ArchiveIndex,
  top: Blob,
  platform: Platform | undefined,
): Promise<Found[]> {
  const found: Found[] = [];
  for (const descriptor of parseIndex(await readDocument(containerd, top.digest)).manifests) {
    const name = nameAnnotations.map((key) => descriptor.annotations?.[key]).find((text) => text?.includes(':'));
    let manifest: Descriptor | undefined = descriptor;
    if (isIndex(descriptor.mediaType)) {
      const inner = parseIndex(await readDocument(containerd, index.blob(descriptor.digest).digest));
      const present = inner.manifests.filter(({ digest }) => index.find(`blobs/${digest.replace(':', '/')}`));
      manifest = selectPlatform(present, acceptedPlatforms(platform));
    }
    if (!manifest) throw notForPlatform(name ?? descriptor.digest, platform);
    const { config, layers } = parseManifest(await readDocument(containerd, index.blob(manifest.digest).digest));
    found.push({
      config: index.blob(config.digest),
      layers: layers.map((layer) => index.blob(layer.digest)),
      manifest,
      tags: name === undefined ? [] : [name],
    });
  }
  return found;
}

function notForPlatform(name: string, platform: Platform | undefined): SkeinError {
  const wanted = platform ? `platform ${platformText(platform)}` : 'this platform';
  return new SkeinError('NotFound', `the archive has no image ${name} for ${wanted}`);
}

/** As in dockerd, an archive may lack the layers that this host has. */
async function layersOf(containerd: Containerd, lease: Lease, { layers }: Found, config: ImageConfig): Promise<Blob[]> {
  const diffIds = config.rootfs.diff_ids;
  if (layers.length !== diffIds.length)
    throw invalid(`invalid manifest, layers length mismatch: expected ${layers.length}, got ${diffIds.length}`);
  const own = async (path: string, diffId = ''): Promise<Blob> => {
    const digest = await keepLayer(containerd, lease, diffId, diffId);
    const found = digest === undefined ? undefined : await findLayer(containerd, diffId, digest);
    if (found === undefined) throw missing(path);
    return found;
  };
  const blobs: Blob[] = [];
  for (const [position, layer] of layers.entries())
    blobs.push(typeof layer === 'string' ? await own(layer, diffIds[position]) : layer);
  return blobs;
}

function namesOf({ tags }: Found): Reference[] {
  const names = tags
    .map((tag) => withDefaultTag(parseReference(tag)))
    .filter((name) => !isIdAsName(fullReference(name)));
  for (const name of names) requireUnambiguous(name);
  return names;
}

/** Loads every image of an archive. @yields Docker's lines. @throws SkeinError for an unknown kind of archive. */
export async function* loadImages(
  containerd: Containerd,
  archive: Readable,
  loaded: (id: string, name: string) => Promise<void>,
  { platform, signal }: { readonly platform?: Platform; readonly signal?: AbortSignal },
): AsyncGenerator<{ stream: string }> {
  await using lease = await openLease(containerd);
  const index = await readArchive(containerd, lease, archive, signal);
  const save = index.find('manifest.json');
  const layout = index.find('index.json');
  if (!save && !layout) throw invalid('open manifest.json: no such file or directory');
  // Only the index lists several platforms.
  const images =
    save && !(platform && layout)
      ? await imagesOfSave(containerd, index, save)
      : await imagesOfLayout(containerd, index, layout as Blob, platform);
  if (images.length === 0) throw invalid('invalid archive: it has no image');
  for (const image of images) {
    const names = namesOf(image);
    const configBytes = await readDocument(containerd, image.config.digest);
    const manifest = image.manifest && {
      bytes: await readDocument(containerd, image.manifest.digest),
      mediaType: image.manifest.mediaType,
    };
    const config = parseImageConfig(configBytes);
    if (platform && !suitsPlatform(config, platform)) throw notForPlatform(image.tags.join(', '), platform);
    const { id, target } = await storeImage(
      containerd,
      lease,
      { config, configBytes, layers: await layersOf(containerd, lease, image, config), ...(manifest && { manifest }) },
      signal ? { signal } : {},
    );
    for (const reference of names) {
      await putRecord(containerd, fullReference(reference), id, target, {});
      await putRecord(containerd, id, id, target, { [lastTagLabel]: nowText() });
      await loaded(id, familiarReference(reference));
      yield { stream: `Loaded image: ${familiarReference(reference)}\n` };
    }
    if (names.length === 0) {
      await loaded(id, id);
      yield { stream: `Loaded image ID: ${id}\n` };
    }
  }
}
