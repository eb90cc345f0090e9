/** Builds the images of a stack's services on the daemon. */
import { type Readable, Writable } from 'node:stream';
import { CommandError } from '../../base/command-error.ts';
import { familiarImage } from '../../base/engine-client/images.ts';
import { errorText } from '../../base/index.ts';
import { asObject, asText, type JsonObject, parseJson } from '../../base/json.ts';
import type { Context } from '../../cli/command/command.ts';
import { showMessages } from '../../cli/commands/messages.ts';
import { credentialHeaders } from '../../cli/commands/service/image.ts';
import type { ComposeBuild, ComposeFile } from '../read/schema.ts';
import { dockerfileName, packContext } from './build-context.ts';

/** The end of a quiet build's output that is shown if it fails, in characters. */
const keptOutput = 16 * 1024;

/** The results of the builds, as `NAME:TAG@ID`. Nodes get such an image from the managers. */
export class BuiltImages {
  readonly #byService = new Map<string, string>();
  readonly #byName = new Map<string, string>();

  /**
   * Services with the same `build` share one. The builder's cache gives unchanged sources the same ID again.
   * @param options a dry run names no image.
   */
  static async build(
    context: Context,
    { services }: ComposeFile,
    options: { readonly isQuiet: boolean; readonly isDryRun: boolean },
  ): Promise<BuiltImages> {
    const built = new BuiltImages();
    const ids = new Map<string, string>();
    const names: [name: string, id: string][] = [];
    for (const [service, { build, image = '' }] of Object.entries(services)) {
      if (!build) continue;
      const name = familiarImage(image.split('@', 1)[0] ?? '');
      const { tags = [], ...recipe } = build;
      const key = JSON.stringify(recipe);
      if (!ids.has(key)) context.out.write(`Building image ${name}\n`);
      const id = ids.get(key) ?? (await buildImage(context, service, build, options.isQuiet || options.isDryRun));
      ids.set(key, id);
      for (const tag of [name, ...tags]) names.push([familiarImage(tag), id]);
      built.#byService.set(service, `${name}@${id}`);
    }
    for (const [name, id] of names) {
      built.#byName.set(name, `${name}@${id}`);
      const colon = name.lastIndexOf(':');
      const query = { repo: name.slice(0, colon), tag: name.slice(colon + 1) };
      if (!options.isDryRun) await context.client.text('POST', `/images/${id}/tag`, { query });
    }
    return built;
  }

  /** @returns the image that was built for a service, or for another one under the name that it uses. */
  of(service: string, image: string): string | undefined {
    return this.#byService.get(service) ?? this.#byName.get(familiarImage(image));
  }
}

/** @returns the image's ID. */
async function buildImage(context: Context, service: string, build: ComposeBuild, isQuiet: boolean): Promise<string> {
  let [id, output] = ['', ''];
  const kept = new Writable({
    write: (piece: Buffer, _encoding, done) => {
      output = (output + piece.toString()).slice(-keptOutput);
      done();
    },
  });
  const { context: directory = '.' } = build;
  let archive: Readable | undefined;
  try {
    if (/^(?:[a-z][a-z0-9+.-]*:\/\/|git@)/i.test(directory))
      throw new CommandError(`Skein does not fetch ${directory}: clone it, and name its directory as the context`);
    const packed = await packContext({ ...build, context: directory });
    const headers = await registryHeaders(context, packed.dockerfile);
    archive = packed.open();
    const { body } = await context.client.call('POST', '/build', { query: queryOf(build), headers, stream: archive });
    await showMessages(body, isQuiet ? kept : context.out, (result) => {
      id = asText(result.ID) || id;
    });
    if (id === '') throw new CommandError('the daemon ended the build without an image');
    return id;
  } catch (error) {
    if (context.signal.aborted) throw error;
    context.err.write(output);
    // An unreadable file ends the request, whose error would blame the connection.
    const cause = archive?.errored ?? error;
    throw new CommandError(`failed to build service ${service}: ${errorText(cause)}`, 1, { cause });
  } finally {
    archive?.destroy();
  }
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
async function registryHeaders(context: Context, dockerfile: string): Promise<Record<string, string>> {
  const logins: JsonObject = {};
  for (const [, image = ''] of dockerfile.matchAll(/^[ \t]*FROM[ \t]+(?:--\S+[ \t]+)*(\S+)/gim)) {
    const encoded = (await credentialHeaders(context, image))['X-Registry-Auth'];
    if (encoded === undefined) continue;
    const login = asObject(parseJson(Buffer.from(encoded, 'base64url').toString()));
    logins[asText(login.serveraddress)] = login;
  }
  if (Object.keys(logins).length === 0) return {};
  // Node's base64url has no padding, which dockerd requires.
  const encoded = Buffer.from(JSON.stringify(logins)).toString('base64');
  return { 'X-Registry-Config': encoded.replaceAll('+', '-').replaceAll('/', '_') };
}
