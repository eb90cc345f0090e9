/** `docker pull`: gets the manifest for this platform, then config and layers, verified, at most three at a time. */
import { EventEmitter, on } from 'node:events';
import { invalid, SkeinError, shortId } from '../../../base/index.ts';
import type { Containerd } from '../containerd/client.ts';
import { RepositoryClient } from '../registry/client.ts';
import type { RegistrySettings } from '../registry/settings.ts';
import { nowText } from '../time.ts';
import type { PullProgress, RegistryAuth } from '../types.ts';
import { hasBlob, keepSnapshot, type Lease, openLease, writeBlob } from './content.ts';
import { findCurrent, type ImageDocuments } from './current.ts';
import { findLayer, keepLayer } from './layers.ts';
import {
  chainIds,
  type Descriptor,
  digestOf,
  hostPlatform,
  isIndex,
  parseImageConfig,
  parseIndex,
  parseManifest,
} from './manifest.ts';
import { acceptedPlatforms, type Platform, platformText, selectPlatform } from './platform.ts';
import { lastTagLabel, putRecord, storeImage } from './record.ts';
import { familiarName, familiarReference, fullReference, type Reference, repositoryName } from './references.ts';

/** Interval between the progress lines of a layer, in milliseconds. */
const progressIntervalMs = 100;

type Report = (progress: PullProgress) => void;

interface PullOptions {
  readonly registries: RegistrySettings;
  readonly auth?: RegistryAuth;
  readonly signal?: AbortSignal;
  /** Default: this machine's. */
  readonly platform?: Platform;
  readonly isHurried?: boolean;
}

/** @yields Docker's progress lines. @throws SkeinError in Docker's words. */
export async function* pullImage(
  containerd: Containerd,
  reference: Reference,
  options: PullOptions,
): AsyncGenerator<PullProgress> {
  const progress = new EventEmitter();
  // BOUNDED by the pull, which reports at a limited rate.
  const lines = on(progress, 'line', { close: ['end'] });
  const left = new AbortController();
  const signal = AbortSignal.any([left.signal, ...(options.signal ? [options.signal] : [])]);
  const work = pull(containerd, reference, { ...options, signal }, (line) => progress.emit('line', line));
  const ended = Promise.allSettled([work]).then(() => progress.emit('end'));
  try {
    for await (const [line] of lines) yield line as PullProgress;
    await work;
  } finally {
    left.abort(); // The pull ends when its client disconnects.
    await ended;
  }
}

async function pull(containerd: Containerd, reference: Reference, options: PullOptions, report: Report): Promise<void> {
  await using client = new RepositoryClient(reference, options);
  const wanted = reference.digest ?? reference.tag ?? 'latest';
  const repository = repositoryName(reference);
  const { topDigest, chosen, configBytes } =
    (await findCurrent(containerd, client, reference, options.platform)) ??
    (await fetchDocuments(client, reference, options.platform));
  report({
    status: `Pulling from ${reference.domain === 'docker.io' ? reference.path : familiarName(reference)}`,
    id: wanted,
  });
  const manifest = parseManifest(chosen.bytes);
  await using lease = await openLease(containerd);
  const config = parseImageConfig(configBytes);
  if (config.rootfs.diff_ids.length !== manifest.layers.length) {
    throw invalid('the image config and the manifest have different numbers of layers');
  }
  const existing = await fetchLayers(
    containerd,
    client,
    lease,
    { layers: manifest.layers, diffIds: config.rootfs.diff_ids },
    report,
    options,
  );
  const before = await imageIdOf(containerd, fullReference(reference));
  const layers: Descriptor[] = [];
  for (const [position, layer] of manifest.layers.entries()) {
    // As in dockerd, the contents tell the compression. Some tools write the wrong media type.
    const found = existing.has(layer)
      ? layer
      : await findLayer(containerd, config.rootfs.diff_ids[position] ?? '', layer.digest);
    layers.push(found ?? layer);
  }
  const { id, target } = await storeImage(
    containerd,
    lease,
    { config, configBytes, manifest: chosen, layers },
    {
      unpacking: (position) => {
        const layer = manifest.layers[position];
        if (layer && !existing.has(layer)) report({ status: 'Extracting', id: shortId(layer.digest) });
      },
      ...(options.signal && { signal: options.signal }),
    },
  );
  for (const layer of manifest.layers) {
    if (!existing.has(layer)) report({ status: 'Pull complete', id: shortId(layer.digest) });
  }
  // A tag without its digest would pass for a local build.
  await putRecord(containerd, `${repository}@${topDigest}`, id, target);
  if (reference.digest === undefined) await putRecord(containerd, fullReference(reference), id, target);
  if (reference.digest === undefined) await putRecord(containerd, id, id, target, { [lastTagLabel]: nowText() });
  report({ status: `Digest: ${topDigest}` });
  const outcome = before === id ? 'Image is up to date for' : 'Downloaded newer image for';
  report({ status: `Status: ${outcome} ${familiarReference(reference)}` });
}

