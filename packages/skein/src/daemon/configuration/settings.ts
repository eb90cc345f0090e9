/** Combines configuration file, flags and defaults. */

import { decodeText, didYouMean, errorText, invalid, type SkeinError } from '../../base/index.ts';
import { inputLimits, readLimited } from '../../base/input/limited.ts';
import { checked } from './checked.ts';
import { dockerKeys } from './docker-keys.ts';
import { flagOf, flagValues, type GivenFlags } from './flags.ts';
import { type Key, keys, type Settings } from './keys.ts';

export const defaultConfigFile = '/etc/skein/daemon.json';

/** Where settings come from. */
export interface ConfigurationSource {
  /** undefined: the default file, which may be missing. */
  readonly configFile: string | undefined;
  readonly flags: GivenFlags;
}

/** Keys whose members in the file and in flags are combined, as in dockerd. */
const combined: ReadonlySet<string> = new Set(['runtimes']);
const supported = new Map<string, Key>(Object.entries(keys));

/** @throws SkeinError InvalidArgument that names file, key, value and remedy. */
export function readSettings({ configFile, flags }: ConfigurationSource): Settings {
  const given = flagValues(flags);
  const path = configFile ?? defaultConfigFile;
  const inFile = fileValues(path, configFile !== undefined);
  const twice = [...given].filter(([name]) => inFile.has(name) && !combined.has(name));
  if (twice.length > 0) {
    const shown = twice.map(
      ([name, value]) => `${name}: (from flag: ${show(value)}, from file: ${show(inFile.get(name))})`,
    );
    throw fileError(
      path,
      `the following directives are specified both as a flag and in the configuration file: ${shown.join(', ')}`,
    );
  }
  const settings = [...supported].map(([name, { initial }]) => {
    const [flag, file] = [given.get(name), inFile.get(name)];
    if (combined.has(name)) return [name, { ...(file as object), ...(flag as object) }];
    return [name, flag ?? file ?? initial];
  });
  return Object.fromEntries(settings) as Settings;
}

/** Reads the file again. @returns the settings to use from now on, and the changed keys that need a restart. */
export function reloadSettings(
  source: ConfigurationSource,
  current: Settings,
): { settings: Settings; needRestart: string[] } {
  const fresh = readSettings(source);
  const names = Object.keys(keys) as (keyof Settings)[];
  const isChanged = (name: keyof Settings): boolean => show(fresh[name]) !== show(current[name]);
  const reloaded = names.filter((name) => keys[name].reloads).map((name) => [name, fresh[name]]);
  return {
    settings: { ...current, ...Object.fromEntries(reloaded) },
    needRestart: names.filter((name) => !keys[name].reloads && isChanged(name)),
  };
}

/** @returns the checked values of a configuration file. */
function fileValues(path: string, isRequired: boolean): Map<string, unknown> {
  const values = new Map<string, unknown>();
  const unknown: string[] = [];
  for (const [name, value] of Object.entries(readConfigFile(path, isRequired))) {
    const key = supported.get(name);
    const other = dockerKeys[name];
    const fail = (problem: string): SkeinError => fileError(path, `${name}: ${problem} (found ${show(value)})`);
    if ((value === null && (key ?? other)) || (key && isEmpty(key, value))) continue;
    if (key) values.set(name, checked(key.schema, value, fail));
    else if (other?.state === 'harmless') checked(other.schema, value, fail);
    else if (other) throw fileError(path, `${name} is not supported: ${other.note}`);
    else unknown.push(`${name}${didYouMean(name, supported.keys())}`);
  }
  if (unknown.length === 0) return values;
  throw fileError(path, `the following directives don't match any configuration option: ${unknown.join(', ')}`);
}

/** dockerd reads null and empty values as no value, and generated files have them. An empty list may have a meaning. */
function isEmpty(key: Key, value: unknown): boolean {
  if (value === '') return flagOf(key).kind === 'string';
  const isEmptyList = Array.isArray(value) && value.length === 0;
  return isEmptyList && key.schema.safeParse(value).error?.issues[0]?.code === 'too_small';
}

/** @returns the file's members, with those of `proxies` beside the others. */
export function readConfigFile(path: string, isRequired: boolean): Record<string, unknown> {
  let text: string;
  try {
    text = decodeText(readLimited(path, inputLimits.settings));
  } catch (cause) {
    if (!isRequired && (cause as NodeJS.ErrnoException).code === 'ENOENT') return {};
    throw fileError(path, errorText(cause), cause);
  }
  if (text.trim() === '') return {};
  let json: unknown;
  try {
    json = JSON.parse(text);
  } catch (cause) {
    throw fileError(path, `invalid JSON: ${errorText(cause)}`, cause);
  }
  if (!isObject(json)) throw fileError(path, 'invalid JSON: expected an object such as {"labels": ["disk=ssd"]}');
  const { proxies = {}, ...rest } = json;
  if (!isObject(proxies)) throw fileError(path, 'proxies: expected an object such as {"http-proxy": "http://…"}');
  return { ...rest, ...proxies };
}

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** Hides passwords in URLs. */
export const show = (value: unknown): string => (JSON.stringify(value) ?? '').replace(/(:\/\/)[^/@\s"]*@/g, '$1xxxxx@');

function fileError(path: string, problem: string, cause?: unknown): SkeinError {
  return invalid(`unable to configure the daemon with file ${path}: ${problem}`, cause);
}
