/** Loads the files of `--compose-file`: parses, interpolates, validates, resolves and merges them into one stack. */
import { dirname, isAbsolute, join, resolve } from 'node:path';
import { addAbortSignal } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { asObject, asText, type JsonObject } from '../../../client/json.ts';
import type { Context } from '../../../command/command.ts';
import { CommandError } from '../../../command/errors.ts';
import { keyValues } from '../../each.ts';
import { readEnvironmentFile } from '../../environment.ts';
import { readTextFile, textOf, warnerFor } from '../../text-file.ts';
import { droppedKeys } from './dropped.ts';
import { interpolate } from './interpolate.ts';
import { mergeFiles } from './merge.ts';
import { deprecatedOptions, forbiddenOptions, unsupportedOptions } from './options.ts';
import { type ComposeFile, type ComposeFileObject, type ComposeService, checkFile } from './schema.ts';
import type { Volume } from './short-syntax.ts';
import { readYaml } from './yaml.ts';

const newestVersion = 13;

/**
 * Loads the stack, and warns on standard error about options without effect. @throws CommandError in docker's words.
 */
export async function loadStack(context: Context, paths: readonly string[]): Promise<ComposeFile> {
  const [first] = paths;
  if (first === undefined) throw new CommandError('Specify a Compose file (with --compose-file)');
  const directory = first === '-' && paths.length === 1 ? process.cwd() : dirname(resolve(first));
  const sources: JsonObject[] = [];
  for (const path of paths) {
    try {
      sources.push(await readSource(context, path));
    } catch (error) {
      // Docker's words do not say which of several files is wrong.
      if (paths.length === 1 || !(error instanceof CommandError) || error.message.includes(nameOf(path))) throw error;
      throw new CommandError(`${nameOf(path)}: ${error.message}`, 1, { cause: error });
    }
  }
  checkVersions(sources);
  const files = sources.map((source, index) => {
    checkForbidden(source);
    const file = checkFile(interpolate(source, context.environment));
    droppedKeys(source).forEach(warnerFor(context, nameOf(paths[index] ?? '')));
    return resolved(file, directory, context);
  });
  const stack = files.reduce(mergeFiles);
  for (const line of [...listeningRemarks(stack), ...remarks(sources)]) context.err.write(`${line}\n`);
  for (const [name, { image }] of Object.entries(stack.services)) checkImage(name, image);
  return stack;
}

const nameOf = (path: string): string => (path === '-' ? 'standard input' : path);

async function readSource(context: Context, path: string): Promise<JsonObject> {
  const text =
    path === '-'
      ? textOf(context, nameOf(path), await buffer(addAbortSignal(context.signal, context.stdin)))
      : readTextFile(context, path);
  return readYaml(text, warnerFor(context, nameOf(path)));
}

/** Accepts version 3.x or no version. All are handled alike. */
function checkVersions(sources: readonly JsonObject[]): void {
  const [first, ...others] = sources.map(({ version }) => asText(version).replace(/^3?$/, `3.${newestVersion}`));
  const other = others.find((version) => version !== first);
  if (other !== undefined)
    throw new CommandError(`version mismatched between two composefiles : ${first} and ${other}`);
  const minor = /^3\.(\d+)$/.exec(first ?? '')?.[1];
  if (minor === undefined || Number(minor) > newestVersion)
    throw new CommandError(`unsupported Compose file version: ${first}`);
}

const servicesOf = (source: JsonObject): JsonObject[] => Object.values(asObject(source.services)).map(asObject);

function usedOptions(sources: readonly JsonObject[], options: readonly string[]): string[] {
  return options.filter((option) => sources.flatMap(servicesOf).some((service) => option in service)).sort();
}

const explained = (options: readonly string[], texts: Readonly<Record<string, string>>): string =>
  options.map((option) => `${option}: ${texts[option]}`).join('\n\n');

function checkForbidden(source: JsonObject): void {
  const found = usedOptions([source], Object.keys(forbiddenOptions));
  if (found.length > 0)
    throw new CommandError(`Compose file contains unsupported options:\n\n${explained(found, forbiddenOptions)}\n`);
}

/** Warnings for ports with a listen address, which services ignore. */
function listeningRemarks({ services }: ComposeFile): string[] {
  const ports = Object.values(services).flatMap((service) => service.ports ?? []);
  return ports.flatMap(({ address, published, target, protocol }) =>
    address
      ? [`ignoring IP-address (${address}:${published}:${target}/${protocol}) service will listen on '0.0.0.0'`]
      : [],
  );
}

function remarks(sources: readonly JsonObject[]): string[] {
  const unsupported = usedOptions(sources, unsupportedOptions);
  const deprecated = usedOptions(sources, Object.keys(deprecatedOptions));
  return [
    ...(unsupported.length > 0 ? [`Ignoring unsupported options: ${unsupported.join(', ')}\n`] : []),
    ...(deprecated.length > 0 ? [`Ignoring deprecated options:\n\n${explained(deprecated, deprecatedOptions)}\n`] : []),
  ];
}

