/** Gets a managed plugin's config and root file system: from a registry, or from an archive. */
import { lstat, mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ifCode, invalid, shortId } from '../../../base/index.ts';
import { applyTimeoutMs, type Containerd, fromContainerd } from '../../containerd/client.ts';
import { layerMediaType } from '../../images/archive.ts';
import { openLease, writeBlob } from '../../images/content.ts';
import { fetchDocuments } from '../../images/pull.ts';
import type { RepositoryClient } from '../../registry/client.ts';
import { type Descriptor, maximumDocumentBytes, parseManifest } from '../../registry/manifest.ts';
import { familiarReference, type Reference } from '../../registry/references.ts';
import { padded } from '../files/padding.ts';
import type { PullProgress } from '../types.ts';
import { configType, type PluginConfig, parseConfig } from './config.ts';

export interface RemotePlugin {
  readonly config: PluginConfig;
  readonly digest: string;
  readonly layers: readonly Descriptor[];
}

/** @throws SkeinError InvalidArgument if it is an image, or a plugin of another kind. */
export async function readRemote(client: RepositoryClient, reference: Reference): Promise<RemotePlugin> {
  const { topDigest, chosen, configBytes } = await fetchDocuments(client, reference, undefined);
  const { config, layers } = parseManifest(chosen.bytes);
  if (config.mediaType !== configType)
    throw invalid(
      `did not find plugin config for specified reference ${familiarReference(reference)}: it is not a plugin`,
    );
  return { config: parseConfig(configBytes), digest: topDigest, layers };
}

/** @yields Docker's progress lines. */
export async function* download(
  containerd: Containerd,
  client: RepositoryClient,
  { layers, digest }: RemotePlugin,
  rootfs: string,
): AsyncGenerator<PullProgress> {
  for (const layer of layers) {
    yield { status: 'Downloading', id: shortId(layer.digest) };
    await unpack(containerd, client.blob(layer), rootfs, layer);
    yield { status: 'Complete', id: shortId(layer.digest) };
  }
  yield { status: `Digest: ${digest}` };
}

/** Unpacks the context of `plugin create`, which has `config.json` and `rootfs`. @throws SkeinError InvalidArgument. */
export async function unpackContext(
  containerd: Containerd,
  archive: AsyncIterable<Uint8Array>,
  directory: string,
): Promise<PluginConfig> {
  await unpack(containerd, padded(archive), directory);
  const [config, rootfs] = await Promise.all(
    ['config.json', 'rootfs'].map((name) => lstat(join(directory, name)).catch(ifCode('ENOENT'))),
  );
  if (!config?.isFile() || config.size > maximumDocumentBytes)
    throw invalid('config not found: the directory needs a file config.json');
  if (!rootfs?.isDirectory()) throw invalid('no rootfs found: the directory needs a directory rootfs');
  return parseConfig(await readFile(join(directory, 'config.json')));
}

/** containerd checks the digest, and keeps the archive's paths inside the directory. */
async function unpack(
  containerd: Containerd,
  archive: AsyncIterable<Uint8Array>,
  directory: string,
  expected: Partial<Descriptor> = {},
): Promise<void> {
  await using lease = await openLease(containerd);
  const { digest, size, head } = await writeBlob(containerd, lease, expected, archive);
  await mkdir(directory, { recursive: true, mode: 0o755 });
  const diff = { mediaType: layerMediaType(head), digest, size: BigInt(size) };
  const mounts = [{ type: 'bind', source: directory, options: ['rbind', 'rw'] }];
  await containerd.diff.apply({ diff, mounts }, { timeoutMs: applyTimeoutMs }).catch((error: unknown) => {
    throw invalid(`cannot unpack the plugin: ${fromContainerd(error).message}`, error);
  });
}
