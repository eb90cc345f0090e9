/** The files of the page, as the build has left them. */
import { readdir, readFile } from 'node:fs/promises';
import { extname, join } from 'node:path';
import { CommandError } from '../../../base/command-error.ts';

export interface PageFile {
  readonly type: string;
  readonly contents: Uint8Array;
}

const types: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.woff2': 'font/woff2',
};

/** @returns all files of the page by name. @throws CommandError if it is not installed. */
export async function readPage(directory: string): Promise<ReadonlyMap<string, PageFile>> {
  try {
    const names = (await readdir(directory)).filter((name) => extname(name) in types);
    const files = names.map(async (name) => {
      return [name, { type: types[extname(name)] ?? '', contents: await readFile(join(directory, name)) }] as const;
    });
    return new Map(await Promise.all(files));
  } catch (error) {
    throw new CommandError(`the page is missing in ${directory}: install Skein again, or run "npm run build"`, 1, {
      cause: error,
    });
  }
}
