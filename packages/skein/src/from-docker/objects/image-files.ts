/**
 * Reads the top layer of an image from dockerd's files. Its API only saves whole images, which takes as long as they are
 * large. Everything here is named by its digest, and Skein verifies the layer when it unpacks it.
 */
import { createReadStream, existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { createGunzip } from 'node:zlib';
import * as z from 'zod';
import { chainIds, parseImageConfig, parseManifest } from '../../runtime/container/index.ts';

/** A file of an archive. */
export interface Contents {
  readonly size: number;
  open(): AsyncIterable<Uint8Array>;
}

export interface TopLayer {
  /** Of the image. */
  readonly config: Buffer;
  readonly archive: Contents;
}

/** @returns undefined if dockerd keeps the image in another way. */
export async function readTopLayer(dockerRoot: string, id: string): Promise<TopLayer | undefined> {
  return fromContentStore(dockerRoot, id) ?? (await fromOverlay2(dockerRoot, id));
}

const pathOf = (directory: string, digest: string): string => join(directory, digest.replace(':', '/'));

export const fileContents = (path: string): Contents => ({
  size: statSync(path).size,
  open: () => createReadStream(path),
});

/** With containerd's image store, an image's ID is the digest of its manifest. */
function fromContentStore(dockerRoot: string, id: string): TopLayer | undefined {
  // dockerd starts its own containerd only if the system has none.
  const blobs = [join(dockerRoot, 'containerd/daemon'), '/var/lib/containerd']
    .map((root) => join(root, 'io.containerd.content.v1.content/blobs'))
    .find((directory) => existsSync(pathOf(directory, id)));
  if (blobs === undefined) return undefined;
  const { config, layers } = parseManifest(readFileSync(pathOf(blobs, id)));
  const top = layers.at(-1);
  if (top === undefined || !existsSync(pathOf(blobs, top.digest))) return undefined;
  return { config: readFileSync(pathOf(blobs, config.digest)), archive: fileContents(pathOf(blobs, top.digest)) };
}

/** The classic store keeps a layer's files, and the rest of its archive as a recipe (moby layer/filestore.go). */
async function fromOverlay2(dockerRoot: string, id: string): Promise<TopLayer | undefined> {
  const configPath = pathOf(join(dockerRoot, 'image/overlay2/imagedb/content'), id);
  if (!existsSync(configPath)) return undefined;
  const config = readFileSync(configPath);
  const layer = pathOf(
    join(dockerRoot, 'image/overlay2/layerdb'),
    chainIds(parseImageConfig(config).rootfs.diff_ids).at(-1) ?? '',
  );
  const recipe = join(layer, 'tar-split.json.gz');
  if (!existsSync(recipe)) return undefined;
  const files = join(dockerRoot, 'overlay2', readFileSync(join(layer, 'cache-id'), 'utf8'), 'diff/');
  let size = 0;
  for await (const part of partsOf(recipe)) size += 'bytes' in part ? part.bytes.length : part.size;
  async function* open(): AsyncGenerator<Uint8Array> {
    for await (const part of partsOf(recipe))
      if ('bytes' in part) yield part.bytes;
      else if (part.size > 0) yield* createReadStream(Buffer.concat([Buffer.from(files), part.name]));
  }
  return { config, archive: { size, open } };
}

/** A line of the recipe (vbatts/tar-split, tar/storage/entry.go). Names that are not UTF-8 are in `name_raw`. */
const lineShape = z.object({
  type: z.number(),
  name: z.string().default(''),
  name_raw: z.base64().optional(),
  size: z.number().default(0),
  payload: z.string().nullish(),
});
const fileType = 1;

async function* partsOf(recipe: string): AsyncGenerator<{ bytes: Buffer } | { name: Buffer; size: number }> {
  const input = Readable.from(createReadStream(recipe).compose(createGunzip()));
  for await (const line of createInterface({ input })) {
    const { type, name, name_raw: raw, size, payload } = lineShape.parse(JSON.parse(line));
    yield type === fileType
      ? { name: raw === undefined ? Buffer.from(name) : Buffer.from(raw, 'base64'), size }
      : { bytes: Buffer.from(payload ?? '', 'base64') };
  }
}
