/** Builds the images of a stack's services on the daemon. */

import { Readable } from 'node:stream';
import { CommandError } from '../../base/command-error.ts';
import { type EngineClient, parseAnswer, type RegistryAuth } from '../../base/engine-api/index.ts';
import { EngineError } from '../../base/engine-client/errors.ts';
import { familiarImage } from '../../base/engine-client/images.ts';
import { errorText } from '../../base/index.ts';
import { inputLimits } from '../../base/input/limited.ts';
import { dataOf } from '../convert/objects.ts';
import type { ComposeBuild, ComposeFile } from '../read/schema.ts';
import { dockerfileName, type PackedContext, packContext, subdirectory } from './build-context.ts';
import { type Credentials, fingerprintOf, nameFingerprint, recallBuild, rememberBuild } from './build-sources.ts';
import { needsBuildKit } from './build-syntax.ts';
import type { Target } from './target.ts';

/** The results of the builds, as `NAME:TAG@ID`. Nodes get such an image from the managers. */
export class BuiltImages {
  readonly #byService = new Map<string, string>();
  readonly #byName = new Map<string, string>();

  /** Services with the same `build` share one. Unchanged sources give the same ID again. */
  static async build(
    target: Target,
    { services, secrets }: ComposeFile,
    credentials: Credentials,
  ): Promise<BuiltImages> {
    const built = new BuiltImages();
    const ids = new Map<string, string>();
    const names: GivenName[] = [];
    for (const [service, { build, image = '' }] of Object.entries(services)) {
      if (!build) continue;
      const name = familiarImage(image.split('@', 1)[0] ?? '');
      const { tags = [], ...recipe } = build;
      const key = JSON.stringify(recipe);
      const id = ids.get(key) ?? (await provideImage(target, build, { service, name, credentials, secrets }));
      ids.set(key, id);
      for (const tag of [name, ...tags]) names.push({ name: familiarImage(tag), id, service });
      built.#byService.set(service, `${name}@${id}`);
    }
    for (const warning of sharedNameWarnings(names)) target.reporter.warn(warning);
    for (const { name, id } of names) {
      built.#byName.set(name, `${name}@${id}`);
      if (target.isDryRun) continue;
      await rememberBuild(target.client, nameFingerprint(name), id);
      await tagImage(target.client, id, name);
    }
    return built;
  }

  /** @returns the image that was built for a service, or for another one under the name that it uses. */
  of(service: string, image: string): string | undefined {
    return this.#byService.get(service) ?? this.#byName.get(familiarImage(image));
  }
}

/** A name that a service gives to the image that it has built. */
interface GivenName {
  readonly name: string;
  readonly id: string;
  readonly service: string;
}

/** A copied service often keeps the `image` of its original by mistake. */
export function sharedNameWarnings(names: readonly GivenName[]): string[] {
  return [...Map.groupBy(names, ({ name }) => name)].flatMap(([name, given]) => {
    if (new Set(given.map(({ id }) => id)).size < 2) return [];
    const services = [...new Set(given.map(({ service }) => service))];
    return `WARNING: services ${services.join(', ')} build different images under the name ${name}. Each runs its own, but the name means the image of ${services.at(-1)}: give each build its own name`;
  });
}

/** @param name with a tag. */
export function tagImage(client: EngineClient, id: string, name: string): Promise<void> {
  const colon = name.lastIndexOf(':');
  return client.send(`/images/${id}/tag`, { query: { repo: name.slice(0, colon), tag: name.slice(colon + 1) } });
}

/** @throws Error */
export function packSources({ context = '.', ...build }: ComposeBuild): Promise<PackedContext> {
  if (/^(?:[a-z][a-z0-9+.-]*:\/\/|git@)/i.test(context))
    throw new CommandError(`Skein does not fetch ${context}: clone it, and name its directory as the context`);
  return packContext({ ...build, context });
}

interface Building {
  readonly service: string;
  /** Of the image. */
  readonly name: string;
  readonly credentials: Credentials;
  readonly secrets: ComposeFile['secrets'];
}

/** Builds an image, unless the daemon has the one of these sources. Its cache may be gone. @returns the image's ID. */
async function provideImage(target: Target, build: ComposeBuild, building: Building): Promise<string> {
  const { client, reporter, signal } = target;
  const read = async () => {
    const packed = await packSources(build);
    return { packed, fingerprint: await fingerprintOf(client, build, packed, building.credentials) };
  };
  try {
    const { packed, fingerprint } = await read();
    const known = fingerprint && !build.no_cache && (await recallBuild(client, fingerprint));
    reporter.say(known ? `Image ${building.name} is up to date` : `Building image ${building.name}`);
    if (known) return known;
    const id = await buildImage(target, build, packed, building);
    // The sources may have changed during the build.
    if (fingerprint && fingerprint === (await read()).fingerprint) await rememberBuild(client, fingerprint, id);
    return id;
  } catch (cause) {
    if (signal.aborted) throw cause;
    throw new CommandError(`failed to build service ${building.service}: ${errorText(cause)}`, 1, { cause });
  }
}