/** `[host[:port]/]name[/name…][:tag][@digest]` (distribution/reference). */
const imageName =
  /^(?:[\w.-]+(?::\d+)?\/)?[a-z0-9]+(?:(?:\.|__?|-+|\/)[a-z0-9]+)*(?::\w[\w.-]{0,127})?(?:@[A-Za-z]\w*:[0-9a-f]{32,})?$/;

function checkImage(service: string, image: string | undefined): void {
  const invalid = (what: string) => new CommandError(`invalid image reference for service ${service}: ${what}`);
  if (!image) throw invalid('no image specified');
  if (imageName.test(image)) return;
  const path = image.includes('/') ? image.replace(/^[^/]*[.:][^/]*\//, '') : `library/${image}`;
  const [name = ''] = path.split(/[:@]/, 1);
  if (name !== name.toLowerCase())
    throw invalid(`invalid reference format: repository name (${name}) must be lowercase`);
  throw invalid('invalid reference format');
}

type Environment = Readonly<Record<string, string | undefined>>;

/** Fills in what depends on the context: variables, the file's directory, and names that default to the key. */
function resolved(file: ComposeFile, directory: string, context: Context): ComposeFile {
  const { environment } = context;
  return {
    ...file,
    services: mapValues(file.services, (service) => ({
      ...service,
      environment: environmentOf(service, directory, context),
      ...(service.volumes && { volumes: service.volumes.map((volume) => boundPath(volume, directory, environment)) }),
    })),
    networks: mapValues(file.networks, (network, name) => withExternalName('network', name, network)),
    volumes: mapValues(file.volumes, (volume, name) => {
      const conflict =
        volume.external?.external && (['driver', 'driver_opts', 'labels'] as const).find((key) => volume[key]);
      if (conflict)
        throw new CommandError(`conflicting parameters "external" and "${conflict}" specified for volume "${name}"`);
      return withExternalName('volume', name, volume);
    }),
    secrets: mapValues(file.secrets, (secret, name) => fileObject('secret', name, secret, directory)),
    configs: mapValues(file.configs, (config, name) => fileObject('config', name, config, directory)),
  };
}

function mapValues<From, To>(values: Record<string, From>, map: (value: From, name: string) => To): Record<string, To> {
  return Object.fromEntries(Object.entries(values).map(([name, value]) => [name, map(value, name)]));
}

/** @returns a service's environment; a variable without a value takes it from the command's environment. */
function environmentOf(
  { env_file: files = [], environment: own = {} }: ComposeService,
  directory: string,
  context: Context,
): Record<string, string | null> {
  const { environment } = context;
  const lines = files
    .flatMap((path) => readVariables(context, resolve(directory, path)))
    .filter((line) => line.includes('=') || environment[line] !== undefined);
  const variables = { ...keyValues(lines), ...own };
  return mapValues(variables, (value, name) => value || (environment[name] ?? value));
}

/** Compose v2 removes quotes and comments from the values of an env file. `docker stack deploy` does not. */
function readVariables(context: Context, path: string): string[] {
  const lines = readEnvironmentFile(context, path);
  const names = lines.flatMap((line) => /^([^=]+)=(?:(["']).*\2\s*$|.* #)/.exec(line)?.[1] ?? []);
  if (names.length > 0)
    warnerFor(
      context,
      path,
    )(`quotes and comments are part of the value of ${names.join(', ')}, unlike in docker compose`);
  return lines;
}

function boundPath(volume: Volume, directory: string, environment: Environment): Volume {
  if (volume.type !== 'bind') return volume;
  if (!volume.source) throw new CommandError('invalid mount config for type "bind": field Source must not be empty');
  const source = volume.source.startsWith('~') ? (environment.HOME ?? '~') + volume.source.slice(1) : volume.source;
  return { ...volume, source: isAbsolute(source) ? source : join(directory, source) };
}

interface Nameable {
  readonly name?: string | undefined;
  readonly external?: { readonly external: boolean; readonly name?: string | undefined } | undefined;
}

/** An external object has its explicit name, or else its key. */
function withExternalName<Item extends Nameable>(kind: string, key: string, item: Item): Item {
  if (!item.external?.external) return item;
  if (item.external.name && item.name)
    throw new CommandError(`${kind} ${key}: ${kind}.external.name and ${kind}.name conflict; only use ${kind}.name`);
  return { ...item, name: item.external.name ?? item.name ?? key };
}

function fileObject(
  kind: 'secret' | 'config',
  key: string,
  item: ComposeFileObject,
  directory: string,
): ComposeFileObject {
  if (item.external?.external) return withExternalName(kind, key, item);
  if (item.driver && item.file)
    throw new CommandError(`${kind} ${key}: ${kind}.driver and ${kind}.file conflict; only use ${kind}.driver`);
  return item.driver ? item : { ...item, file: resolve(directory, item.file ?? '') };
}
