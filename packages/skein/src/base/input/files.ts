/** Reads the text files that users write: stack files and env files. */
import { readFileSync } from 'node:fs';
import type { Writable } from 'node:stream';
import { getSystemErrorMessage } from 'node:util';
import { decodeText, SkeinError } from '../../base/index.ts';
import { CommandError } from '../command-error.ts';

type Output = { readonly err: Writable };

/** @returns a function that prints a warning about a file. */
export function warnerFor({ err }: Output, name: string): (message: string) => void {
  return (message) => void err.write(`WARNING: ${name}: ${message}\n`);
}

/** @throws CommandError */
export function textOf(context: Output, name: string, bytes: Buffer): string {
  try {
    return decodeText(bytes, warnerFor(context, name));
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
    throw new CommandError(`${name}: ${error.message}`, 1, { cause: error });
  }
}

/** @throws CommandError */
export function readTextFile(context: Output, path: string): string {
  let bytes: Buffer;
  try {
    bytes = readFileSync(path);
  } catch (error) {
    const { errno, code, message } = error as NodeJS.ErrnoException;
    const reason = code === 'EISDIR' ? 'is a directory' : errno === undefined ? message : getSystemErrorMessage(errno);
    throw new CommandError(`open ${path}: ${reason}`, 1, { cause: error });
  }
  return textOf(context, path, bytes);
}

/** @returns the entries of an environment file, without comments: `NAME=value` or just a name. */
export function readEnvironmentFile(context: Output, path: string): string[] {
  return readTextFile(context, path)
    .split('\n')
    .map((line) => line.trimStart())
    .filter((line) => line !== '' && !line.startsWith('#'))
    .map((line) => {
      const name = line.split('=', 1)[0] ?? '';
      if (name === '' || /\s/.test(name))
        throw new CommandError(`invalid env file (${path}): variable '${name}' contains whitespaces`);
      return line;
    });
}
