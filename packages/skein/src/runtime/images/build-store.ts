/** What BuildKit sees of this host's images: their blobs, and room for those of a new image. */
import { type Containerd, noTimeout } from '../containerd/client.ts';
import type { Image } from '../containerd/gen/images_pb.js';
import { digestOf, type ImageConfig, mediaTypes, parseImageConfig, parseManifest } from '../registry/manifest.ts';
import { openLease, readDocument } from './content.ts';
import { parsePlatform, suitsPlatform } from './platform.ts';
import { portableImage } from './portable.ts';
import { recordImageId, storeImage } from './record.ts';
import type { BuildStore } from './types.ts';

/** An image as a base of builds. */
interface Base {
  readonly platform: ImageConfig;
  /** The digest of an index with only this image, so that a build for another platform cannot take it. */
  readonly digest: string;
  /** The index, the manifest and the config, by digest. */
  readonly documents: ReadonlyMap<string, Uint8Array>;
}

async function baseOf(containerd: Containerd, id: string, target: NonNullable<Image['target']>): Promise<Base> {
  const { configBytes, manifest } = await portableImage(containerd, id, target);
  const config = parseImageConfig(configBytes);
  const { os, architecture, variant } = config;
  const platform = architecture === '' ? undefined : { os, architecture, variant };
  const entry = { mediaType: manifest.mediaType, digest: manifest.digest, size: manifest.bytes.length, platform };
  const index = Buffer.from(JSON.stringify({ schemaVersion: 2, mediaType: mediaTypes.ociIndex, manifests: [entry] }));
  const documents = new Map([index, manifest.bytes, configBytes].map((bytes) => [digestOf(bytes), bytes]));
  return { platform: config, digest: digestOf(index), documents };
}

export class BuildStores {
  readonly #containerd: Containerd;
  readonly #records: () => Promise<Image[]>;
  /** By the digest of the stored manifest. BOUNDED: each listing drops the images that are gone. */
  #bases = new Map<string, Base>();

  constructor(containerd: Containerd, records: () => Promise<Image[]>) {
    this.#containerd = containerd;
    this.#records = records;
  }

  async open(): Promise<BuildStore> {
    const containerd = this.#containerd;
    const lease = await openLease(containerd);
    /** Of the images that this build was offered. */
    const documents = new Map<string, Uint8Array>();
    /** containerd locks a write by its name, and BuildKit names it after the blob, also in two builds at once. */
    const refOf = (ref: string): string => ref && `${lease.id}-${ref}`;
    return {
      bases: (platform) => this.#offer(platform, documents),
      sizeOf: async (digest) =>
        BigInt(documents.get(digest)?.length ?? (await containerd.content.info({ digest })).info?.size ?? 0),
      async *read({ digest, offset, size }, signal) {
        const end = size > 0n ? Number(offset + size) : undefined;
        const data = documents.get(digest)?.subarray(Number(offset), end);
        if (data) yield { offset, data };
        else yield* containerd.content.read({ digest, offset, size }, { ...noTimeout, signal });
      },
      write: (requests, signal) => {
        async function* own() {
          // Labels could keep other objects from garbage collection.
          for await (const request of requests) yield { ...request, ref: refOf(request.ref), labels: {} };
        }
        return containerd.content.write(own(), { ...lease.options, ...noTimeout, signal });
      },
      status: (ref) => containerd.content.status({ ref: refOf(ref) }),
      keep: async (digest, signal) => {
        const { config, layers } = parseManifest(await readDocument(containerd, digest));
        const configBytes = await readDocument(containerd, config.digest);
        const image = { config: parseImageConfig(configBytes), configBytes, layers };
        return (await storeImage(containerd, lease, image, { signal })).id;
      },
      [Symbol.asyncDispose]: async () => await lease[Symbol.asyncDispose](),
    };
  }

  async #offer(platform: string, documents: Map<string, Uint8Array>): Promise<Map<string, string>> {
    const [known, current, offered] = [this.#bases, new Map<string, Base>(), new Map<string, string>()];
    for (const record of await this.#records()) {
      const [id, { name, target }] = [recordImageId(record), record];
      if (name === id || !target) continue;
      const base =
        current.get(target.digest) ??
        known.get(target.digest) ??
        // A damaged image keeps its name, so that only the builds that need it fail.
        (await baseOf(this.#containerd, id, target).catch(() => undefined));
      if (base) current.set(target.digest, base);
      if (base && platform && !suitsPlatform(base.platform, parsePlatform(platform))) continue;
      for (const [digest, bytes] of base?.documents ?? []) documents.set(digest, bytes);
      offered.set(name, base?.digest ?? target.digest);
    }
    this.#bases = current;
    return offered;
  }
}
