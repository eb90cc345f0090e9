/** Reads the files that users name, and standard input. */
import { addAbortSignal, type Readable } from 'node:stream';
import { getSystemErrorMessage } from 'node:util';
import { CommandError } from '../command-error.ts';
import { invalid, SkeinError } from '../errors.ts';
import { decodeText } from '../text/text-file.ts';
import { type InputLimit, inputLimits, readLimited, readLimitedStream, TooLarge } from './limited.ts';

/** Takes a line for the user. */
export type Warn = (line: string) => void;

export const fileWarning = (name: string, message: string): string => `WARNING: ${name}: ${message}`;

/** @throws CommandError */
export function textOf(name: string, bytes: Buffer): string {
  try {
    return decodeText(bytes);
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
export const readTextFile = (path: string, limit = inputLimits.project): string => textOf(path, readBytes(path, limit));

/** Reads keys and certificates. Managers compare them as text, so CRLF becomes LF. @throws CommandError */
export const readSettingsFile = (path: string): string =>
  readTextFile(path, inputLimits.settings).replaceAll('\r\n', '\n');

/** @throws TooLarge */
export async function readStandardInput(
  { stdin, signal }: { readonly stdin: Readable; readonly signal: AbortSignal },
  limit: InputLimit,
): Promise<Buffer> {
  return await readLimitedStream('standard input', addAbortSignal(signal, stdin), limit);
}

/** Reads an environment file of either syntax. @throws CommandError */
export function readEnvironmentText(path: string): string {
  const text = readTextFile(path);
  // Docker's grammars would read the whole file as one variable.
  if (text.trimEnd().includes('\r') && !text.trimEnd().includes('\n'))
    throw new CommandError(`${path}: the lines end with CR alone: save the file with LF or CRLF`);
  return text;
}

/** @returns the entries of an environment file, without comments: `NAME=value` or just a name. */
export function readEnvironmentFile(path: string): string[] {
  return readEnvironmentText(path)
    .split(/\r?\n|\r$/)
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
    return decodeText(readLimited(path, inputLimits.recipe));
  } catch (error) {
    throw error instanceof SkeinError ? invalid(`${name}: ${error.message}`, error) : error;
  }
}
