/** The kernel's table of mounts (proc_pid_mountinfo(5)). Reading it touches no file system. */
import { readFile } from 'node:fs/promises';

export interface MountEntry {
  readonly id: string;
  readonly parentId: string;
  /** `major:minor`. All mounts of a file system have the same. */
  readonly device: string;
  /** The directory of the file system that the mount shows. */
  readonly root: string;
  /** From the root of the table's process. */
  readonly point: string;
  readonly options: string;
  /** How it propagates, such as `shared:1`. */
  readonly tags: readonly string[];
  readonly type: string;
  /** A disk, or a server's share. */
  readonly source: string;
  readonly fileSystemOptions: string;
}

/** @returns the mounts. One that covers another comes after it. */
export function parseMountTable(text: string): MountEntry[] {
  return text
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => {
      const [id = '', parentId = '', device = '', root = '', point = '', options = '', ...rest] = line
        .split(' ')
        .map(unescaped);
      const tags = rest.slice(0, rest.indexOf('-'));
      const [type = '', source = '', fileSystemOptions = ''] = rest.slice(tags.length + 1);
      return { id, parentId, device, root, point, options, tags, type, source, fileSystemOptions };
    });
}

export async function readMountTable(pid: number | 'self' = 'self'): Promise<MountEntry[]> {
  return parseMountTable(await readFile(`/proc/${pid}/mountinfo`, 'utf8'));
}

/** @returns whether a path is a directory, or below it. */
export const isWithin = (inner: string, outer: string): boolean =>
  `${inner}/`.startsWith(outer.endsWith('/') ? outer : `${outer}/`);

/** @param path without links. @returns the mount that contains it. */
export function mountContaining(table: readonly MountEntry[], path: string): MountEntry | undefined {
  const above = table.filter(({ point }) => isWithin(path, point));
  return above.sort((left, right) => left.point.length - right.point.length).at(-1);
}

const unescaped = (field: string): string =>
  field.replaceAll(/\\([0-7]{3})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 8)));
