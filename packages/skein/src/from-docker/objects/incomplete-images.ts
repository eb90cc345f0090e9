/**
 * Gets an image that dockerd runs but cannot save. With containerd's image store, it does not download a layer that it has
 * unpacked already from another archive.
 */
import { createHash } from 'node:crypto';
import { createWriteStream } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import * as z from 'zod';
import { errorText } from '../../base/index.ts';
import { makeDirectoryDurably } from '../../base/state/index.ts';
import { registryCredentials } from '../../cli/client/credentials.ts';
import { hostPlatform } from '../../runtime/container/index.ts';
import { type Engine, refusal } from './engine.ts';
import { archiveOfTop, loadImages, readMessages } from './image-archives.ts';
import { fileContents } from './image-files.ts';
import { holderLabel, type Image, imageShape } from './inventory.ts';
import type { Transfer } from './move.ts';

/** Marks the first layer of an image whose layers were merged. dockerd does not have that layer. */
export const mergedStep = { comment: 'layers merged by skein migrate' } as const;

/** dockerd's list shows the digest of such an image without its repositories. */
export async function digestsOf(engine: Engine, { Id, RepoDigests }: Image): Promise<string[]> {
  if (RepoDigests.every((digest) => digest.includes('@'))) return RepoDigests;
  return (await engine.find(`/images/${Id}/json`, imageShape))?.RepoDigests ?? [];
}

const platformShape = z.object({ os: z.string(), architecture: z.string(), variant: z.string().optional() });
const sampleShape = z.object({
  Id: z.string(),
  Config: z.looseObject({ Labels: z.record(z.string(), z.string()) }),
  /** Since API 1.48. */
  ImageManifestDescriptor: z.object({ platform: platformShape.nullish() }).nullish(),
});

/** A container that is never started. dockerd shows neither the settings nor the files of such an image in another way. */
interface Sample {
  readonly id: string;
  readonly platform: z.infer<typeof platformShape>;
  readonly settings: object;
}

const imageSettings = [
  ...['User', 'Env', 'Entrypoint', 'Cmd', 'WorkingDir', 'Volumes', 'ExposedPorts', 'StopSignal', 'Healthcheck'],
  ...['Shell', 'ArgsEscaped'],
];

async function createSample(engine: Engine, Image: string): Promise<Sample> {
  const body = { Image, Labels: { [holderLabel]: '' }, HostConfig: { NetworkMode: 'none' } };
  let hasCommand = true;
  const created = await engine.create('/containers/create', { body }).catch((error: unknown) => {
    if (!/no command specified/i.test(refusal(error))) throw error;
    hasCommand = false;
    return engine.create('/containers/create', { body: { ...body, Cmd: ['true'] } });
  });
  const { Id: id, Config, ImageManifestDescriptor } = await engine.get(`/containers/${created}/json`, sampleShape);
  const { [holderLabel]: _own, ...Labels } = Config.Labels;
  const kept = imageSettings.filter((name) => Config[name] && (hasCommand || name !== 'Cmd'));
  const settings = { ...Object.fromEntries(kept.map((name) => [name, Config[name]])), Labels };
  return { id, settings, platform: ImageManifestDescriptor?.platform ?? hostPlatform() };
}

/** Asks the image's registries, and then copies its files. @returns its ID in Skein. */
export async function recoverImage(transfer: Transfer, image: Image, name: string): Promise<string> {
  const { from, to } = transfer;
  const sample = await createSample(from, image.Id);
  try {
    const reasons = ['dockerd lacks the archives of its layers'];
    for (const digest of await digestsOf(from, image)) {
      transfer.progress(`pulling image ${digest}`);
      try {
        return await pull(to, digest, sample);
      } catch (error) {
        reasons.push(errorText(error));
      }
    }
    transfer.progress(`copying the files of image ${name} as one layer: ${reasons.join('; ')}`);
    return await merge(transfer, sample);
  } finally {
    await from.remove(`/containers/${sample.id}`, { v: true });
  }
}

async function pull(
  engine: Engine,
  digest: string,
  { platform: { os, architecture, variant } }: Sample,
): Promise<string> {
  const auth = registryCredentials(digest, process.env);
  const headers: Record<string, string> = auth === undefined ? {} : { 'X-Registry-Auth': auth };
  const query = { fromImage: digest, platform: [os, architecture, variant].filter(Boolean).join('/') };
  await readMessages((await engine.call('POST', '/images/create', { query, headers })).body);
  return (await engine.get(`/images/${digest}/json`, imageShape)).Id;
}

async function merge({ directory, from, to }: Transfer, { id, platform, settings }: Sample): Promise<string> {
  const path = join(directory, 'merged.tar');
  try {
    makeDirectoryDurably(directory);
    const hash = createHash('sha256');
    const files = (await from.call('GET', `/containers/${id}/export`)).body;
    files.on('data', (chunk: Buffer) => hash.update(chunk));
    await pipeline(files, createWriteStream(path, { mode: 0o600 }));
    const rootfs = { type: 'layers', diff_ids: [`sha256:${hash.digest('hex')}`] };
    const config = { ...platform, created: new Date().toISOString(), config: settings, rootfs, history: [mergedStep] };
    return await loadImages(to, archiveOfTop(Buffer.from(JSON.stringify(config)), 1, fileContents(path)));
  } finally {
    await rm(path, { force: true });
  }
}
