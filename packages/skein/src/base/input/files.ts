/** Reads the text files that users write: stack files and env files. */
import { readFileSync } from 'node:fs';
import { getSystemErrorMessage } from 'node:util';
import { CommandError } from '../command-error.ts';
import { SkeinError } from '../errors.ts';
import { decodeText } from '../text/text-file.ts';

/** Takes a line for the user. */
export type Warn = (line: string) => void;

export const fileWarning = (name: string, message: string): string => `WARNING: ${name}: ${message}`;

/** @throws CommandError */
export function textOf(name: string, bytes: Buffer, warn: Warn): string {
  try {
    return decodeText(bytes, (message) => warn(fileWarning(name, message)));
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
    throw new CommandError(`${name}: ${error.message}`, 1, { cause: error });
  }
}

/** @throws CommandError in docker's words. */
export function readBytes(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    const { errno, code, message } = error as NodeJS.ErrnoException;
    const reason = code === 'EISDIR' ? 'is a directory' : errno === undefined ? message : getSystemErrorMessage(errno);
    throw new CommandError(`open ${path}: ${reason}`, 1, { cause: error });
  }
}

/** @throws CommandError */
export const readTextFile = (path: string, warn: Warn): string => textOf(path, readBytes(path), warn);

/** @returns the entries of an environment file, without comments: `NAME=value` or just a name. */
export function readEnvironmentFile(path: string, warn: Warn): string[] {
  return readTextFile(path, warn)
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
