/** The schema follows `docker stack deploy`. Compose accepts some values that the schema refuses, and refuses some others. */
import { asList, type Json, type JsonObject } from '../../base/text/json.ts';
import { placesOf } from './places.ts';
import type { Reading } from './reading.ts';
import { booleanOf, isMapping } from './values.ts';

type Value = Json | undefined;
type Rule = readonly [keys: string, isValid: (value: Value) => boolean, remedy: string];

const isText = (value: Value): value is string => typeof value === 'string';
const hasKey = (key: string) => (value: Value) => !isMapping(value) || Boolean(value[key]);

const areHosts = (value: Value): boolean =>
  isMapping(value)
    ? Object.values(value).every((addresses) => [addresses].flat().every((each) => typeof each === 'string'))
    : asList(value).every((item) => !isText(item) || /[:=]/.test(item));

const isTest = (value: Value): boolean => /^(CMD|CMD-SHELL|NONE)$/.test(String(asList(value)[0] ?? 'NONE'));
const pullPolicy = /^(always|never|build|if_not_present|missing|refresh|daily|weekly|every_(\d+[wdhms])+)$/;

/** For the keys of a service. */
const rules: readonly Rule[] = [
  ['extra_hosts build.extra_hosts', areHosts, 'write each as HOST=ADDRESS'],
  ['healthcheck.test', isTest, 'begin the list with CMD, CMD-SHELL or NONE'],
  ['cpus deploy.resources.*.cpus', (value) => value !== '', 'write a number, or 0 for no limit'],
  ['container_name ports.*.host_ip', (value) => value !== '', 'give it a value, or remove the key'],
  ['volumes.* devices.*', hasKey('target'), 'add a target'],
  ['deploy.resources.reservations.devices.*', hasKey('capabilities'), 'add capabilities, such as [gpu]'],
  [
    'depends_on.*.restart',
    (value) => booleanOf(String(value)) !== undefined && typeof value !== 'object',
    'write true or false',
  ],
  [
    'expose',
    (value) => Array.isArray(value) && value.every((port) => isText(port) || Number.isInteger(port)),
    'write a list of ports',
  ],
  ['platform', isText, 'write a platform such as linux/amd64'],
  ['pull_policy', (value) => isText(value) && pullPolicy.test(value), 'write always, missing, never or build'],
  [
    'secrets.*.mode configs.*.mode volumes.*.tmpfs.size group_add.*',
    (value) => typeof value !== 'number' || Number.isInteger(value),
    'write a whole number',
  ],
];

const ofServices = (source: JsonObject, keys: string) =>
  keys.split(' ').flatMap((key) => placesOf(source, `services.*.${key}`));

/** @param isWhole no earlier file completes the services. */
export function findMistakes(reading: Reading, name: string, source: JsonObject, isWhole: boolean): void {
  const whole: readonly Rule[] = isWhole ? [['depends_on.*', hasKey('condition'), 'add a condition']] : [];
  for (const [keys, isValid, remedy] of [...rules, ...whole])
    for (const { path, parent, key } of ofServices(source, keys))
      if (parent[key] !== null && !isValid(parent[key]))
        reading.refuse(name, `${path} is ${JSON.stringify(parent[key]).slice(0, 200)}: ${remedy}`);
  // Compose takes the default name. That would replace the volume of a stack that exists.
  for (const { path, parent, key } of placesOf(source, 'volumes.*.name'))
    if (parent[key] === '') reading.refuse(name, `${path} is empty: name the volume, or remove the key`);
}

/** A variable that is not set leaves an empty text, which means the default here. */
const optional = [
  ...['networks', 'secrets', 'configs'].map((section) => `${section}.*.name`),
  ...['build.dockerfile', 'dns'].map((key) => `services.*.${key}`),
];

/** Changes `source`: removes the empty values and the repeated items that Compose ignores. */
export function tidy(source: JsonObject): void {
  if (source.include === null) delete source.include;
  for (const { parent, key } of optional.flatMap((pattern) => placesOf(source, pattern)))
    if (parent[key] === '') delete parent[key];
  for (const { parent, key } of ofServices(
    source,
    'dns dns_search tmpfs label_file networks.*.aliases secrets configs',
  )) {
    const items = parent[key];
    if (!Array.isArray(items)) continue;
    const unique = [...new Map(items.map((item) => [JSON.stringify(item), item])).values()];
    parent[key] = unique.filter((item) => key !== 'dns' || item !== '');
  }
}
