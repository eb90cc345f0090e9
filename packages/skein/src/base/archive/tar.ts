/** Packs local files into tar archives. */
import { createReadStream, type Stats } from 'node:fs';
import { readlink } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { type Pack, pack } from 'tar-stream';
import { CommandError } from '../command-error.ts';

/** Permission bits of a mode, including set-user-ID, set-group-ID and sticky. */
export const permissions = 0o7777;

/** @returns an archive with the entries that `fill` adds while it is read. */
export function packWith(fill: (archive: Pack) => Promise<void>): Readable {
  const archive = pack();
  fill(archive).then(
    () => archive.finalize(),
    (error: unknown) => archive.destroy(error instanceof Error ? error : new Error(String(error))),
  );
  return Readable.from(archive, { objectMode: false });
}

/** Adds a file, a link, or a directory without its contents. */
export async function addFile(
  archive: Pack,
  path: string,
  stat: Stats,
  header: ReturnType<typeof headerOf>,
): Promise<void> {
  if (stat.isSymbolicLink()) await addEntry(archive, { ...header, type: 'symlink', linkname: await readlink(path) });
  else if (stat.isDirectory()) await addEntry(archive, { ...header, type: 'directory' });
  else if (stat.isFile()) {
    await pipeline(createReadStream(path), archive.entry({ ...header, type: 'file', size: stat.size }));
  } else throw new CommandError(`${path}: only files, directories and links can be copied`);
}

export const headerOf = ({ mode, uid, gid, mtime }: Stats, name: string) => ({
  name,
  mode: mode & permissions,
  uid,
  gid,
  mtime,
});

function addEntry(archive: Pack, header: Parameters<Pack['entry']>[0]): Promise<void> {
  return new Promise((resolve, reject) => {
    archive.entry(header, (error) => (error ? reject(error) : resolve()));
  });
}
