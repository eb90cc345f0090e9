/** Says how files that cannot travel get to a node. */
import { basename } from 'node:path';
import { shellWord } from '../../base/text/shell-word.ts';
import { scoped } from '../convert/scope.ts';
import type { Stack } from '../read/load.ts';
import type { ProjectMount } from './mounts.ts';
import { type NodeView, nodesFor } from './nodes.ts';

/** @returns a part of the name of a volume or secret. */
export const slugOf = (path: string): string =>
  basename(path)
    .replace(/[^\w.-]+/g, '-')
    .replace(/^[\W_]+|[\W_]+$/g, '') || 'files';

export function remedyFor(mount: ProjectMount, stack: Stack, nodes: readonly NodeView[]): string {
  const { key, name, source, target, volume, stat } = mount;
  const fitting = nodesFor(key, nodes).toSorted((a, b) => (a.Name < b.Name ? -1 : 1));
  const node = (fitting.find(({ Paths }) => Paths[source] !== undefined) ?? fitting[0])?.Name ?? 'NODE';
  const first = volume.read_only ? 'C' : 'If the service only reads it, add :ro to the mount. Otherwise c';
  if (!stat?.isDirectory())
    return `${first}opy the file to ${node}, and write its absolute path there in place of ${name}.`;
  let free = slugOf(name);
  while (Object.hasOwn(stack.volumes, free)) free += '-files';
  // The tar of macOS would add a file for the attributes of each.
  const tar = process.platform === 'darwin' ? 'COPYFILE_DISABLE=1 tar' : 'tar';
  const directory = process.platform === 'win32' ? `"${source}"` : shellWord(source);
  return [
    `${first}opy it into a volume:`,
    `  ${tar} -C ${directory} -cf - . | skein volume import --node ${node} ${scoped(stack.name, free)}`,
    `Then mount "${free}:${target}${volume.read_only ? ':ro' : ''}" instead, and add "${free}:" to the top-level "volumes".`,
  ].join('\n');
}
