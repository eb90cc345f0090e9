/** Reads the files that users name, and standard input. */
import { addAbortSignal, type Readable } from 'node:stream';
import { getSystemErrorMessage } from 'node:util';
import { CommandError } from '../command-error.ts';
import { invalid, SkeinError } from '../errors.ts';
import { decodeText, exactText } from '../text/text-file.ts';
import { type InputLimit, inputLimits, readLimited, readLimitedStream, TooLarge } from './limited.ts';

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
export function readBytes(path: string, limit: InputLimit): Buffer {
  try {
    return readLimited(path, limit);
  } catch (error) {
    if (error instanceof TooLarge) throw error;
    const { errno, code, message } = error as NodeJS.ErrnoException;
    const reason = code === 'EISDIR' ? 'is a directory' : errno === undefined ? message : getSystemErrorMessage(errno);
    throw new CommandError(`open ${path}: ${reason}`, 1, { cause: error });
  }
}

/** @throws CommandError */
export const readTextFile = (path: string, warn: Warn, limit = inputLimits.project): string =>
  textOf(path, readBytes(path, limit), warn);

/** Reads settings, keys and certificates. @throws CommandError */
export const readSettingsFile = (path: string): string => readTextFile(path, () => {}, inputLimits.settings);

/** @throws TooLarge */
export async function readStandardInput(
  { stdin, signal }: { readonly stdin: Readable; readonly signal: AbortSignal },
  limit: InputLimit,
): Promise<Buffer> {
  return await readLimitedStream('standard input', addAbortSignal(signal, stdin), limit);
}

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

/** Reads a Dockerfile or a `.dockerignore`. @param name for errors. @throws an error of the file system, too. */
export function readRecipe(path: string, name = path): string {
  try {
    return exactText(readLimited(path, inputLimits.recipe));
  } catch (error) {
    throw error instanceof SkeinError ? invalid(`${name}: ${error.message}`, error) : error;
  }
}
