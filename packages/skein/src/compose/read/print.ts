/** Writes a stack as one file, which deploys the same services. */
import { stringify } from 'yaml';
import type { Json, JsonObject } from '../../base/text/json.ts';
import { goDuration } from '../../base/time/duration.ts';
import type { Stack } from './load.ts';
import type { ComposeFileObject, ComposeService } from './schema.ts';
import { isMapping, mapValues } from './values.ts';

const durations =
  /^services\0[^\0]+\0(stop_grace_period|healthcheck\0(interval|timeout|start_\w+)|deploy\0\w+_(config|policy)\0(delay|monitor|window))$/;
/** `docker stack deploy` only reads these as text. */
const sizes = /^services\0[^\0]+\0deploy\0resources\0\w+\0memory$/;

/** @param escapes whether to double dollar signs, so that they are not replaced again. */
export function stackDocument(stack: Stack, escapes: boolean): JsonObject {
  const sections = {
    services: mapValues(stack.services, writtenService),
    networks: mapValues(stack.networks, withExternal),
    volumes: mapValues(stack.volumes, withExternal),
    secrets: mapValues(stack.secrets, writtenFile),
    configs: mapValues(stack.configs, writtenFile),
  };
  const filled = Object.entries(sections).filter(([key, items]) => key === 'services' || Object.keys(items).length > 0);
  const written = (value: unknown, path: string): Json => {
    if (typeof value === 'string') return escapes ? value.split('$').join('$$') : value;
    if (typeof value === 'number' && durations.test(path)) return goDuration(value);
    if (typeof value === 'number' && sizes.test(path)) return String(value);
    if (Array.isArray(value)) return value.map((item) => written(item, `${path}\0`));
    if (!isMapping(value)) return value as Json;
    const entries = Object.entries(value).filter(([, item]) => item !== undefined);
    entries.sort(([left], [right]) => (left < right ? -1 : 1));
    return Object.fromEntries(entries.map(([key, item]) => [key, written(item, `${path}\0${key}`)]));
  };
  return { name: stack.name, ...Object.fromEntries(filled.map(([key, items]) => [key, written(items, key)])) };
}

/** Quotes also what only YAML 1.1 would misread, such as `no` and `22:22`. */
export const yamlText = (document: JsonObject): string => stringify(document, { compat: 'yaml-1.1', lineWidth: 0 });

function writtenService({ environment = {}, ports, volumes, ...service }: ComposeService): object {
  return {
    ...service,
    ...(Object.keys(environment).length > 0 && { environment }),
    ports: ports?.map(({ address, ...port }) => ({ ...port, host_ip: address })),
    volumes: volumes?.map(({ isShort: _isShort, isRelative: _isRelative, ...volume }) => volume),
  };
}

function withExternal({ external, ...item }: Pick<ComposeFileObject, 'external'>): object {
  return external?.external ? { ...item, external: true } : item;
}

/** The value of a variable may be a password, and stays out of the output. */
function writtenFile(item: ComposeFileObject): object {
  return { ...withExternal(item), ...(item.environment !== undefined && { content: undefined }) };
}
