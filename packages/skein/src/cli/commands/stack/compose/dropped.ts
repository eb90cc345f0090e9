/** Keys that a stack file may have, but that change nothing. Docker drops them without a word. */
import { asList, asObject, type Json, type JsonObject } from '../../../client/json.ts';

/** The keys that count, for mappings in which the schema accepts any key. */
const mountKeys: Readonly<Record<string, readonly string[]>> = {
  bind: ['propagation'],
  volume: ['nocopy', 'subpath'],
  image: ['subpath'],
  tmpfs: ['size'],
  cluster: [],
};
const fileKeys = ['source', 'target', 'uid', 'gid', 'mode'];

/** @param source a valid file. @returns a message for each such key. */
export function droppedKeys(source: JsonObject): string[] {
  return Object.entries(asObject(source.services)).flatMap(([name, service]) =>
    droppedOf(asObject(service)).map(([path, why]) => `services.${name}.${path} is ignored: ${why}`),
  );
}

type Dropped = [path: string, why: string];

function droppedOf(service: JsonObject): Dropped[] {
  const conditions = Object.entries(asObject(service.depends_on)).map(
    ([other]): Dropped => [
      `depends_on.${other}`,
      `services start in any order, so the program must wait for ${other} itself`,
    ],
  );
  const addresses = Object.entries(asObject(service.networks)).flatMap(([network, attachment]) =>
    ['ipv4_address', 'ipv6_address']
      .filter((key) => key in asObject(attachment))
      .map(
        (key): Dropped => [`networks.${network}.${key}`, 'the swarm assigns addresses, so use the name of the service'],
      ),
  );
  const mounts = asList(service.volumes).flatMap((mount, index) =>
    Object.entries(mountKeys).flatMap(([kind, known]) =>
      others(`volumes.${index}.${kind}`, asObject(mount)[kind], known),
    ),
  );
  const files = ['secrets', 'configs'].flatMap((kind) =>
    asList(service[kind]).flatMap((file, index) => others(`${kind}.${index}`, file, fileKeys)),
  );
  return [...conditions, ...addresses, ...mounts, ...files];
}

function others(path: string, value: Json | undefined, known: readonly string[]): Dropped[] {
  const keys = Object.keys(asObject(value)).filter((key) => !known.includes(key) && !key.startsWith('x-'));
  return keys.map((key) => [`${path}.${key}`, 'stack files have no such option']);
}