async function fetchDocuments(
  client: RepositoryClient,
  reference: Reference,
  platform: Platform | undefined,
): Promise<ImageDocuments> {
  const top = await client.manifest(reference.digest ?? reference.tag ?? 'latest');
  const topDigest = digestOf(top.bytes);
  if (reference.digest !== undefined && reference.digest !== topDigest) {
    throw invalid(`manifest verification failed for digest ${reference.digest}`);
  }
  const chosen = isIndex(top.mediaType) ? await platformManifest(client, reference, top.bytes, platform) : top;
  return { topDigest, chosen, configBytes: await client.document(parseManifest(chosen.bytes).config) };
}

async function imageIdOf(containerd: Containerd, name: string): Promise<string | undefined> {
  const { images } = await containerd.images.list({ filters: [`name==${JSON.stringify(name)}`] });
  return images[0]?.labels['skein.image-id'];
}

async function platformManifest(
  client: RepositoryClient,
  reference: Reference,
  index: Uint8Array,
  wanted: Platform | undefined,
): Promise<{ mediaType: string; bytes: Buffer }> {
  const entry = selectPlatform(parseIndex(index).manifests, acceptedPlatforms(wanted));
  if (!entry) {
    const shown = platformText(wanted ?? hostPlatform());
    throw new SkeinError('NotFound', `no matching manifest for ${shown} in the manifest list entries`);
  }
  const manifest = await client.manifest(entry.digest);
  if (digestOf(manifest.bytes) !== entry.digest) {
    throw invalid(`manifest verification failed for digest ${entry.digest} of ${familiarName(reference)}`);
  }
  return { ...manifest, mediaType: entry.mediaType || manifest.mediaType };
}

/** @returns the layers that existed already. */
async function fetchLayers(
  containerd: Containerd,
  client: RepositoryClient,
  lease: Lease,
  image: { layers: readonly Descriptor[]; diffIds: readonly string[] },
  report: Report,
  options: PullOptions,
): Promise<Set<Descriptor>> {
  const existing = new Set<Descriptor>();
  const pending: Descriptor[] = [];
  const chain = chainIds(image.diffIds);
  for (const [position, layer] of image.layers.entries()) {
    const isUnpacked = await keepSnapshot(containerd, lease, chain[position] ?? '');
    const exists =
      isUnpacked && (await keepLayer(containerd, lease, layer.digest, image.diffIds[position] ?? '')) !== undefined;
    if (exists) existing.add(layer);
    report({ status: exists ? 'Already exists' : 'Pulling fs layer', id: shortId(layer.digest) });
    if (!exists && !pending.some(({ digest }) => digest === layer.digest)) pending.push(layer);
  }
  const workers = Array.from({ length: options.registries.concurrentDownloads }, async () => {
    for (let layer = pending.shift(); layer; layer = pending.shift()) {
      await fetchLayer(containerd, client, lease, layer, report, options);
    }
  });
  await Promise.all(workers);
  return existing;
}

async function fetchLayer(
  containerd: Containerd,
  client: RepositoryClient,
  lease: Lease,
  layer: Descriptor,
  report: Report,
  { signal }: PullOptions,
): Promise<void> {
  const id = shortId(layer.digest);
  if (!(await hasBlob(containerd, layer.digest))) {
    const source = download(client, layer, (current) => {
      report({ status: 'Downloading', id, progressDetail: { current, total: layer.size } });
    });
    report({ status: 'Verifying Checksum', id });
    await writeBlob(containerd, lease, layer, source, signal);
  }
  report({ status: 'Download complete', id });
}

async function* download(
  client: RepositoryClient,
  layer: Descriptor,
  progress: (current: number) => void,
): AsyncGenerator<Uint8Array> {
  let received = 0;
  let reported = Number.NEGATIVE_INFINITY;
  for await (const chunk of client.blob(layer)) {
    received += chunk.length;
    yield chunk;
    if (performance.now() - reported < progressIntervalMs) continue;
    reported = performance.now();
    progress(received);
  }
}
