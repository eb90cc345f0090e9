/** Renders the table of labels as the tables of docs/reference/labels.md. */
import { allLabels, type Holder, type Label } from '../packages/skein/src/base/labels/index.ts';

const code = (text: string): string => `\`${text}\``;
const plurals: Partial<Record<Holder, string>> = {
  container: "services' containers",
  standalone: 'standalone containers',
  containerd: 'objects in containerd',
};

function table(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`;
  return [line(header), `|${'---|'.repeat(header.length)}`, ...rows.map(line)].join('\n');
}

function effectRows({ key, page, values, effect }: Label): string[][] {
  const name = page ? `[${code(key)}](${page})` : code(key);
  const shown = typeof values === 'string' ? [values] : values.map(code);
  if (typeof effect === 'string') return [[name, shown.join(', '), effect]];
  return effect.map((text, index) => [index === 0 ? name : '', shown[index] ?? '', text]);
}

function section(...holders: Holder[]): string {
  const labels = allLabels.filter(({ on, setBy }) => holders.includes(on[0]) && !setBy);
  const effects = table(['label', 'value', 'effect'], labels.flatMap(effectRows));
  const changes = labels.flatMap(({ key, applies, invalid = '' }) => (applies ? [[code(key), applies, invalid]] : []));
  return changes.length > 0
    ? `${effects}\n\n${table(['label', 'a change applies', 'an invalid value'], changes)}`
    : effects;
}

function setBy(setter: Label['setBy']): string {
  const rows = allLabels
    .filter((label) => label.setBy === setter)
    .map(({ key, on, values, effect }) => {
      const holders = on.map((holder) => plurals[holder] ?? `${holder}s`).join(' and ');
      return [code(key), holders, String(values), String(effect)];
    });
  return table(['label', 'on', 'value', 'meaning'], rows);
}

function limits(): string {
  const rows = allLabels
    .filter(({ role, needs, dockerd, setBy }) => needs || dockerd !== 'harmless' || (role === 'admin' && !setBy))
    .map(({ key, role, needs, dockerd }) => [
      code(key),
      role === 'deploy' ? 'yes' : 'no',
      needs ? code(needs.feature) : '',
      typeof dockerd === 'object' ? `with ${code(dockerd.harmfulValue)}` : dockerd === 'harmful' ? 'yes' : 'no',
    ]);
  return table(['label', 'the role `deploy` may set it', 'feature that nodes need', 'blocks the way back'], rows);
}

export function labelTables(): string {
  return [
    section('service'),
    "## Labels of a service's containers",
    'Set them with `--container-label`, or under `labels` in a stack file.',
    section('container'),
    '## Labels of networks',
    section('network'),
    '## Labels of volumes',
    section('volume'),
    '## Labels of nodes',
    section('node'),
    '## Labels that `skein stack deploy` sets',
    setBy('stack deploy'),
    '## Internal labels',
    'Skein marks its own objects with these. Do not set or change them.',
    setBy('skein'),
    '## Roles, nodes and dockerd',
    'A task runs only on nodes that announce the features that it needs. dockerd ignores all labels, so some of them block [the way back](../operations/migration.md).\n' +
      'The other labels need no feature and block nothing. The [role `deploy`](../operations/access.md) may set them, except for the internal ones.',
    limits(),
  ].join('\n\n');
}
