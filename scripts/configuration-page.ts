/** Renders the keys as the tables of docs/reference/configuration.md. */
import * as z from 'zod';
import { type DockerKey, dockerKeys } from '../packages/skein/src/daemon/configuration/docker-keys.ts';
import { flagOf } from '../packages/skein/src/daemon/configuration/flags.ts';
import { type Key, keys } from '../packages/skein/src/daemon/configuration/keys.ts';

function valuesOf(key: DockerKey): string {
  if (key.state === 'rejected') return 'rejected';
  return key.schema instanceof z.ZodLiteral ? `only \`${JSON.stringify(key.schema.value)}\`` : 'accepted';
}

/** @returns a table of supported keys, and one of dockerd's other keys. */
export function configurationTables(): string {
  const rows = Object.entries<Key>(keys).map(([name, key]) => {
    const initial = key.initial === undefined ? '' : `\`${JSON.stringify(key.initial)}\``;
    return `| \`${name}\` | \`--${flagOf(key).name}\` | ${key.meaning} | ${initial} | ${key.reloads ? 'yes' : ''} |`;
  });
  const others = Object.entries(dockerKeys).map(([name, key]) => `| \`${name}\` | ${valuesOf(key)} | ${key.note} |`);
  return [
    ['| key | flag | meaning | default | reloads |', '| --- | --- | --- | --- | --- |', ...rows.sort()].join('\n'),
    "### dockerd's other keys",
    'These keys and their flags have no effect. The daemon rejects a value that asks for something else than Skein does, and says why.',
    ['| key | values | reason, or what to do instead |', '| --- | --- | --- |', ...others.sort()].join('\n'),
  ].join('\n\n');
}
