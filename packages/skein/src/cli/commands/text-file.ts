/** Reads the text files that users write: stack files and env files. */
import { readFileSync } from 'node:fs';
import { getSystemErrorMessage } from 'node:util';
import { decodeText, SkeinError } from '../../base/index.ts';
import type { Context } from '../command/command.ts';
import { CommandError } from '../command/errors.ts';

type Output = Pick<Context, 'err'>;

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