/** @returns the image's ID. */
export async function buildImage(
  { client, reporter, signal }: Pick<Target, 'client' | 'reporter' | 'signal'>,
  build: ComposeBuild,
  packed: PackedContext,
  { service, credentials, secrets }: Omit<Building, 'name'>,
): Promise<string> {
  let archive: Readable | undefined;
  try {
    const headers = registryHeaders(credentials, packed.dockerfile);
    const values = secretsOf(build, secrets);
    const classic = () => {
      archive = packed.open();
      return { query: queryOf(build), stream: archive };
    };
    const buildKit = () => {
      const context = packed.openNested();
      archive = context;
      async function* body(): AsyncGenerator<Buffer> {
        yield values;
        yield* context;
      }
      const own = { version: '2', progress: 'plain', contextsubdir: subdirectory, secretbytes: String(values.length) };
      return { query: { ...queryOf(build), ...own }, stream: Readable.from(body(), { objectMode: false }) };
    };
    // What the classic builder can build keeps its image ID, so that an upgrade of Skein restarts no service.
    const both = needsBuildKit(packed.dockerfile) ? [buildKit, classic] : [classic, buildKit];
    const missing: string[] = [];
    for (const builder of build.secrets?.length ? [buildKit] : both) {
      const reply = await client.call('POST', '/build', { ...builder(), headers }).catch((error: unknown) => {
        if (!(error instanceof EngineError) || error.status !== 501) throw error;
        archive?.destroy();
        missing.push(error.reason);
      });
      if (reply === undefined) continue;
      for (const reason of missing) reporter.warn(`building ${service} with the other builder: ${reason}`);
      return await reporter.build(reply.body);
    }
    throw new CommandError(missing.join('\n'));
  } catch (error) {
    // An unreadable file ends the request, whose error would blame the connection.
    throw signal.aborted ? error : (archive?.errored ?? error);
  } finally {
    archive?.destroy();
  }
}

/** @returns the JSON of a build's secrets, by their IDs in the Dockerfile. */
function secretsOf(build: ComposeBuild, defined: ComposeFile['secrets']): Buffer {
  const values = (build.secrets ?? []).map(({ source, target }) => {
    const secret = defined[source];
    if (secret === undefined) throw new CommandError(`undefined secret "${source}": add it to the file's secrets`);
    return [target || source, dataOf(source, secret, inputLimits.buildSecret)];
  });
  return Buffer.from(JSON.stringify(Object.fromEntries(values)));
}

/** @returns the stack without the secrets that only builds use. They do not belong in the swarm. */
export function withoutBuildSecrets<Stack extends ComposeFile>(stack: Stack): Stack {
  const all = Object.values(stack.services);
  const dropped = new Set(all.flatMap(({ build }) => build?.secrets ?? []).map(({ source }) => source));
  for (const { source } of all.flatMap(({ secrets = [] }) => secrets)) dropped.delete(source);
  return { ...stack, secrets: Object.fromEntries(Object.entries(stack.secrets).filter(([key]) => !dropped.has(key))) };
}

function queryOf({ args = {}, labels, target, no_cache, pull, network, extra_hosts }: ComposeBuild) {
  return {
    dockerfile: dockerfileName,
    buildargs: JSON.stringify(Object.fromEntries(Object.entries(args).filter(([, value]) => value !== null))),
    labels: labels && JSON.stringify(labels),
    target,
    nocache: no_cache,
    pull,
    networkmode: network,
    extrahosts: extra_hosts,
  };
}

/** @returns the user's credentials for the registries of the base images. */
function registryHeaders(credentials: Credentials, dockerfile: string): Record<string, string> {
  const logins: Record<string, RegistryAuth> = {};
  for (const [, image = ''] of dockerfile.matchAll(/^[ \t]*FROM[ \t]+(?:--\S+[ \t]+)*(\S+)/gim)) {
    const encoded = credentials(image)['X-Registry-Auth'];
    if (encoded === undefined) continue;
    const login = parseAnswer<RegistryAuth>(Buffer.from(encoded, 'base64url').toString()) ?? {};
    logins[login.serveraddress ?? ''] = login;
  }
  if (Object.keys(logins).length === 0) return {};
  // Node's base64url has no padding, which dockerd requires.
  const encoded = Buffer.from(JSON.stringify(logins)).toString('base64');
  return { 'X-Registry-Config': encoded.replaceAll('+', '-').replaceAll('/', '_') };
}
