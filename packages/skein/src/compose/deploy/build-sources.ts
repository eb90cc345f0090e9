/** The fingerprint of a build: it changes with everything that the builder's cache would notice. */
import { createHash } from 'node:crypto';
import type { EngineClient } from '../../base/engine-api/index.ts';
import { EngineError } from '../../base/engine-client/errors.ts';
import { familiarImage, imagePath } from '../../base/engine-client/images.ts';
import type { ComposeBuild } from '../read/schema.ts';
import type { PackedContext } from './build-context.ts';
import { ifFound } from './target.ts';

/** @returns the header `X-Registry-Auth` for an image's registry, if the user has credentials for it. */
export type Credentials = (image: string) => Readonly<Record<string, string>>;

/** @returns undefined if only a build can tell whether the sources have changed. */
export async function fingerprintOf(
  client: EngineClient,
  { args = {}, target, labels, pull, network, extra_hosts, secrets }: ComposeBuild,
  context: PackedContext,
  credentials: Credentials,
): Promise<string | undefined> {
  const names = imagesIn(context.dockerfile, args);
  if (names === undefined) return undefined;
  const images = await Promise.all(names.map((name) => identify(client, name, Boolean(pull), credentials)));
  if (images.includes(undefined)) return undefined;
  const [values, marks] = [args, labels ?? {}].map((map) => Object.entries(map).sort());
  const sources = [context.dockerfile, await context.digest(), images, values, marks];
  return createHash('sha256')
    .update(JSON.stringify([...sources, target, network, extra_hosts, secrets]))
    .digest('hex');
}

/** Under this fingerprint, the daemon remembers the latest build that a deployment gave a name to. */
export const nameFingerprint = (name: string): string =>
  createHash('sha256')
    .update(`name ${familiarImage(name)}`)
    .digest('hex');

/** @returns the ID of the image that was built under a fingerprint, if the daemon still has it. */
export const recallBuild = async (client: EngineClient, fingerprint: string) =>
  (await client.get(`/skein/builds/${fingerprint}`).catch(ifUnserved))?.Image;

export async function rememberBuild(client: EngineClient, Fingerprint: string, Image: string): Promise<void> {
  await client.post('/skein/builds', { body: { Fingerprint, Image } }).catch(ifUnserved);
}

/** dockerd lacks these routes, and docker.sock refuses them. */
function ifUnserved(error: unknown): undefined {
  if (error instanceof EngineError && [403, 404].includes(error.status)) return undefined;
  throw error;
}

/** Looks where the builders do. @returns undefined if the registry does not tell. The build then reports why. */
async function identify(client: EngineClient, name: string, pull: boolean, credentials: Credentials) {
  try {
    const local = pull ? undefined : await ifFound(client.get(`/images/${imagePath(name)}/json`));
    if (local) return local.Id;
    const headers = credentials(name);
    return (await client.get(`/distribution/${imagePath(name)}/json`, { headers })).Descriptor?.digest;
  } catch (error) {
    if (error instanceof EngineError) return undefined;
    throw error;
  }
}

/** @returns the images that a Dockerfile uses; undefined if it downloads files, or its names are not plain. */
export function imagesIn(dockerfile: string, args: Readonly<Record<string, string | null>>): string[] | undefined {
  if (/^#\s*escape\s*=/im.test(dockerfile)) return undefined;
  const text = dockerfile.replaceAll(/^[^\S\n]*(#.*)?\r?\n/gm, '').replaceAll(/\\[ \t]*\r?\n/g, '');
  const [variables, images] = [new Map<string, string>(), new Set<string>()];
  const stages: string[] = [];
  const expand = (word: string): string =>
    word
      .replace(/^"(.*)"$/, '$1')
      .replaceAll(/\$(\w+)|\$\{(\w+)(?::-([^$}]*))?\}/g, (all, bare?: string, braced?: string, fallback?: string) => {
        const value = variables.get(bare ?? braced ?? '');
        return value || (fallback ?? value ?? all);
      });
  const use = (name: string): void => {
    if (name !== 'scratch' && !stages.includes(name.toLowerCase())) images.add(name);
  };
  for (const line of text.split('\n')) {
    const [first = '', ...words] = line.trim().split(/\s+/);
    const instruction = first.toUpperCase();
    const [flags, rest] = [words.filter(isFlag), words.filter((word) => !isFlag(word))];
    if (instruction === 'ADD' && /:\/\/|@|\$/.test(rest.slice(0, -1).join(' '))) return undefined;
    if (instruction === 'ARG' && stages.length === 0)
      for (const [name = '', initial = ''] of rest.map((word) => word.split(/=(.*)/)))
        variables.set(name, args[name] ?? expand(initial));
    // A line of a here-document may begin with this word, too.
    if (instruction === 'FROM' && (rest.length === 1 || rest[1]?.toUpperCase() === 'AS')) {
      use(expand(rest[0] ?? ''));
      stages.push(rest[2]?.toLowerCase() ?? '');
    }
    if (instruction === 'COPY' || instruction === 'RUN')
      for (const [name] of flags.join(' ').matchAll(/(?<=(?:--|--mount=|,)from=)[^\s,]+/g))
        if (!/^\d+$/.test(name)) use(name);
  }
  return stages.length > 0 && [...images].every((name) => /^\w[\w./:@-]*$/.test(name)) ? [...images] : undefined;
}

const isFlag = (word: string): boolean => word.startsWith('--');
