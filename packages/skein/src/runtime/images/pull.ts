/** `docker pull`: gets the manifest for this platform, then config and layers. Each layer is unpacked while later ones arrive. */
import { EventEmitter, on } from 'node:events';
import { buffer } from 'node:stream/consumers';
import { invalid, SkeinError, shortId } from '../../base/index.ts';
import { skeinLabels } from '../../base/labels/index.ts';
import { unlessAborted } from '../../base/time/clock.ts';
import { nowText } from '../../base/time/timestamps.ts';
import type { Containerd } from '../containerd/client.ts';
import { RepositoryClient } from '../registry/client.ts';
import {
  chainIds,
  type Descriptor,
  digestOf,
  hostPlatform,
  isIndex,
  manifestType,
  maximumDocumentBytes,
  parseImageConfig,
  parseIndex,
  parseManifest,
} from '../registry/manifest.ts';
import {
  familiarName,
  familiarReference,
  fullReference,
  type Reference,
  repositoryName,
} from '../registry/references.ts';
import type { RegistrySettings } from '../registry/settings.ts';
import type { RegistryAuth } from '../registry/types.ts';
import { keepSnapshot, type Lease, openLease, writeDocument } from './content.ts';
import { findCurrent, type ImageDocuments } from './current.ts';
import { fetchLayer } from './fetch-layer.ts';
import type { LayerTurns } from './layer-turns.ts';
import { findLayer, keepLayer } from './layers.ts';
import { acceptedPlatforms, type Platform, platformText, selectPlatform } from './platform.ts';
import { lastTagLabel, putRecord, storeImage } from './record.ts';
import { FollowedPull, loginLabel, type SharedPulls } from './shared-pulls.ts';
import type { BlobSource, PullPeers, PullProgress } from './types.ts';

type Report = (progress: PullProgress) => void;

type DocumentSource = Pick<RepositoryClient, 'manifest' | 'document'>;

/** The state that the pulls of this host have in common. */
export interface PullHost {
  readonly containerd: Containerd;
  readonly turns: LayerTurns;
  readonly shared: SharedPulls;
}

interface PullOptions {
  readonly registries: RegistrySettings;
  readonly auth?: RegistryAuth;
  readonly signal?: AbortSignal;
  /** Default: this machine's. */
  readonly platform?: Platform;
  readonly isHurried?: boolean;
  readonly peers?: PullPeers;
}

interface RunningPull extends PullOptions {
  readonly signal: AbortSignal;
  /** Aborts the signal. */
  readonly end: (reason?: unknown) => void;
}

/** @yields Docker's progress lines. @throws SkeinError in Docker's words. */
export async function* pullImage(
  host: PullHost,
  reference: Reference,
  options: PullOptions,
): AsyncGenerator<PullProgress> {
  const progress = new EventEmitter();
  // BOUNDED by the pull, which reports at a limited rate.
  const lines = on(progress, 'line', { close: ['end'] });
  const left = new AbortController();
  const signal = AbortSignal.any([left.signal, ...(options.signal ? [options.signal] : [])]);
  const end = (reason?: unknown): void => left.abort(reason);
  const work = pull(host, reference, { ...options, signal, end }, (line) => progress.emit('line', line));
  const ended = Promise.allSettled([work]).then(() => progress.emit('end'));
  try {
    for await (const [line] of lines) yield line as PullProgress;
    await work;
  } finally {
    end(); // The pull ends when its client disconnects.
    await ended;
  }
}

async function pull(host: PullHost, reference: Reference, options: RunningPull, report: Report): Promise<void> {
  const { containerd } = host;
  const { peers, platform, signal } = options;
  await using client = new RepositoryClient(reference, options);
  const wanted = reference.digest ?? reference.tag ?? 'latest';
  const repository = repositoryName(reference);
  using published = new DisposableStack();
  const followed = new FollowedPull();
  const publish = (digest: string): string => {
    const name = `${repository}@${digest}`;
    if (peers) published.use(host.shared.publish(followed, { name, login: peers.login }));
    return name;
  };
  // Only the registry knows what a tag means now.
  const known = reference.digest && publish(reference.digest);
  const fromPeer = (source: BlobSource) => fetchDocuments(documentsOf(source), reference, platform);
  const documents =
    (known ? await peers?.attempt(known, fromPeer) : undefined) ??
    (await findCurrent(containerd, client, reference, platform)) ??
    (await fetchDocuments(client, reference, platform));
  const { topDigest, chosen, configBytes } = documents;
  const name = known || publish(topDigest);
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
  const diffIds = config.rootfs.diff_ids;
  const missing = await missingLayers(containerd, lease, manifest.layers, diffIds, report);
  const context = { ...host, client, lease, name, peers, followed, report, signal };
  await using downloads = startDownloads(missing, options, (layer) => fetchLayer(context, layer));
  followed.contents.resolve({ documents, arrival: downloads.arrival });
  const before = await imageIdOf(containerd, fullReference(reference));
  const missingAt = (position: number) => missing.find((layer) => layer === manifest.layers[position]);
  const { id, target } = await storeImage(
    containerd,
    lease,
    { config, configBytes, manifest: chosen, layers: manifest.layers },
    {
      arrival: async (position) => {
        const layer = missingAt(position);
        if (layer === undefined) return undefined;
        await downloads.arrival(layer.digest);
        report({ status: 'Extracting', id: shortId(layer.digest) });
        // As in dockerd, the contents tell the compression. Some tools write the wrong media type.
        return await findLayer(containerd, diffIds[position] ?? '', layer.digest);
      },
      unpacked: (position) => {
        const layer = missingAt(position);
        if (layer) report({ status: 'Pull complete', id: shortId(layer.digest) });
      },
      signal,
    },
  ).catch((error: unknown) => {
    signal.throwIfAborted(); // A failed download also interrupts the unpacking.
    throw error;
  });
  // A tag without its digest would pass for a local build.
  await putRecord(containerd, name, id, target, peers && (await keepForPeers(containerd, lease, documents, peers)));
  if (reference.digest === undefined) await putRecord(containerd, fullReference(reference), id, target);
  if (reference.digest === undefined) await putRecord(containerd, id, id, target, { [lastTagLabel]: nowText() });
  report({ status: `Digest: ${topDigest}` });
  const outcome = before === id ? 'Image is up to date for' : 'Downloaded newer image for';
  report({ status: `Status: ${outcome} ${familiarReference(reference)}` });
}

