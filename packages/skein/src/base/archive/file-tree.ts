/**
 * A file or directory as one string of bytes: a line of JSON that lists the entries, and then the files' contents.
 * It has no times and no compression, so equal files give equal bytes on every machine.
 */
import { posix } from 'node:path';
import * as z from 'zod';
import { invalid } from '../errors.ts';

/** docs/reference/limits.md lists these. */
export const treeLimits = { bytes: 4 * 1024 ** 2, entries: 2_000 } as const;

const id = z.uint32().optional();
const listed = z.object({
  /** Relative, with slashes. The first entry is the root, `.`, and each other one follows its directory. */
  path: z.string(),
  mode: z.int().min(0).max(0o777),
  uid: id,
  gid: id,
  link: z.string().optional(),
  size: z.uint32().optional(),
});

/** An entry with neither `link` nor `contents` is a directory. */
export type TreeEntry = Omit<z.output<typeof listed>, 'size'> & { readonly contents?: Uint8Array };

export const isDirectory = ({ link, contents }: TreeEntry): boolean => link === undefined && contents === undefined;

/** @returns whether others may neither read the file nor enter the directory. */
export const isPrivate = (mode: number): boolean => (mode & 0o005) === 0;

export function packTree(entries: readonly TreeEntry[]): Buffer {
  const list = entries.map(({ contents, ...entry }) => ({ ...entry, size: contents?.length }));
  return Buffer.concat([
    Buffer.from(`${JSON.stringify(list)}\n`),
    ...entries.flatMap(({ contents }) => contents ?? []),
  ]);
}

/** @returns entries that lie below the root, and below no link. @throws SkeinError InvalidArgument */
export function unpackTree(name: string, packed: Buffer): TreeEntry[] {
  const damaged = (why: string) => invalid(`the files for ${name} are damaged (${why}): deploy the stack again`);
  let offset = packed.indexOf('\n') + 1;
  const list = listIn(packed.subarray(0, offset));
  if (!list) throw damaged('no valid list');
  const seen = new Map<string, TreeEntry>();
  for (const { size, ...rest } of list) {
    const { path, link } = rest;
    const entry = size === undefined ? rest : { ...rest, contents: packed.subarray(offset, offset + size) };
    offset += size ?? 0;
    const parent = seen.get(posix.dirname(path));
    const isPlain = path.split('/').every((part) => !['', '.', '..'].includes(part));
    const fits = seen.size === 0 ? path === '.' && link === undefined : isPlain && parent && isDirectory(parent);
    if (!fits || seen.has(path)) throw damaged(`entry ${JSON.stringify(path)}`);
    seen.set(path, entry);
  }
  if (offset !== packed.length) throw damaged('wrong length');
  return [...seen.values()];
}

function listIn(line: Buffer): z.output<typeof listed>[] | undefined {
  try {
    return z.array(listed).min(1).max(treeLimits.entries).safeParse(JSON.parse(line.toString())).data;
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}
