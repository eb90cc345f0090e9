/** Fills in what depends on the place of a file: absolute paths, and names that default to the key. */
import { isAbsolute, join, posix, resolve } from 'node:path';
import { CommandError } from '../../base/command-error.ts';
import type { ComposeFile, ComposeFileObject, ComposeService } from './schema.ts';
import type { Volume } from './short-syntax.ts';
import type { Lookup } from './template.ts';
import { mapValues } from './values.ts';

export function resolvedFile(file: ComposeFile, directory: string, variables: Lookup, compose: boolean): ComposeFile {
  const resolved = {
    ...file,
    services: mapValues(file.services, (service) => resolvedService(service, directory, variables)),
    secrets: mapValues(file.secrets, (secret, name) => fileObject('secret', name, secret, directory, variables)),
    configs: mapValues(file.configs, (config, name) => fileObject('config', name, config, directory, variables)),
  };
  return compose ? { ...resolved, services: mapValues(resolved.services, withCleanTargets) } : resolved;
}

/** This follows the merge, because `o` and `device` may come from different files. */
export function withBoundDevices(file: ComposeFile, directory: string, variables: Lookup): ComposeFile {
  return {
    ...file,
    volumes: mapValues(file.volumes, (volume) => {
      const { o, device } = volume.driver_opts ?? {};
      if (o !== 'bind' || !device || (volume.driver ?? 'local') !== 'local') return volume;
      return {
        ...volume,
        driver_opts: { ...volume.driver_opts, device: resolve(directory, withHome(device, variables)) },
      };
    }),
  };
}

/** Files are merged by target, and `/data/` is `/data`. */
function withCleanTargets(service: ComposeService): ComposeService {
  const volumes = service.volumes?.map((volume) =>
    volume.target ? { ...volume, target: posix.normalize(volume.target).replace(/(?<=.)\/$/, '') } : volume,
  );
  return volumes ? { ...service, volumes } : service;
}

/** This follows the merge, in which a name from one file must not lose to the default of another. */
export function withExternalNames(file: ComposeFile): ComposeFile {
  return {
    ...file,
    networks: mapValues(file.networks, (network, name) => withExternalName('network', name, network)),
    volumes: mapValues(file.volumes, (volume, name) => {
      const conflict =
        volume.external?.external && (['driver', 'driver_opts', 'labels'] as const).find((key) => volume[key]);
      if (conflict)
        throw new CommandError(`conflicting parameters "external" and "${conflict}" specified for volume "${name}"`);
      return withExternalName('volume', name, volume);
    }),
    secrets: mapValues(file.secrets, (secret, name) => withExternalName('secret', name, secret)),
    configs: mapValues(file.configs, (config, name) => withExternalName('config', name, config)),
  };
}

function resolvedService(service: ComposeService, directory: string, variables: Lookup): ComposeService {
  const { volumes, env_file, label_file, build, security_opt } = service;
  const absolute = (path: string) => resolve(directory, withHome(path, variables));
  const isLocal = build?.context !== undefined && !/^([a-z]+:\/\/|git@|github\.com\/)/.test(build.context);
  return {
    ...service,
    ...(volumes && { volumes: volumes.map((volume) => boundPath(volume, directory, variables)) }),
    ...(env_file && { env_file: env_file.map((file) => ({ ...file, path: absolute(file.path) })) }),
    ...(label_file && { label_file: label_file.map(absolute) }),
    ...(security_opt && {
      security_opt: security_opt.map((option) =>
        option.replace(/^seccomp[=:](?!unconfined$|builtin$)(.+)/, (_all, path) => `seccomp=${absolute(path)}`),
      ),
    }),
    ...(isLocal && { build: { ...build, context: absolute(build.context ?? '') } }),
  };
}

const withHome = (path: string, variables: Lookup): string =>
  /^~(\/|$)/.test(path) ? (variables('HOME') ?? '~') + path.slice(1) : path;

function boundPath(volume: Volume, directory: string, variables: Lookup): Volume {
  if (volume.type !== 'bind') return volume;
  if (!volume.source) throw new CommandError('invalid mount config for type "bind": field Source must not be empty');
  const source = volume.source.startsWith('~') ? (variables('HOME') ?? '~') + volume.source.slice(1) : volume.source;
  return isAbsolute(source) ? { ...volume, source } : { ...volume, source: join(directory, source), isRelative: true };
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
  return { ...item, external: { external: true }, name: item.external.name ?? item.name ?? key };
}

function fileObject(
  kind: 'secret' | 'config',
  key: string,
  item: ComposeFileObject,
  directory: string,
  variables: Lookup,
): ComposeFileObject {
  if (item.external?.external) return item;
  if (item.driver && item.file)
    throw new CommandError(`${kind} ${key}: ${kind}.driver and ${kind}.file conflict; only use ${kind}.driver`);
  if (item.environment !== undefined) {
    const content = variables(item.environment);
    return content === undefined ? item : { ...item, content };
  }
  return item.file === undefined ? item : { ...item, file: resolve(directory, withHome(item.file, variables)) };
}