/** Stores the index, with which other hosts verify the manifest. @returns the labels of the repository digest's record. */
async function keepForPeers(
  containerd: Containerd,
  lease: Lease,
  { topDigest, index }: ImageDocuments,
  { login }: PullPeers,
): Promise<Record<string, string>> {
  if (index) await writeDocument(containerd, lease, topDigest, index, {});
  return { [loginLabel]: login, ...(index && { 'containerd.io/gc.ref.content.index': topDigest }) };
}

function documentsOf(source: BlobSource): DocumentSource {
  const document = async ({ digest }: { digest: string }): Promise<Buffer> => {
    const size = await source.wait(digest, () => {});
    if (size === undefined || size > maximumDocumentBytes) throw invalid(`${digest} is missing or too large`);
    const bytes = await buffer(source.read({ digest, size }));
    if (digestOf(bytes) !== digest) throw invalid(`verification failed for digest ${digest}`);
    return bytes;
  };
  const manifest = async (digest: string) => {
    const bytes = await document({ digest });
    return { mediaType: manifestType(bytes, ''), bytes };
  };
  return { document, manifest };
}

export async function fetchDocuments(
  client: DocumentSource,
  reference: Reference,
  platform: Platform | undefined,
): Promise<ImageDocuments> {
  const top = await client.manifest(reference.digest ?? reference.tag ?? 'latest');
  const topDigest = digestOf(top.bytes);
  if (reference.digest !== undefined && reference.digest !== topDigest) {
    throw invalid(`manifest verification failed for digest ${reference.digest}`);
  }
  const index = isIndex(top.mediaType) ? top.bytes : undefined;
  const chosen = index ? await platformManifest(client, reference, index, platform) : top;
  return { topDigest, index, chosen, configBytes: await client.document(parseManifest(chosen.bytes).config) };
}

async function imageIdOf(containerd: Containerd, name: string): Promise<string | undefined> {
  const { images } = await containerd.images.list({ filters: [`name==${JSON.stringify(name)}`] });
  return images[0]?.labels[skeinLabels.imageId.key];
}

async function platformManifest(
  client: DocumentSource,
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

async function missingLayers(
  containerd: Containerd,
  lease: Lease,
  layers: readonly Descriptor[],
  diffIds: readonly string[],
  report: Report,
): Promise<Descriptor[]> {
  const missing: Descriptor[] = [];
  const chain = chainIds(diffIds);
  for (const [position, layer] of layers.entries()) {
    const isUnpacked = await keepSnapshot(containerd, lease, chain[position] ?? '');
    const exists =
      isUnpacked && (await keepLayer(containerd, lease, layer.digest, diffIds[position] ?? '')) !== undefined;
    report({ status: exists ? 'Already exists' : 'Pulling fs layer', id: shortId(layer.digest) });
    if (!exists) missing.push(layer);
  }
  return missing;
}

/** Fetches a few layers at a time, in their order. The first failure ends the pull, and so does disposal. */
function startDownloads(
  layers: readonly Descriptor[],
  { registries, signal, end }: RunningPull,
  fetch: (layer: Descriptor) => Promise<void>,
): AsyncDisposable & { readonly arrival: (digest: string) => Promise<void> } {
  const downloads = new Map(layers.map((layer) => [layer.digest, { layer, ...Promise.withResolvers<void>() }]));
  const waiting = downloads.values();
  const work = async (): Promise<void> => {
    for (const { layer, resolve } of waiting) await fetch(layer).then(resolve);
  };
  const workers = Array.from({ length: registries.concurrentDownloads }, () => work().catch(end));
  return {
    arrival: (digest) => unlessAborted(downloads.get(digest)?.promise ?? Promise.resolve(), signal),
    [Symbol.asyncDispose]: async () => {
      end();
      await Promise.all(workers);
    },
  };
}
