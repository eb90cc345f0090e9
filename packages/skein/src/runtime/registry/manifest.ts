/** The documents of an image: descriptors, manifests, indexes and configs of the OCI image-spec and Docker's schema 2. */
import { createHash } from 'node:crypto';
import * as z from 'zod';
import { invalid } from '../../base/index.ts';
import { goElement, goObject } from '../../base/text/go-json.ts';

export const mediaTypes = {
  dockerManifest: 'application/vnd.docker.distribution.manifest.v2+json',
  dockerManifestList: 'application/vnd.docker.distribution.manifest.list.v2+json',
  dockerConfig: 'application/vnd.docker.container.image.v1+json',
  dockerLayer: 'application/vnd.docker.image.rootfs.diff.tar',
  dockerLayerGzip: 'application/vnd.docker.image.rootfs.diff.tar.gzip',
  ociManifest: 'application/vnd.oci.image.manifest.v1+json',
  ociConfig: 'application/vnd.oci.image.config.v1+json',
  ociIndex: 'application/vnd.oci.image.index.v1+json',
  ociLayer: 'application/vnd.oci.image.layer.v1.tar',
  ociLayerGzip: 'application/vnd.oci.image.layer.v1.tar+gzip',
  ociLayerZstd: 'application/vnd.oci.image.layer.v1.tar+zstd',
} as const;

/** Size limit for manifests and configs, which are read into memory (distribution's maximum manifest size). */
export const maximumDocumentBytes = 4 * 1024 * 1024;

const digest = z.string().regex(/^sha256:[0-9a-f]{64}$/);

const text = z.string().optional();
const number = z.number().optional();
const strings = z.array(goElement).nullish();
const labels = z.record(z.string(), goElement).nullish();

const descriptor = goObject({
  mediaType: z.string().default(''),
  digest,
  size: z.number().int().nonnegative(),
  platform: goObject({ architecture: z.string().default(''), os: z.string().default(''), variant: text }).optional(),
  annotations: labels,
});
export type Descriptor = Pick<z.infer<typeof descriptor>, 'mediaType' | 'digest' | 'size' | 'platform' | 'annotations'>;

const descriptors = z.array(descriptor).max(1024).default([]);
const manifest = goObject({ mediaType: text, config: descriptor, layers: descriptors });
export type Manifest = z.infer<typeof manifest>;

const index = goObject({ mediaType: text, manifests: descriptors });
export type Index = z.infer<typeof index>;

const processConfig = goObject({
  User: z.string().nullish(),
  Env: strings,
  Entrypoint: strings,
  Cmd: strings,
  WorkingDir: z.string().nullish(),
  Labels: labels,
  Volumes: z.record(z.string(), z.unknown()).nullish(),
  ExposedPorts: z.record(z.string(), z.unknown()).nullish(),
  StopSignal: z.string().nullish(),
  OnBuild: strings,
  Shell: strings,
  Healthcheck: goObject({
    Test: strings,
    Interval: number,
    Timeout: number,
    Retries: number,
    StartPeriod: number,
    StartInterval: number,
  }).nullish(),
});
/** The process part of an image's config: Docker's `Config`. */
export type ImageProcessConfig = z.infer<typeof processConfig>;

const history = goObject({
  created: text,
  created_by: text,
  author: text,
  comment: text,
  empty_layer: z.boolean().optional(),
});

const imageConfig = goObject({
  architecture: z.string().default(''),
  os: z.string().default('linux'),
  variant: text,
  created: z.string().nullish(),
  author: text,
  comment: text,
  container: text,
  docker_version: text,
  config: processConfig.nullish(),
  container_config: z.record(z.string(), z.unknown()).nullish(),
  rootfs: goObject({ type: z.string().default('layers'), diff_ids: z.array(digest).max(1024).default([]) }),
  history: z.array(history).nullish(),
});
export type ImageConfig = z.infer<typeof imageConfig>;

/** @throws SkeinError InvalidArgument that names the wrong member. */
export function parse<T>(schema: z.ZodType<T>, bytes: Uint8Array, what: string): T {
  try {
    return schema.parse(JSON.parse(Buffer.from(bytes).toString('utf8')));
  } catch (cause) {
    const [issue] = cause instanceof z.ZodError ? cause.issues : [];
    const reason = issue ? [issue.path.join('.'), issue.message].filter(Boolean).join(': ') : 'it is not JSON';
    throw invalid(`${what} is malformed: ${reason}`, cause);
  }
}

const anyManifest = goObject({ schemaVersion: number, mediaType: text, manifests: z.array(z.unknown()).optional() });
const manifestTypes: readonly unknown[] = [
  mediaTypes.ociIndex,
  mediaTypes.dockerManifestList,
  mediaTypes.ociManifest,
  mediaTypes.dockerManifest,
];

/**
 * Registries that are made of static files send any `Content-Type`.
 * @returns the media type of a manifest or index. @throws SkeinError InvalidArgument for other documents.
 */
export function manifestType(bytes: Uint8Array, contentType: string): string {
  const declared = contentType.split(';', 1)[0]?.trim() ?? '';
  const { schemaVersion, mediaType = '', manifests } = parse(anyManifest, bytes, `image manifest (${declared})`);
  if (schemaVersion === 1)
    throw invalid(
      'the image has a manifest of schema 1, which Docker has removed: push it again with a current client',
    );
  const known = [declared, mediaType].find((type) => manifestTypes.includes(type));
  return known ?? (manifests ? mediaTypes.ociIndex : mediaTypes.ociManifest);
}

export const parseManifest = (bytes: Uint8Array): Manifest => parse(manifest, bytes, 'image manifest');
export const parseIndex = (bytes: Uint8Array): Index => parse(index, bytes, 'image index');
export const parseImageConfig = (bytes: Uint8Array): ImageConfig => parse(imageConfig, bytes, 'image config');

/** @returns whether a media type is an index or a manifest list. */
export function isIndex(mediaType: string): boolean {
  return mediaType === mediaTypes.ociIndex || mediaType === mediaTypes.dockerManifestList;
}

/** @returns the digest of a document, `sha256:…`. */
export function digestOf(bytes: Uint8Array | string): string {
  return `sha256:${createHash('sha256').update(bytes).digest('hex')}`;
}

/** @returns the chain IDs of a list of layers (OCI image-spec config.md, "Layer ChainID"). */
export function chainIds(diffIds: readonly string[]): string[] {
  const chain: string[] = [];
  for (const diffId of diffIds) {
    const parent = chain.at(-1);
    chain.push(parent === undefined ? diffId : digestOf(`${parent} ${diffId}`));
  }
  return chain;
}

/** This machine's platform, with Go's names. */
export function hostPlatform(): { os: 'linux'; architecture: string } {
  const names: Partial<Record<NodeJS.Architecture, string>> = { x64: 'amd64', ia32: '386' };
  return { os: 'linux', architecture: names[process.arch] ?? process.arch };
}
